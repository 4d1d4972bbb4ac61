/** Tests commands that run away from their keys, mostly against their execution at the keys. */
import { beforeEach, expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { isWrite, type KvRequest } from '../../../src/protocol/requests.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { failureReply } from '../../../src/redis/definition/error-replies.js';
import { scatterGather } from '../../../src/redis/fallback/scatter-gather.js';
import { toEncodedReply } from '../../../src/redis/resp/encode-reply.js';
import { CommandLookups } from '../../../src/redis/spec/command-lookups.js';
import type { Ask } from '../../../src/service/ask.js';
import { CommandFixture } from '../commands/commands-on-a-store.js';

let store: CommandFixture;
let requests: KvRequest[];

beforeEach(() => {
  [store, requests] = [new CommandFixture(), []];
  store.cache.store.advanceTime(store.cache.nowMs);
  for (const line of [
    'rpush ids 1 2 3',
    'mset w1 30 w2 10 w3 20 name1 ann name2 ben text x',
    'hset h1 age 5',
    'hset h2 age 7',
    'hset h3 age 6',
    'sadd s a b c',
    'sadd t b c d',
    'zadd y 1 a 2 b',
    'zadd z 5 b 6 c',
  ])
    store.line(line);
});

const ask: Ask = (request) => {
  requests.push(request);
  const reply = store.cache.answer(request);
  return reply.type === 'rejected'
    ? Promise.reject(new DcacheError(reply.code, reply.message))
    : Promise.resolve(reply);
};

async function gathered(line: string, send = ask): Promise<string> {
  const [name = '', ...args] = line.split(' ');
  const command = COMMANDS.get(name);
  if (command?.handler === undefined) throw new Error(`${name} has no handler`);
  const words = args.map((word) => Buffer.from(word));
  const reply = await scatterGather(send, command, words, 2, new CommandLookups());
  return Buffer.from(toEncodedReply(reply, 2)).toString().trimEnd().replaceAll('\r\n', ' ');
}

const valuesIn = (reply: string): string[] => reply.split(' ').filter((word) => !/^[*$]\d/.test(word));

test.each([
  ['sort ids by w*', '2 3 1'],
  ['sort ids by w* desc limit 0 2', '1 3'],
  ['sort ids by h*->age', '1 3 2'],
  ['sort ids by w* get name* get #', 'ben 2 $-1 3 ann 1'],
  ['sort ids by nosort get h*->age', '5 7 6'],
  ['sort ids get h*', '$-1 $-1 $-1'],
  ['sort ids get w*->age', '$-1 $-1 $-1'],
])('%s fetches the keys of its patterns', async (line, expected) => {
  expect(valuesIn(await gathered(line)).join(' ')).toBe(expected);
  expect(requests.filter(isWrite)).toEqual([]);
});

test.each(['zunion 2 y z withscores', 'zinter 2 y s withscores', 'zdiff 2 y missing', 'sintercard 2 s t'])(
  '%s replies as it does on the node that owns its keys',
  async (line) => {
    expect(await gathered(line)).toBe(store.line(line));
  },
);

test.each([
  ['sort ids by w* store text', ':3', 'lrange text 0 -1', '2 3 1'],
  ['zunionstore y 2 y z', ':3', 'zrange y 0 -1 withscores', 'a 1 c 6 b 7'],
  ['sdiffstore s s t', ':1', 'smembers s', 'a'],
  ['sinterstore s s missing', ':0', 'exists s', ':0'],
])('%s replaces its destination with one write', async (line, reply, probe, expected) => {
  expect(await gathered(line)).toBe(reply);
  expect(requests.filter(isWrite)).toHaveLength(1);
  expect(valuesIn(store.line(probe)).join(' ')).toBe(expected);
});

test.each(['sunion s text', 'sunionstore t s ids', 'zunionstore y 2 z h1', 'sort text', 'srandmember ids -5'])(
  '%s fails for a key of the wrong type, and writes nothing',
  async (line) => {
    const failure = await gathered(line).catch((error: unknown) => toEncodedReply(failureReply(error, false), 2));
    expect(Buffer.from(failure).toString()).toMatch(/^-WRONGTYPE /);
    expect(requests.filter(isWrite)).toEqual([]);
  },
);

/** Returns a sender before whose `nth` request another client runs a command. */
function interruptedAt(nth: number, line: string): Ask {
  return (request) => {
    if (requests.length === nth) store.line(line);
    return ask(request);
  };
}

const MANY_MEMBERS = Array.from({ length: 700 }, (_, i) => `m${i}`).join(' ');

test.each([
  ['zunionstore k 2 k z', 'zadd k 1 a', 'zadd k 1 new', 'zscore k new', '$1 1'],
  ['zrangestore k k 0 -1', 'zadd k 1 a', 'zadd k 1 new', 'zscore k new', '$1 1'],
  ['geosearchstore k k fromlonlat 1 1 byradius 9 km', 'geoadd k 1 1 a', 'geoadd k 1 1 new', 'zcard k', ':2'],
  ['sunionstore k k t', 'sadd k a', 'sadd k new', 'sismember k new', ':1'],
  ['sunionstore k t k', `sadd k ${MANY_MEMBERS}`, 'sadd k new', 'sismember k new', ':1'],
  ['sunionstore k k s', 'del k', 'sadd k new', 'sismember k new', ':1'],
  ['sdiffstore k k s', 'sadd k a', 'sadd k new', 'sismember k new', ':1'],
  ['sdiffstore k k t', 'del k', 'sadd k new', 'sismember k new', ':1'],
  ['sort k by w* store k', 'rpush k 1 2', 'rpush k 3', 'llen k', ':3'],
  ['bitop or k k text', 'set k a', 'setbit k 99 1', 'getbit k 99', ':1'],
  ['bitop or k text k', 'del k', 'setbit k 99 1', 'getbit k 99', ':1'],
])('%s keeps a write that arrives before any of its requests', async (line, setup, write, probe, expected) => {
  for (let nth = 0; ; nth++) {
    store.line('del k');
    store.line(setup);
    requests = [];
    await gathered(line, interruptedAt(nth, write));
    if (requests.length <= nth) return expect(nth).toBeGreaterThan(1);
    expect(store.line(probe), `before request ${nth}`).toBe(expected);
  }
});

test('a stored result misses no member that moves between its sources', async () => {
  expect(await gathered('sunionstore out s t', interruptedAt(1, 'smove t s d'))).toBe(':4');
});

const withBusySource: Ask = (request) => {
  store.line(`sadd s new${requests.length}`);
  return ask(request);
};

test('a storing command is refused without a write if its destination is a source that keeps changing', async () => {
  await expect(gathered('sunionstore s s t', withBusySource)).rejects.toThrow(/^ERR .* nothing was changed/);
  expect(requests.filter(isWrite)).toEqual([]);
});

test('another source may keep changing', async () => {
  expect(await gathered('sinterstore t s t', withBusySource)).toBe(':2');
  expect(store.line('scard t')).toBe(':2');
});

test('a failed read is not mistaken for a missing key', async () => {
  const failing: Ask = (request) =>
    'key' in request && Buffer.from(request.key).toString() === 'w2'
      ? Promise.reject(new DcacheError('NOT_ENOUGH_NODES', 'too few nodes are up'))
      : ask(request);
  await expect(gathered('sort ids by w* store out', failing)).rejects.toMatchObject({ code: 'NOT_ENOUGH_NODES' });
  expect(store.line('exists out')).toBe(':0');
});

test.each([
  [5, 5],
  [600, 600],
  [-2_000, undefined],
])('SRANDMEMBER with a count of %i samples a large set', async (count, distinct) => {
  const members = Array.from({ length: 10_000 }, (_, i) => `member${i}`);
  for (let at = 0; at < members.length; at += 1_000) store.run(['sadd', 'large', ...members.slice(at, at + 1_000)]);
  const sample = valuesIn(await gathered(`srandmember large ${count}`));
  expect(sample).toHaveLength(Math.abs(count));
  const known = new Set(members);
  expect(sample.filter((member) => !known.has(member))).toEqual([]);
  if (distinct === undefined) expect(new Set(sample).size).toBeGreaterThan(1_000);
  else expect(new Set(sample).size).toBe(distinct);
});
