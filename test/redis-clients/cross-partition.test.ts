/** Tests commands, transactions and scripts whose keys are in several partitions, at the plain port of an ecc cluster. */
import { Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';

let cluster: ProcessCluster;
let redis: Redis;
const opened: Redis[] = [];

function connect(node = 0, db = 0): Redis {
  const client = new Redis(`redis://${cluster.planOf(`n${1 + (node % 3)}`).redis}`, { db });
  opened.push(client);
  return client;
}

const times = <Item>(length: number, make: (i: number) => Item): Item[] => Array.from({ length }, (_, i) => make(i));

beforeAll(async () => {
  cluster = await ProcessCluster.start({ mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } });
  redis = connect();
});
beforeEach(async () => void (await redis.flushall()));
afterAll(async () => {
  for (const client of opened) client.disconnect();
  await cluster.stop();
});

test.each([20, 400])('HLEN of %d fields leaves out the expired ones, before they are removed', async (count) => {
  const keys = times(6, (i) => `hash:${i}`);
  for (const key of keys) await redis.hset(key, times(count, (i) => [`field${i}`, 'value']).flat());
  for (const key of keys) await redis.call('HPEXPIRE', key, 30, 'FIELDS', 1, 'field0');
  await expect.poll(() => redis.hexists(keys.at(-1)!, 'field0'), { interval: 1 }).toBe(0);
  const replies = await redis.multi([['incr', 'n'], ...keys.map((key) => ['hlen', key])]).exec();
  expect(replies?.slice(1).map(([, length]) => length)).toEqual(keys.map(() => count - 1));
});

test('INFO estimates the average TTL', async () => {
  await redis.set('lasting', 1);
  expect(await redis.info('keyspace')).toContain('avg_ttl=0');
  await Promise.all(times(20, (i) => redis.set(`k${i}`, 1, 'EX', i % 2 === 0 ? 10_000 : 30_000)));
  expect(Number(/avg_ttl=(\d+)/.exec(await redis.info('keyspace'))?.[1]) / 1e6).toBeCloseTo(20, 0);
});

test('readers never see a partial transfer, whether it uses MULTI, WATCH or a script', async () => {
  const accounts = times(12, (i) => `account:${i}`);
  await redis.mset(accounts.flatMap((account) => [account, '100']));
  const transfers: readonly ((client: Redis, from: string, to: string) => Promise<unknown>)[] = [
    (client, from, to) => client.multi().decr(from).incr(to).exec(),
    (client, from, to) => client.eval("redis.call('DECR', KEYS[1]) redis.call('INCR', ARGV[1])", 1, from, to),
    async (client, from, to) => {
      await client.watch(from, to);
      const [a = 0, b = 0] = (await client.mget(from, to)).map(Number);
      return client
        .multi()
        .set(from, a - 7)
        .set(to, b + 7)
        .exec();
    },
  ];
  let writers = 6;
  const sums = new Set<number>();
  await Promise.all([
    ...times(writers, async (lane) => {
      const client = connect(lane);
      for (let i = lane; i < lane + 45; i++)
        await transfers[i % 3]?.(client, `account:${i % 12}`, `account:${(i + 1 + 2 * lane) % 12}`);
      writers--;
    }),
    ...times(2, async (lane) => {
      const client = connect(lane);
      for (let isLast = false; !isLast;) {
        isLast = writers === 0;
        sums.add((await client.mget(accounts)).reduce((sum, value) => sum + Number(value), 0));
      }
    }),
  ]);
  expect([...sums]).toEqual([1_200]);
});

test('large collections give the replies that they give within one partition', async () => {
  const [spread, colocated] = await Promise.all(
    [redis, connect(1, 8)].map(async (client) => {
      const members = times(3_000, (i) => `member:${i}`);
      await client.rpush('list', ...members);
      await client.sadd('set', ...members);
      await client.hset('hash', ...members.flatMap((member) => [member, '1']));
      await client.zadd('zset', ...members.flatMap((member, i) => [(i * 7) % 1_000, member]));
      await client.pipeline(times(300, (i) => ['xadd', 'stream', `${i + 1}-0`, 'field', 'value'])).exec();
      await client.xgroup('CREATE', 'stream', 'group', '100');
      await client.set('string', 'x'.repeat(100_000));
      const commands = [
        ...times(60, (i) => `hincrby hash member:${i * 53} 2`),
        ...times(60, (i) => `zincrby zset 500 member:${i * 53}`),
        ...['lrange list 1400 1600', 'lmove list other left right', 'lrem list 0 member:77', 'smove set few member:5'],
        ...['xreadgroup group group me count 50 streams stream >', 'xack stream group 120-0', 'append string y'],
        ...[
          'zunionstore union 2 zset few',
          'rename hash renamed',
          'zremrangebyscore zset 10 20',
          'getrange string -3 -1',
        ],
        ...['zrange union 100 300', 'zrange zset 0 -1 withscores', 'hmget renamed member:53 member:54', 'exists hash'],
      ].map((line) => line.split(' '));
      await client.watch('unrelated');
      const replies = await client.multi(commands).exec();
      expect(replies?.flatMap(([error]) => error ?? [])).toEqual([]);
      return [replies, await client.pipeline(commands.slice(-5)).exec(), await client.xpending('stream', 'group')];
    }),
  );
  expect(spread).toEqual(colocated);
});

