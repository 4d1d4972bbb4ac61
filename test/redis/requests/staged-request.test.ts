/** Tests which route a large request takes, and what is checked before it is staged. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { DcacheError, type ErrorCode } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import { finished } from '../../../src/base/paced.js';
import { DEFAULT_USER, type Role } from '../../../src/core/cluster/users/users.js';
import { isScripted, isStaged } from '../../../src/protocol/programs.js';
import { asStagedProgram, splitStagedProgram } from '../../../src/protocol/staged-program.js';
import { type CommandList, encodeCommands, pendingCommands } from '../../../src/redis/program/program.js';
import { Access } from '../../../src/service/access.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { type Decoded, decodeReply, lastReply } from '../../support/redis-replies.js';
import type { RedisSocket } from '../../support/redis-socket.js';
import { EmptyCache } from '../scripts/empty-cache.js';

let access: Access;
let port: FakeRedisPort;
let client: RedisSocket;
let routes: string[];
/** The error with which staged batches are refused. */
let refusal: ErrorCode | undefined;
let refusesDirect: boolean;

beforeEach(async () => {
  const cache = new EmptyCache();
  [access, routes, refusal, refusesDirect] = [new Access(), [], undefined, false];
  port = await FakeRedisPort.open(async (request) => {
    await Promise.resolve();
    routes.push(isStaged(request) ? 'staged' : 'step');
    if (refusal !== undefined && isStaged(request)) throw new DcacheError(refusal, 'refused');
    if (refusesDirect && !isScripted(request)) throw new DcacheError('STORE_FULL', 'refused');
    const reply = cache.answer(request);
    if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
    return reply;
  }, access);
  client = await port.connect();
});
afterEach(() => port.close());

const NAMES: readonly string[] = Array.from({ length: 5_000 }, (_, i) => `a${i}`);
const MANY = NAMES.join(' ');
const SETS: readonly string[] = NAMES.slice(0, 2_100).map((name) => `SET ${name} v`);
const LARGE = 'v'.repeat(1_100_000);

/** Expands `*` to many names and `~` to a large value, and returns the reply to the last command. */
function run(lines: string): Promise<Decoded> {
  return lastReply(client, ...lines.split('; ').map((line) => line.replace('*', MANY).replace('~', LARGE)));
}

test.each([
  'SADD k *',
  'RPUSH k *',
  'HSET k f ~',
  'MSET *',
  'MSETNX *',
  'MGET *',
  'DEL *',
  'EXISTS *',
  'SUNION *',
  'EVAL return(1) 5000 *',
  'EVAL return(1) 1 k ~',
  'MULTI; GET k; SET k ~; EXEC',
])('%s is staged at once', async (lines) => {
  expect(JSON.stringify(await run(lines))).not.toContain('"-');
  expect(routes).toEqual(['staged']);
});

test.each([
  'RENAME k other',
  'COPY k other',
  'MOVE k 1',
  'BITOP NOT other k',
  'LPOP l',
  'BLMOVE l other LEFT LEFT 0',
  'SORT l ALPHA',
])('%s escalates once if the stored data is large', async (line) => {
  await run('SET k ~; RPUSH l ~');
  routes = [];
  expect(JSON.stringify(await run(line)).slice(0, 200)).not.toContain('"-');
  expect(routes).toEqual(['step', 'staged']);
});

test.each(['SET k ~', 'SADD k a', 'MSET a 1 b 2', 'MULTI; GET k; RPUSH l a; EXEC'])(
  '%s is not staged',
  async (lines) => {
    await run(lines);
    expect(routes).toEqual(['step']);
  },
);

test('a command with too many keys is refused without a request', async () => {
  const count = LIMITS.maxAtomicItems + 1;
  client.send(`*${1 + count}\r\n$3\r\nDEL\r\n${'$1\r\nk\r\n'.repeat(count)}`);
  expect(decodeReply(await client.reply())).toMatch(/^-ERR .* 1048576 keys .* nothing was changed/);
  expect(routes).toEqual([]);
});

describe('permissions', () => {
  function allow(role: Role, prefix: string): void {
    access.setUsers([
      { name: DEFAULT_USER, role, needsNoPassword: true, passwords: [], prefixes: [Buffer.from(prefix)] },
    ]);
  }

  test.each(['MGET * b', 'DEL * b', 'EVAL return(1) 5001 * b', 'MULTI; DEL *; GET b; EXEC'])(
    'cover the last key of %s',
    async (lines) => {
      allow('write', 'a');
      expect(await run(lines)).toMatch(/^-NOPERM/);
      expect(routes).toEqual([]);
    },
  );

  test.each([
    ['write', 'WATCH a b'],
    ['read', 'WATCH a'],
  ] as const)('are checked again by EXEC, for the role %s after %s', async (role, watch) => {
    await run(`${watch}; MULTI; DEL *`);
    allow(role, 'a');
    expect(await run('EXEC')).toMatch(/^-NOPERM/);
    expect(routes).not.toContain('staged');
  });
});

