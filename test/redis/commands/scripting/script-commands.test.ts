/**
 * Tests EVAL and related commands on the Redis port, in front of a fake cache that replies when the test tells it to.
 */
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { DcacheError } from '../../../../src/base/errors.js';
import { clientWork } from '../../../../src/base/scheduling/scheduler.js';
import type { Role, User } from '../../../../src/core/cluster/users/users.js';
import type { KvReply } from '../../../../src/protocol/replies.js';
import type { KvRequest } from '../../../../src/protocol/requests.js';
import { isScripted } from '../../../../src/protocol/programs.js';
import { digestOf } from '../../../../src/redis/scripts/compiled-scripts.js';
import { Access } from '../../../../src/service/access.js';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';
import { request, type RedisSocket } from '../../../support/redis-socket.js';
import { until } from '../../../support/until.js';
import { waitFor } from '../../../support/wait-for.js';
import { EmptyCache } from '../../scripts/empty-cache.js';

interface ReceivedRequest {
  readonly request: KvRequest;
  readonly answer: (reply: KvReply) => void;
  readonly fail: (error: unknown) => void;
}

const SHA1 = 'e0e1f9fabfc9d4800c877a703b823ac0578ff8db';
const encodedReply = (text: string): KvReply => ({ type: 'transaction', replies: [], encodedReply: Buffer.from(text) });

let received: ReceivedRequest[];
let access: Access;
let port: FakeRedisPort;
let client: RedisSocket;

beforeEach(async () => {
  received = [];
  access = new Access();
  const execute = (wanted: KvRequest): Promise<KvReply> =>
    new Promise((answer, fail) => void received.push({ request: wanted, answer, fail }));
  port = await FakeRedisPort.open(execute, access);
  client = await port.connect();
});
afterEach(() => port.close());

const send = (...lines: string[]): void => client.send(Buffer.concat(lines.map((line) => request(...line.split(' ')))));
const arrived = (count: number): Promise<void> =>
  waitFor(`${count} requests have arrived`, () => received.length >= count);
const requestedKeys = (): string[] =>
  received.map(({ request: one }) => (one.type === 'transaction' ? one.requests : [one]).map(keyOf).join(' '));
const keyOf = (one: KvRequest): string => ('key' in one ? Buffer.from(one.key).toString() : one.type);

describe('a script', () => {
  test('runs where its keys are, and its reply reaches the client unchanged', async () => {
    send('EVAL return(1) 1 k x');
    await arrived(1);
    expect(received[0]?.request).toMatchObject({ type: 'transaction', script: { readsOnly: false } });
    expect(requestedKeys()).toEqual(['k']);
    received[0]?.answer(encodedReply('*1\r\n+as it is\r\n'));
    expect(await client.reply()).toBe('*1\r\n+as it is\r\n');
  });

  test('of one key may be overtaken by requests for others, and of several keeps its order', async () => {
    // A busy machine could otherwise end the connection's turn after the first command.
    const hasTime = vi.spyOn(clientWork, 'hasTime').mockReturnValue(true);
    onTestFinished(() => hasTime.mockRestore());
    send('EVAL return(1) 1 a', 'GET b', 'EVAL return(1) 2 a b', 'GET c');
    await arrived(2);
    // The script starts once the rest of the input has been read.
    expect(requestedKeys()).toEqual(['b', 'a']);
    received[0]?.answer({ type: 'get', value: null, version: 0 });
    received[1]?.answer(encodedReply(':1\r\n'));
    await arrived(3);
    expect(requestedKeys()).toEqual(['b', 'a', 'a b']);
    received[2]?.answer(encodedReply(':1\r\n'));
    await arrived(4);
  });

  test('whose reply was lost gets an error that clients do not retry', async () => {
    send('EVAL return(1) 1 a');
    await arrived(1);
    received[0]?.fail(new DcacheError('OUTCOME_UNKNOWN', 'the connection broke'));
    expect(await client.reply()).toBe('-ERR outcome unknown: the connection broke\r\n');
  });

  test('without keys runs immediately', async () => {
    expect(await client.ask('EVAL', 'return {1, ARGV[1]}', '0', 'x')).toBe('*2\r\n:1\r\n$1\r\nx\r\n');
    expect(received).toEqual([]);
  });
});

