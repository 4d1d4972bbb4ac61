/**
 * Tests commands that cover more of a collection than fits in one step, and many commands that are batched into one
 * step.
 */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { tooLargeForFullStore } from '../../../src/actors/data/reserve-refusals.js';
import { DcacheError } from '../../../src/base/errors.js';
import { slotOf } from '../../../src/base/slots.js';
import { isStaged } from '../../../src/protocol/programs.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { requestBytes } from '../../../src/protocol/request-sizes.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { tempKeyInSlot } from '../../../src/transfer/migrate/temporary-key.js';
import { STAGED_LIMITS } from '../../../src/redis/scripts/staged-budget.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { type RedisSocket, request } from '../../support/redis-socket.js';
import { EmptyCache } from '../scripts/empty-cache.js';

let cache: EmptyCache;
let port: FakeRedisPort;
let client: RedisSocket;
let requests: KvRequest[];
/** Is called before each request, and may throw. */
let beforeRequest: () => void;

beforeEach(async () => {
  [cache, requests, beforeRequest] = [new EmptyCache(), [], () => undefined];
  port = await FakeRedisPort.open(execute);
  client = await port.connect();
});
afterEach(() => port.close());

async function execute(each: KvRequest): Promise<KvReply> {
  await Promise.resolve();
  requests.push(each);
  beforeRequest();
  const reply = cache.answer(each);
  if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
  return reply;
}

/** Sends all commands at once, and returns the replies with spaces for line endings. */
async function lines(...all: readonly string[]): Promise<string[]> {
  client.send(Buffer.concat(all.map((line) => request(...line.split(' ')))));
  const replies: string[] = [];
  while (replies.length < all.length) replies.push((await client.reply()).trimEnd().replaceAll('\r\n', ' '));
  return replies;
}

/**
 * Adds 1,500 elements of a kilobyte.
 * @param words `#` stands for the number of each element.
 */
async function fill(words: string): Promise<void> {
  await lines(
    ...Array.from({ length: 1_500 }, (_, i) => `${words.replace('#', `${i + 1}`)} ${`${i}`.padEnd(1_000, '.')}`),
  );
  requests = [];
}

async function dumpOf(key: string): Promise<Buffer> {
  const reply = await client.ask('DUMP', key);
  return Buffer.from(reply.slice(reply.indexOf('\n') + 1, -2), 'latin1');
}

describe.each([
  ['hash', 'HSET {k}a #', 'HLEN'],
  ['set', 'SADD {k}a', 'SCARD'],
  ['list', 'RPUSH {k}a', 'LLEN'],
  ['sorted set', 'ZADD {k}a #', 'ZCARD'],
  ['stream', 'XADD {k}a # field', 'XLEN'],
])('a large %s', (_, adding, length) => {
  test('is renamed by one request, and copied and restored with its time to live', async () => {
    await fill(adding);
    expect(await lines('RENAME {k}a {k}b')).toEqual(['+OK']);
    expect(requests).toHaveLength(1);
    expect(await lines('EXPIRE {k}b 500', 'COPY {k}b c', 'COPY {k}b c', 'TTL c')).toEqual([':1', ':1', ':0', ':500']);
    expect(await client.ask('RESTORE', 'd', '0', await dumpOf('c'))).toBe('+OK\r\n');
    expect(await lines(`${length} d`, 'TTL d', 'DBSIZE')).toEqual([':1500', ':-1', ':3']);
  });
});

test('its temporary key is in the same hash slot as its own key', () => {
  for (const key of ['a', 'a{b}', 'open{', '{}x'].map((name) => Buffer.from(name))) {
    expect(slotOf(tempKeyInSlot(key))).toBe(slotOf(key));
  }
});

test('large results are stored, and later pipelined commands do not overtake the command', async () => {
  await fill('SADD {k}a');
  const replies = await lines('SUNIONSTORE {k}b {k}a', 'ZUNIONSTORE {k}b 1 {k}b', 'ZRANGE {k}b 0 -1', 'DEL {k}b');
  expect(replies.map((reply) => reply.slice(0, 5))).toEqual([':1500', ':1500', '*1500', ':1']);
});

