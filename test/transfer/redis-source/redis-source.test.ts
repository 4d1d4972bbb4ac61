/** Tests reading from Redis servers that hold data which dcache cannot store, or that fail midway. */
import { afterEach, expect, test } from 'vitest';
import type { KvRecord } from '../../../src/transfer/records/record.js';
import { parseRedisAddress } from '../../../src/transfer/redis-source/address.js';
import { RedisSource } from '../../../src/transfer/redis-source/redis-source.js';
import { formatCollection } from '../../../src/transfer/types/table.js';
import { databaseOf, nameOf } from '../../../src/protocol/databases.js';
import { IN_MEMORY } from '../../../src/redis/scratch/scratch.js';
import { bulk, FakeRedis, type FakeKey } from '../../support/fake-redis.js';
import { until } from '../../support/until.js';

const opened: FakeRedis[] = [];

async function redisWith(keys: Readonly<Record<string, FakeKey>> = {}): Promise<FakeRedis> {
  const redis = await FakeRedis.open(keys);
  opened.push(redis);
  return redis;
}

afterEach(async () => {
  await Promise.all(opened.splice(0).map((redis) => redis.close()));
});

interface Loaded {
  readonly records: readonly KvRecord[];
  readonly source: RedisSource;
}

async function load({ port }: Pick<FakeRedis, 'port'>, timeoutMs = 5_000): Promise<Loaded> {
  const source = await RedisSource.open(parseRedisAddress(`redis://:secret@127.0.0.1:${port}`), timeoutMs);
  const records: KvRecord[] = [];
  try {
    for await (const batch of source.batches(IN_MEMORY)) records.push(...batch.records);
  } finally {
    source.close();
  }
  return { records, source };
}

const textsOf = ({ records }: Loaded): Record<string, string> =>
  Object.fromEntries(records.map(({ key, value }) => [key.toString('latin1'), value.toString('latin1')]));

test('strings of any length arrive unchanged, and the connection is closed afterwards', async () => {
  const large = Buffer.from(Array.from({ length: 5_000 }, (_, i) => i % 256));
  const redis = await redisWith({
    text: { value: 'a' },
    empty: {},
    '\xff\0\n': { value: Buffer.of(0, 255) },
    large: { value: large },
  });
  expect(textsOf(await load(redis))).toEqual({
    text: 'a',
    empty: '',
    '\xff\0\n': '\0\xff',
    large: large.toString('latin1'),
  });
  await until('no client is connected', () => redis.connections === 0);
});

test("TTLs are the remaining times, within dcache's limit", async () => {
  const startedAtMs = performance.now();
  const { records } = await load(
    await redisWith({ a: { value: 'v', ttlMs: 60_000 }, b: { value: 'v', ttlMs: 1e15 }, c: { value: 'v' } }),
  );
  const [a, b, c] = records.map(({ ttlMs }) => ttlMs ?? Infinity);
  expect(a).toBeGreaterThanOrEqual(60_000 - Math.ceil(performance.now() - startedAtMs));
  expect(a).toBeLessThanOrEqual(60_000);
  expect(b).toBeLessThan(1e13);
  expect(c).toBe(Infinity);
});

test('other types are counted, and strings over a limit are named', async () => {
  const { records, source } = await load(
    await redisWith({
      ...Object.fromEntries(['s1', 's2', 's3'].map((name) => [name, { type: 'MBbloom--' }])),
      j: { type: 'TSDB-TYPE' },
      '': { value: 'v' },
      ['k'.repeat(70_000)]: { value: 'v' },
      taken: { value: 'v' },
    }),
  );
  expect(records.map(({ key }) => key.toString())).toEqual(['taken']);
  const [types, refused, ...names] = source.leftOut.lines();
  expect(types).toBe('3 of type MBbloom-- and 1 TSDB-TYPE skipped: dcache does not support them');
  expect(refused).toBe('2 keys skipped, over a limit of dcache:');
  expect(names).toEqual([
    '  "": the key is empty',
    expect.stringMatching(/^ {2}k{60}\.\.\.: the key has 70000 bytes, at most 65536/),
  ]);
  expect(source.leftOut.toJSON()).toMatchObject({
    leftOut: { 'MBbloom--': 3, 'TSDB-TYPE': 1 },
    refused: 2,
  });
});

test('sets, sorted sets and lists are read completely, and damaged ones are named', async () => {
  const dumps: Readonly<Record<string, string>> = {
    set: 'AgPABQFiAWEKAOdLbBIqgNL6',
    zset: 'BQPABwAAAAAAAPB/AWEAAAAAAADwPwFiAAAAAAAABMAKAPVvlcAnPGc8',
    list: 'EgECwxtAWw1bAAAABQCBYQKBYgIMASAHAuBGY+A8AAFI/woARok1Njc69RM=',
    broken: 'AgPABQFiAWEKAOdLbBIqgNL7',
  };
  const types = { set: 'set', zset: 'zset', list: 'list', broken: 'set' };
  const redis = await redisWith(Object.fromEntries(Object.entries(types).map(([key, type]) => [key, { type }])));
  redis.answer = (name, [key = '']) =>
    name === 'DUMP' ? bulk(Buffer.from(dumps[key] ?? '', 'base64').toString('latin1')) : undefined;
  const { records, source } = await load(redis);
  const shown = records.map(({ key, fields = [], of }) => [key.toString(), formatCollection(fields, of)]);
  expect(Object.fromEntries(shown)).toEqual({
    set: { set: ['5', 'b', 'a'] },
    zset: { zset: { 7: 'inf', a: '1', b: '-2.5' } },
    list: { list: ['a', 'b', '12', 'a', 'c'.repeat(70)] },
  });
  expect(source.leftOut.lines()).toContain('  broken: ERR DUMP payload version or checksum are wrong');
});