describe.each(['STORE_FULL', 'VALUE_TOO_LARGE'] as const)('a transaction that is refused with %s', (code) => {
  beforeEach(() => void (refusal = code));

  test.each(['MULTI', 'WATCH k; MULTI', 'MULTI; GET k', 'MULTI; SET k v GET', 'MULTI; RENAME a b'])(
    'changes nothing after %s',
    async (start) => {
      await run(start);
      expect(await lastReply(client, ...SETS, 'EXEC')).toMatch(/^-(OOM|ERR).* refused/);
      expect(await run('DBSIZE')).toBe(0);
    },
  );
});

test.each(['SADD t *', 'DEL * s', 'SREM s *', 'LPOP l 2', "EVAL return(#redis.call('LPOP',KEYS[1],2)) 1 l"])(
  'without memory for staging, %s is refused whole',
  async (line) => {
    await run('MSET *; SADD s *; RPUSH l ~ ~');
    refusal = 'STORE_FULL';
    expect(await run(line)).toMatch(/^-OOM/);
    expect([await run('DBSIZE'), await run('SCARD s'), await run('LLEN l')]).toEqual([2_502, 5_000, 2]);
  },
);

test.each([
  ['SREM s a', 1, ['step', 'staged']],
  ['MULTI; SREM s a; SREM s b; EXEC', [1, 1], ['step', 'step']],
  ['SADD s c', expect.stringMatching(/^-OOM/), ['step']],
  ['MULTI; SREM s a; SADD s c; EXEC', expect.stringMatching(/^-OOM/), ['step']],
])('a full store that refuses a direct command gets a program only for a removal: %s', async (lines, reply, tiers) => {
  await run('SADD s a b');
  [routes, refusesDirect] = [[], true];
  expect([await run(lines), routes]).toEqual([reply, tiers]);
});

test.each([
  "redis.call('DEL','first')return(#redis.call('SMEMBERS',KEYS[1]))",
  "redis.call('DEL','first')local n=0 while(n<1e7)do n=n+1 end",
])('a script that needs a staged batch is rejected entirely without memory for one: %s', async (script) => {
  await client.ask('SADD', 's', ...NAMES.map((name) => name.padEnd(300)));
  await run('SET first 1');
  refusal = 'STORE_FULL';
  expect(await client.ask('EVAL', script, '1', 's')).toMatch(/^-OOM/);
  expect(await run('EXISTS first')).toBe(1);
});

test.each(['SET k v; RPUSH l * ~ ~ ~; SADD s *', 'SADD s *'])(
  'a transaction without memory for staging splits no command of %s',
  async (lines) => {
    refusal = 'STORE_FULL';
    expect(String(await run(`MULTI; ${lines}; EXEC`))).toMatch(/^-OOM/);
    expect(await run('DBSIZE')).toBe(0);
  },
);

test('a transaction is staged once, however many of its scripts call KEYS', async () => {
  await run('MSET *');
  routes = [];
  const scripts = Array.from({ length: 3 }, (_, i) => `EVAL return(#redis.call('KEYS','a${i + 1}???')) 1 k`);
  expect(
    await lastReply(client, 'MULTI', ...Array<string>(200).fill('EVAL return(1) 1 k'), ...scripts, 'EXEC'),
  ).toEqual([...Array<number>(200).fill(1), 500, 500, 500]);
  expect(routes).toEqual(['step', 'staged']);
});

test('an unauthenticated client cannot send a request of the maximum size', async () => {
  access.setUsers([{ name: 'app', role: 'write', needsNoPassword: false, passwords: [], prefixes: [] }]);
  client.send(`*2\r\n$4\r\nECHO\r\n$${LIMITS.maxAtomicBytes}\r\n`);
  client.send(Buffer.alloc(LIMITS.maxClientMessageBytes));
  expect(await client.reply()).toMatch(/^-ERR Protocol error: too big request before authentication/);
});

test('a node that has not caught up waits for that', async () => {
  [access.isKnown, access.isOpen] = [false, false];
  const waiting = vi.spyOn(access, 'onceKnown');
  const reply = run('MSET *');
  await expect.poll(() => waiting).toHaveBeenCalled();
  access.setUsers([]);
  expect([await reply, routes]).toEqual(['OK', ['staged']]);
});

test('a paced command list has the ordinary encoding', () => {
  const key = Buffer.from('k');
  const list: CommandList = {
    watched: [
      { key, version: 300, expiresAtMs: 5, stamp: key },
      { key, version: 0, expiresAtMs: null },
    ],
    yields: [key],
    commands: [NAMES.map((name) => Buffer.from(name)), [key, Buffer.alloc(5_000_000, 'abc'), Buffer.alloc(128)]],
    protocol: 3,
  };
  const staged = finished(asStagedProgram([key], finished(pendingCommands(list))));
  expect(Buffer.compare(finished(splitStagedProgram(staged)).program, encodeCommands(list))).toBe(0);
});