test('a script that chooses keys and members at random finishes, and applies what it returns', async () => {
  await redis.sadd('pool', ...times(5_000, (i) => `member:${i}`));
  const script = `local key, member = 'choice:' .. math.random(1e9), redis.call('SPOP', 'pool')
    redis.call('SET', key, member) return {key, member}`;
  const [key = '', member = ''] = (await redis.eval(script, 1, 'first')) as string[];
  expect([await redis.get(key), await redis.sismember('pool', member), await redis.dbsize()]).toEqual([member, 0, 2]);
});

test('a script may delete thousands of keys that it finds in a set', async () => {
  const keys = times(3_000, (i) => `cached:${i}`);
  await redis.mset(keys.flatMap((key) => [key, 'value']));
  await redis.sadd('index', ...keys);
  const script = `local count = 0
    for _, key in ipairs(redis.call('SMEMBERS', KEYS[1])) do count = count + redis.call('DEL', key) end return count`;
  expect(await redis.eval(script, 1, 'index')).toBe(3_000);
  expect(await redis.dbsize()).toBe(1);
});

test('expiry times are kept, changed and moved exactly', async () => {
  const atMs = Date.now() + 3_600_000;
  for (const key of ['kept', 'changed', '{a}moved', 'copied'])
    await redis.multi().hset(key, 'f', 1).pexpireat(key, atMs).exec();
  await redis
    .multi()
    .get('first')
    .hset('kept', 'g', 2)
    .pexpireat('changed', atMs + 5)
    .rename('{a}moved', '{a}near')
    .rename('copied', 'far')
    .exec();
  const found = await Promise.all(['kept', 'changed', '{a}near', 'far', 'copied'].map((key) => redis.pexpiretime(key)));
  expect(found).toEqual([atMs, atMs + 5, atMs, atMs, -2]);
});

test('blocked clients pass elements along a chain of lists', async () => {
  const moved = connect(1).blmove('incoming', 'processing', 'LEFT', 'RIGHT', 0);
  const popped = connect(2).blpop('urgent', 'processing', 0);
  await redis.multi().set('body', 'text').rpush('incoming', 'job').exec();
  expect([await moved, await popped]).toEqual(['job', ['processing', 'job']]);
});

test('commands and a watched transaction may exceed one step', async () => {
  const keys = times(5, (i) => `large:${i}`);
  const value = 'v'.repeat(600_000);
  await redis.mset(keys.flatMap((key) => [key, value]));
  expect((await redis.mget(keys)).map((found) => found?.length)).toEqual(keys.map(() => value.length));
  await redis.watch('small');
  const replies = await redis.multi([['set', 'small', '1'], ...keys.map((key) => ['get', key])]).exec();
  expect(replies?.map(([, reply]) => reply === value || reply)).toEqual(['OK', ...keys.map(() => true)]);
  expect([await redis.exists('small'), await redis.del(keys)]).toEqual([1, 5]);
});

test.each([
  [6, 1_200_000],
  [100, 16_000],
  [2_100, 1_100],
])('an MGET of %d values of %d bytes sees all of an MSET or none', async (count, bytes) => {
  const keys = times(count, (i) => `value:${i}`);
  const write = (letter: string): Promise<unknown> => redis.mset(keys.flatMap((key) => [key, letter.repeat(bytes)]));
  await write('a');
  let isWriting = true;
  const read = async (reader: Redis): Promise<void> => {
    while (isWriting) expect([...new Set(await reader.mget(keys))].map((value) => value?.length)).toEqual([bytes]);
  };
  const writeAll = async (): Promise<void> => {
    for (const letter of 'bc') await write(letter);
  };
  await Promise.all([read(connect(1)), writeAll().finally(() => (isWriting = false))]);
});

test('a large element does not block a consumer of several lists', async () => {
  await redis.rpush('second', 'e'.repeat(3_000_000));
  expect((await redis.blpop('first', 'second', 0))?.[1].length).toBe(3_000_000);
});

test('a script reads a long range of a list that is too large to fetch, and the list can be renamed', async () => {
  const elements = times(12_000, (i) => `${i}`.padEnd(100));
  await redis.rpush('second', ...elements);
  const script = "return redis.call('LRANGE', KEYS[2], 5000, 6499)";
  expect(await redis.eval(script, 2, 'first', 'second')).toEqual(elements.slice(5_000, 6_500));
  await redis.set('first', 'occupied');
  expect([await redis.renamenx('second', 'first'), await redis.rename('second', 'first')]).toEqual([0, 'OK']);
  expect([await redis.keys('*'), await redis.llen('first'), await redis.ttl('first')]).toEqual([['first'], 12_000, -1]);
});