describe('a script that exceeds one step', () => {
  const BUSY = 'for i = 1, 2e6 do end ';
  const NOT_BUSY = '-NOTBUSY No scripts in execution right now.\r\n';
  const LONG = `local n = 0 ${'n = n + 1 -- a line of a bundled library\n'.repeat(3_000)}`;

  test('runs on this node until it uses a key, and keeps its order on the connection', async () => {
    expect(await client.ask('EVAL', `${BUSY} return 1`, '0')).toBe(':1\r\n');
    client.send(Buffer.concat([request('EVAL', `${BUSY} redis.call('INCR', 'k')`, '0'), request('GET', 'other')]));
    await arrived(1);
    expect(requestedKeys()).toEqual(['k']);
  });

  test.each([
    ['SCRIPT', ['EVAL', 'while true do pcall(function() while true do end end) end', '0']],
    ['FUNCTION', ['FCALL', 'spin', '0']],
  ])('runs until %s KILL', async (command, words) => {
    const other = await port.connect();
    await other.ask(
      'FUNCTION',
      'LOAD',
      "#!lua name=a\nredis.register_function('spin', function() while true do end end)",
    );
    client.send(request(...words));
    await until('the script is killed', async () => (await other.ask(command, 'KILL')) === '+OK\r\n');
    expect(await client.reply()).toMatch(/^-ERR Script killed by user/);
    expect(await other.ask(command, 'KILL')).toBe(NOT_BUSY);
  });

  test('is killed on other nodes too, but only by a user who may write every key', async () => {
    port.scripts.killRemote = (kind) => Promise.resolve(kind === 'script');
    expect([await client.ask('SCRIPT', 'KILL'), await client.ask('FUNCTION', 'KILL')]).toEqual(['+OK\r\n', NOT_BUSY]);
    for (const permissions of [
      { role: 'read', prefixes: [] },
      { role: 'write', prefixes: [Buffer.from('a')] },
    ] as const) {
      access.setUsers([{ name: 'default', passwords: [], needsNoPassword: true, ...permissions }]);
      expect(await (await port.connect()).ask('SCRIPT', 'KILL')).toMatch(/^-NOPERM/);
    }
  });

  test('may have 1 MiB of source, and be called before its load is answered', async () => {
    const text = `${LONG} return n`.padEnd(2 ** 20);
    const digest = digestOf(text);
    client.send(Buffer.concat([request('SCRIPT', 'LOAD', text), request('EVALSHA', digest, '0')]));
    expect([await client.reply(), await client.reply()]).toEqual([`$40\r\n${digest}\r\n`, ':3000\r\n']);
    expect(await client.ask('SCRIPT', 'LOAD', `${text} `)).toContain('at most 1048576 are allowed');
    expect(await client.ask('EVAL', `${text} `, '0')).toContain('at most 1048576 are allowed');
  });

  test('may be a long library', async () => {
    const code = `#!lua name=a\n${LONG} redis.register_function('f', function() return n end)`;
    await client.ask('FUNCTION', 'LOAD', code);
    expect(await client.ask('FCALL', 'f', '0')).toBe(':3000\r\n');
  });
});

describe('a script that is known by its digest only', () => {
  test('runs after its source has been sent', async () => {
    expect(await client.ask('EVALSHA', SHA1, '0')).toBe('-NOSCRIPT No matching script. Please use EVAL.\r\n');
    expect(await client.ask('EVAL', 'return 1', '0')).toBe(':1\r\n');
    expect(await client.ask('EVALSHA', SHA1.toUpperCase(), '0')).toBe(':1\r\n');
  });

  test('is looked up on other nodes, while later commands wait', async () => {
    let find: ((text: Uint8Array | undefined) => void) | undefined;
    port.scripts.findRemote = (digest) => {
      expect(digest).toBe(SHA1);
      return new Promise((resolve) => (find = resolve));
    };
    send(`EVALSHA ${SHA1} 1 k`, 'GET k');
    await waitFor('the script is looked up', () => find !== undefined);
    expect(received).toEqual([]);
    find?.(Buffer.from('return 1'));
    await arrived(1);
    expect(received.map(({ request: one }) => isScripted(one))).toEqual([true]);
    received[0]?.answer(encodedReply(':1\r\n'));
    await arrived(2);
    expect(await client.reply()).toBe(':1\r\n');
  });
});

describe('a user', () => {
  const user = (role: Role): User => ({ name: 'default', role, prefixes: [], passwords: [], needsNoPassword: true });

  test.each<[Role, string, boolean]>([
    ['write', 'EVAL return(1) 1 k', false],
    ['write', 'EVAL_RO return(1) 1 k', true],
    ['read', 'EVAL return(1) 1 k', true],
  ])('who may %s runs %s; it only reads: %s', async (role, line, readsOnly) => {
    access.setUsers([user(role)]);
    send(line);
    await arrived(1);
    expect(received[0]?.request).toMatchObject({ script: { readsOnly } });
  });

  test('runs scripts only on its own keys', async () => {
    access.setUsers([{ ...user('write'), prefixes: [Buffer.from('mine:')] }]);
    expect(await client.ask('EVAL', 'return 1', '1', 'yours:1')).toMatch(/^-NOPERM .*yours:1/);
    expect(received).toEqual([]);
  });
});

test('a node that has just started runs a script once it has caught up', async () => {
  const [unknown, cache] = [new Access(undefined, false), new EmptyCache()];
  const starting = await FakeRedisPort.open((wanted) => Promise.resolve(cache.answer(wanted)), unknown);
  try {
    const early = await starting.connect();
    early.send(
      Buffer.concat([request('PING'), request('EVAL', "return redis.call('INCR', KEYS[1] .. 1)", '1', 'job')]),
    );
    await early.reply();
    unknown.setUsers([]);
    expect(await early.reply()).toBe(':1\r\n');
  } finally {
    await starting.close();
  }
});

const ADMIN = { name: 'admin', role: 'admin', prefixes: [], passwords: [], needsNoPassword: false } as const;

test.each([
  ['FUNCTION DUMP', [ADMIN], /^-NOAUTH/],
  ['SCRIPT SHOW 0', [ADMIN], /^-NOAUTH/],
])('a node that has just started refuses %s once it knows the users', async (line, users, refusal) => {
  const [unknown, cache] = [new Access(undefined, false), new EmptyCache()];
  const starting = await FakeRedisPort.open((wanted) => Promise.resolve(cache.answer(wanted)), unknown);
  try {
    const early = await starting.connect();
    early.send(Buffer.concat([request('PING'), request(...line.split(' '))]));
    await early.reply();
    unknown.setUsers(users);
    expect(await early.reply()).toMatch(refusal);
  } finally {
    await starting.close();
  }
});