test('a value over the limit is never requested', async () => {
  const redis = await redisWith({ large: { value: 'x'.repeat(5_000) } });
  redis.answer = (name) => (name === 'STRLEN' ? ':300000000\r\n' : name === 'GET' ? 'hang up' : undefined);
  const { source } = await load(redis);
  expect(source.leftOut.lines()).toContain('  large: the value has 300000000 bytes, at most 268435456 are allowed');
});

test('keys that expire or change between two commands cause no errors', async () => {
  const redis = await redisWith({
    ends: { value: 'v' },
    endsLater: {},
    changes: { value: 'x'.repeat(5_000) },
    stays: { value: 'v' },
  });
  redis.answer = (name, [key = '']) => {
    if (name === 'PTTL' && key === 'ends') redis.keys.delete(key);
    if (name === 'STRLEN' && key === 'endsLater') redis.keys.delete(key);
    if (name === 'STRLEN' && key === 'changes') redis.keys.set(key, { type: 'MBbloom--' });
    return undefined;
  };
  const loaded = await load(redis);
  expect(textsOf(loaded)).toEqual({ stays: 'v' });
  expect(loaded.source.leftOut.lines()).toEqual(['1 MBbloom-- skipped: dcache does not support them']);
});

test.each([
  ['AUTH', 'WRONGPASS invalid username-password pair', 'INVALID_ARGUMENT', /rejected the user/],
  ['AUTH', "ERR unknown command 'auth', with args beginning with: 'secret'", 'INVALID_ARGUMENT', /'auth'$/],
  ['CLUSTER', 'NOAUTH Authentication required.', 'INVALID_ARGUMENT', /requires a password: redis:/],
  ['CLUSTER', 'LOADING Redis is loading the dataset in memory', 'UNREACHABLE', /still loading/],
  ['SCAN', 'NOPERM this user has no permissions', 'INVALID_ARGUMENT', /it needs SCAN/],
  ['GETRANGE', 'MOVED 1 127.0.0.1:1', 'WRONG_NODE', /load again/],
  ['PTTL', 'BUSY Redis is busy running a script', 'UNREACHABLE', /is temporarily unavailable/],
  ['SCAN', 'ERR unknown command', 'INVALID_ARGUMENT', /rejected the read/],
])('%s answered by %s is %s, with a remedy', async (command, reply, code, expected) => {
  const redis = await redisWith({ a: { value: 'v' } });
  redis.answer = (name) => (name === command ? `-${reply}\r\n` : undefined);
  await expect(load(redis)).rejects.toMatchObject({ code, message: expect.stringMatching(expected) as string });
});

test('a server without authentication is read even if a password is given', async () => {
  const redis = await redisWith({ a: { value: 'v' } });
  redis.answer = (name) => (name === 'AUTH' ? '-ERR Client sent AUTH, but no password is set\r\n' : undefined);
  expect(textsOf(await load(redis))).toEqual({ a: 'v' });
});

test.each([
  ['hang up', 'UNREACHABLE', /the connection to .* was closed/],
  ['silence', 'UNREACHABLE', /stopped responding; raise --timeout/],
  ['HTTP/1.1 400 Bad Request\r\n', 'INVALID_ARGUMENT', /does not speak the Redis protocol/],
])('%j in the middle stops the import with the reason', async (answer, code, expected) => {
  const redis = await redisWith({ a: { value: 'v' } });
  redis.answer = (name) => (name === 'GETRANGE' ? answer : undefined);
  await expect(load(redis, 300)).rejects.toMatchObject({ code, message: expect.stringMatching(expected) as string });
});

test('a closed port is reported', async () => {
  const redis = await FakeRedis.open();
  const { port } = redis;
  await redis.close();
  await expect(load({ port })).rejects.toMatchObject({ code: 'UNREACHABLE' });
});

/** Two nodes with half of the slots each. */
async function clusterOfTwo(): Promise<readonly [FakeRedis, FakeRedis]> {
  const nodes = [
    await redisWith({ a: { value: '1' } }),
    await redisWith({ b: { value: '2' }, h: { type: 'MBbloom--' } }),
  ] as const;
  const row = (first: number, last: number, { port }: FakeRedis): string =>
    `*3\r\n:${first}\r\n:${last}\r\n*2\r\n$-1\r\n:${port}\r\n`;
  const slots = `*2\r\n${row(0, 8191, nodes[0])}${row(8192, 16383, nodes[1])}`;
  for (const node of nodes) node.answer = (name) => (name === 'CLUSTER' ? slots : undefined);
  return nodes;
}