test.each([
  ['RPUSH k', 'LTRIM k 0 9', '+OK', 'LINDEX k -1', ' 9.'],
  ['RPUSH k', 'LTRIM k -10 -1', '+OK', 'LINDEX k 0', ' 1490.'],
  ['XADD k # f', 'XTRIM k MAXLEN 10', ':1490', 'XRANGE k - + COUNT 1', ' 1490.'],
  ['ZADD k #', 'ZREMRANGEBYRANK k 1 -11', ':1489', 'ZRANGE k 1 1', ' 1490.'],
])(
  'after %s, %s is staged if a full store cannot take it in one step',
  async (adding, removal, encodedReply, read, found) => {
    await fill(adding);
    beforeRequest = () => {
      // The first request is the batch of both commands, and the second is the removal by itself.
      if (requests.length <= 2) throw tooLargeForFullStore();
    };
    expect(await lines(removal, read)).toEqual([encodedReply, expect.stringContaining(found)]);
    expect(requests.map(isStaged)).toEqual([false, false, true, false]);
  },
);

test('time-sliced commands on very many small elements give the right result in both protocol versions', async () => {
  const numbers = Array.from({ length: 30_000 }, (_, i) => i);
  for (let at = 0; at < numbers.length; at += 1_000) {
    const some = numbers.slice(at, at + 1_000).map((n) => (n * 7_919) % numbers.length);
    await lines(`SADD {k}s ${some.join(' ')}`, `ZADD {k}z ${some.map((n) => `${n} ${n}`).join(' ')}`);
  }
  const bulk = (n: number): string => `$${String(n).length} ${n}`;
  const listed = (head: string, item: (n: number) => string): string => [head, ...numbers.map(item)].join(' ');
  expect(await lines('ZUNIONSTORE {k}u 2 {k}z {k}s', 'SINTERSTORE {k}i {k}s {k}s', 'SDIFF {k}s {k}i')).toEqual([
    ':30000',
    ':30000',
    '*0',
  ]);
  expect(await client.ask('RESTORE', '{k}r', '0', await dumpOf('{k}u'))).toBe('+OK\r\n');
  expect(await lines('SORT {k}i', 'ZRANGE {k}r 0 -1 WITHSCORES')).toEqual([
    listed('*30000', bulk),
    listed('*60000', (n) => `${bulk(n)} ${bulk(n + 1)}`),
  ]);
  await lines('HELLO 3');
  const [pairs, members] = await lines('ZINTER 2 {k}u {k}z WITHSCORES', 'SUNION {k}s {k}i');
  expect(pairs).toBe(listed('*30000', (n) => `*2 ${bulk(n)} ,${2 * n + 1}`));
  expect([members?.slice(0, 7), members?.length]).toEqual(['~30000 ', listed('~30000', bulk).length]);
});

test('approximate trimming of a stream removes entries in hundreds', async () => {
  await lines(...Array.from({ length: 250 }, () => 'XADD k * f v'));
  expect(await lines('XTRIM k MAXLEN ~ 160', 'XTRIM k MAXLEN ~ 60', 'XTRIM k MAXLEN ~ 0')).toEqual([
    ':0',
    ':100',
    ':150',
  ]);
});

test('a full store lets elements be popped, and loses none that is to be moved', async () => {
  cache.store.setMemoryRules({
    maxBytes: 1_000_000,
    policy: 'noeviction',
  });
  await fill('RPUSH {k}a');
  const lengths = async (): Promise<number> =>
    (await lines('LLEN {k}a', 'LLEN {k}b')).reduce((sum, reply) => sum + Number(reply.slice(1)), 0);
  const before = await lengths();
  expect(before).toBeLessThan(1_000);
  for (let i = 0; i < 50; i++) await lines('RPOPLPUSH {k}a {k}b', 'LPOP {k}a');
  expect(await lengths()).toBe(before - 50);
});