test('all primaries of a cluster are read', async () => {
  const [, second] = await clusterOfTwo();
  const loaded = await load(second);
  expect(textsOf(loaded)).toEqual({ a: '1', b: '2' });
  expect(loaded.source.leftOut.lines()).toHaveLength(1);
});

test('slots that move meanwhile are reported, because keys may have been missed', async () => {
  const [first] = await clusterOfTwo();
  const settled = first.answer;
  let calls = 0;
  first.answer = (name, args) => {
    const answer = settled(name, args);
    return name === 'CLUSTER' && ++calls > 1 ? answer?.replace(':8191', ':8190').replace(':8192', ':8191') : answer;
  };
  await expect(load(first)).rejects.toMatchObject({ code: 'WRONG_NODE' });
});

test("all databases are read, preserving each key's database, or only the specified one", async () => {
  const redis = await redisWith({ a: { value: '0' } });
  const others = { 3: { a: { value: '3' } }, 9: { ['k'.repeat(65_535)]: { value: '9' } } };
  redis.answer = (name, [index = '']) => {
    if (name === 'INFO')
      return bulk('# Keyspace\r\ndb0:keys=1,expires=0\r\ndb3:keys=1,expires=0\r\ndb9:keys=1,expires=0\r\n');
    if (name !== 'SELECT') return undefined;
    redis.keys.clear();
    for (const [key, value] of Object.entries(others[Number(index) as 3 | 9])) redis.keys.set(key, value);
    return '+OK\r\n';
  };
  const { records, source } = await load(redis);
  expect(records.map(({ key, value }) => [databaseOf(key), String(Buffer.from(nameOf(key))), String(value)])).toEqual([
    [0, 'a', '0'],
    [3, 'a', '3'],
  ]);
  expect(source.leftOut.lines().at(-1)).toMatch(/^ {2}k+\.\.\.: in database 9 a key has at most 65531 bytes$/);
  const one = await RedisSource.open(parseRedisAddress(`redis://127.0.0.1:${redis.port}/3`), 5_000);
  const batches = [];
  for await (const batch of one.batches(IN_MEMORY)) batches.push(...batch.records);
  one.close();
  expect(batches.map(({ key }) => String(key))).toEqual(['a']);
});

test('without INFO the databases are probed, and denied listings are reported', async () => {
  const redis = await redisWith({ a: { value: 'v' } });
  redis.answer = (name, [index]) => {
    if (name === 'INFO') return '-ERR unknown command\r\n';
    return name === 'FUNCTION' || (name === 'SELECT' && index === '2') ? '-NOPERM denied\r\n' : undefined;
  };
  const source = await RedisSource.open(parseRedisAddress(`redis://127.0.0.1:${redis.port}`), 5_000);
  await source.primaries.libraries().finally(() => source.close());
  source.reportHidden();
  expect(source.count()).toBe(2);
  expect(() => source.leftOut.check([])).toThrow('--allow database,function');
});

test.each([
  ['HELLO', `*2\r\n${bulk('mode')}${bulk('cluster')}`],
  ['INFO', bulk('cluster_enabled:1\r\n')],
  ['EXISTS', "-CROSSSLOT Keys in request don't hash to the same slot\r\n"],
  ['PTTL', '-MOVED 3300 127.0.0.1:1\r\n'],
])('a shard without CLUSTER is refused if only %s reveals it', async (command, reply) => {
  const redis = await redisWith({ key: {} });
  redis.answer = (name) => (name === command ? reply : undefined);
  await expect(load(redis)).rejects.toThrow('is one node of a Redis Cluster');
});

test('a node that knows only some slots, or none, is refused', async () => {
  const [first] = await clusterOfTwo();
  const { answer } = first;
  first.answer = (name, args) => answer(name, args)?.replace(':8191', ':8190');
  await expect(load(first)).rejects.toThrow('only 16383 of 16384 slots');
  first.answer = (name) => ({ CLUSTER: '*0\r\n', INFO: bulk('cluster_enabled:1') })[name];
  await expect(load(first)).rejects.toThrow('only 0 of 16384 slots');
});

test('functions and databases behind renamed commands are reported', async () => {
  const redis = await redisWith();
  const hidden = async (): Promise<string[]> => {
    const { primaries } = await RedisSource.open(parseRedisAddress(`redis://127.0.0.1:${redis.port}`), 5_000);
    await primaries.libraries().finally(() => primaries.close());
    return [...primaries.hidden.keys()];
  };
  expect(await hidden()).toEqual([]);
  redis.answer = (name) => (name === 'INFO' ? bulk('number_of_libraries:1') : undefined);
  expect(await hidden()).toEqual(['function']);
  redis.answer = (name) => (name === 'INFO' || name === 'SELECT' ? '-ERR unknown command\r\n' : undefined);
  expect(await hidden()).toEqual(['database']);
});