describe('pipelined commands', () => {
  const script = `return(redis.call('RPUSH',KEYS[1],1))--${'.'.repeat(600)}`;

  test('form one request, whatever their kinds', async () => {
    expect(await lines('RPUSH k 1', 'RPUSH k 2', 'ZCOUNT k 0 1', 'DEL k', 'RPUSH k 3')).toEqual([
      ':1',
      ':2',
      expect.stringMatching(/^-WRONGTYPE/),
      ':1',
      ':1',
    ]);
    expect(requests).toHaveLength(1);
  });

  test('include the text of a long script only if the owner lacks it', async () => {
    expect(await lines(`EVAL ${script} 1 k`, `EVAL ${script} 1 k`)).toEqual([':1', ':2']);
    requests = [];
    expect(await lines(`EVAL ${script} 2 k k`, `EVAL ${script} 2 k k`)).toEqual([':3', ':4']);
    expect(requests.map((each) => requestBytes(each) < 600)).toEqual([true]);
  });

  test('run once each if one of them is stopped', async () => {
    cache.engine.stagedLimits = { ...STAGED_LIMITS, maxMs: 3, nowMs: () => cache.pauses };
    const replies = await lines('DEL k', 'RPUSH k 1', 'EVAL while(true)do(type)(1)end 1 k', 'RPUSH k 2');
    expect(replies).toEqual([':0', ':1', expect.stringContaining('was stopped'), ':2']);
  });
});

describe('of a list of 100,000 elements', () => {
  beforeEach(async () => {
    const elements = Array.from({ length: 100_000 }, (_, i) => (i % 10_000 === 7 ? 'twin' : `element:${i}`));
    for (let at = 0; at < elements.length; at += 1_000)
      await client.ask('RPUSH', 'l', ...elements.slice(at, at + 1_000));
    cache.pauses = 0;
  });

  test.each<readonly [string, string, string, string]>([
    ['LREM l 0 twin', ':10', 'LINDEX l 7', '$9 element:8'],
    ['LREM l -9 twin', ':9', 'LPOS l twin COUNT 0', '*1 :7'],
    ['LINSERT l BEFORE element:99999 new', ':100001', 'LINDEX l -2', '$3 new'],
  ])('%s is time-sliced', async (command, reply, question, answer) => {
    expect(await lines(command)).toEqual([reply]);
    expect(cache.pauses).toBeGreaterThan(10);
    expect(await lines(question)).toEqual([answer]);
  });

  test('a command that finds its element early takes one step', async () => {
    expect(await lines('LREM l 1 twin')).toEqual([':1']);
    expect(cache.pauses).toBe(0);
  });

  test.each([
    [
      "local all = redis.call('LRANGE', KEYS[1], 0, -1) return {#all, all[100000]}",
      '*2\r\n:100000\r\n$13\r\nelement:99999\r\n',
    ],
    ["local function remove() return redis.pcall('LREM', KEYS[1], 0, 'twin') end return remove()", ':10\r\n'],
  ])('a script pauses within a command: %s', async (script, reply) => {
    expect(await client.ask('EVAL', script, '1', 'l')).toBe(reply);
    expect(cache.pauses).toBeGreaterThan(10);
  });

  test('a command that fails in a time-sliced script fails as in any other', async () => {
    const script =
      "redis.call('LREM', KEYS[1], 0, 'twin') local e = redis.pcall('SCARD', KEYS[1]) redis.call('ZPOPMIN', KEYS[1])";
    expect(await client.ask('EVAL', script, '1', 'l')).toMatch(/^-WRONGTYPE .* on @user_script:1/);
    expect(await lines('LLEN l')).toEqual([':99990']);
  });
});

describe.each([0, 3])('commands for 5,000 keys of database %i', (database) => {
  const keys = Array.from({ length: 5_000 }, (_, i) => `k${i}`);
  const pairs = keys.flatMap((key) => [key, `${key}!`]);
  const values = `*5000\r\n${keys.map((key) => `$${key.length + 1}\r\n${key}!\r\n`).join('')}`;
  beforeEach(() => lines(`SELECT ${database}`));

  test('report all of them', async () => {
    expect(await client.ask('MSET', ...pairs, 'alone')).toMatch(/^-ERR wrong number of arguments for 'mset'/);
    expect(await client.ask('EXISTS', ...keys)).toBe(':0\r\n');
    expect(await client.ask('MSET', ...pairs)).toBe('+OK\r\n');
    expect(await client.ask('MGET', ...keys)).toBe(values);
    expect(await client.ask('DEL', ...keys, 'none')).toBe(':5000\r\n');
  });
});
