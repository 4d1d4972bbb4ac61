/** Tests elements above the size of a transaction, through the Redis port on a store that the test owns. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { findLeaks } from '../../support/leftovers.js';
import { decodeReply } from '../../support/redis-replies.js';
import type { RedisSocket } from '../../support/redis-socket.js';
import { EmptyCache } from '../scripts/empty-cache.js';

/** The large elements differ only at their ends. Commands and replies abbreviate this prefix as `~`. */
const PREFIX = '.'.repeat(1_100_000);

let cache: EmptyCache;
let port: FakeRedisPort;
let client: RedisSocket;

beforeEach(async () => {
  cache = new EmptyCache();
  cache.store.advanceTime(cache.nowMs);
  port = await FakeRedisPort.open((request) => Promise.resolve().then(() => cache.answer(request)));
  client = await port.connect();
});
afterEach(() => port.close());

async function ask(words: readonly string[]): Promise<unknown> {
  client.send(
    Buffer.from(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`, 'latin1'),
  );
  return decodeReply(await client.reply());
}

/** Returns the flattened reply to the last command. */
async function run(...lines: readonly string[]): Promise<string> {
  let reply: unknown;
  for (const line of lines) reply = await ask(line.split(' ').map((word) => word.replace('~', PREFIX)));
  const items = [reply].flat(9).map(String);
  return items
    .map((item) => item.replace(/\.\.+/g, ({ length }) => (length === PREFIX.length ? '~' : `${length} dots`)))
    .join(' ');
}

const CONTEXTS: Readonly<Record<string, (line: string) => Promise<string>>> = {
  runAsBarrier: (line) => run(line),
  'after WATCH': (line) => run('WATCH k', 'MULTI', line, 'EXEC'),
  'in a script': (line) => run(`EVAL return(redis.call(unpack(ARGV))) 1 k ${line}`),
  'in a script after WATCH': (line) =>
    run('WATCH k', 'MULTI', `EVAL return(redis.call(unpack(ARGV))) 1 k ${line}`, 'EXEC'),
};

describe.each(Object.entries(CONTEXTS))('%s', (_, execute) => {
  test.each([
    'HMSET k a ~a = OK; HSETNX k ~b b = 1; HGET k a = ~a; HGET k ~b = b; HDEL k ~b = 1; HGETALL k = a ~a; HDEL k a = 1',
    'SADD k ~a = 1; SADD k ~a ~b = 1; SISMEMBER k ~c = 0; SMOVE k {k}2 ~b = 1; SMEMBERS k = ~a; SPOP k = ~a',
    'RPUSH k ~a = 1; LPUSH k ~b x = 3; LSET k 0 ~c = OK; RPOPLPUSH k {k}2 = ~a; LREM k 0 ~b = 1; BLPOP k 0 = k ~c',
    'ZADD k 1 ~b = 1; ZADD k 2 ~a = 1; ZINCRBY k 2 ~b = 3; ZRANGE k 0 -1 = ~a ~b; ZREM k ~a = 1; ZPOPMIN k = ~b 3',
    'XADD k 1 f ~a = 1-0; XADD k 2 f ~b = 2-0; XDEL k 1 = 1; XGROUP CREATE k g 0 = OK; XREADGROUP GROUP g c STREAMS k > = k 2-0 f ~b; DEL k = 1',
  ])('%s', async (steps) => {
    for (const step of steps.split('; ')) {
      const [line = ''] = step.split(' = ');
      expect(`${line} = ${await execute(line)}`).toBe(step);
    }
    expect(await run('EXISTS k')).toBe('0');
    cache.store.segmentStore.values.lazyFree.step(Infinity);
    expect(findLeaks(cache.store.segmentStore)).toBeUndefined();
  });
});

describe.each([
  ['HSET k f# @', 'HDEL k f#', 'HMGET c f1 f3', '~1 ~3'],
  ['SADD k @', 'SREM k @', 'SMISMEMBER c ~1 ~3 ~4', '1 1 0'],
  ['RPUSH k @', 'RPOP k', 'LRANGE c 0 -1', '~1 ~2 ~3'],
  ['ZADD k 0 @', 'ZREM k @', 'ZRANGE c 0 -1', '~1 ~2 ~3'],
  ['XADD k # f @', 'XDEL k #', 'XRANGE c 2 3', '2-0 f ~2 3-0 f ~3'],
])('%s', (add, remove, readCopy, copied) => {
  const filled = (line: string, number: number, element: string): string =>
    line.replace('#', `${number}`).replace('@', element);

  test('DUMP, RESTORE and COPY keep several large elements', async () => {
    await run(...[1, 2, 3].map((i) => filled(add, i, `~${i}`)));
    expect(await ask(['RESTORE', 'c', '0', String(await ask(['DUMP', 'k']))])).toBe('OK');
    expect(await run(readCopy)).toBe(copied);
    expect(await run('DEL c', 'COPY k c', readCopy)).toBe(copied);
  });

  test('small changes do not rewrite a large neighbour', async () => {
    await run(filled(add, 1, '~'));
    const { calls } = vi.spyOn(cache.store.segmentStore.partition, 'append').mock;
    for (let i = 2; i < 12; i++) {
      const element = `${i % 2 === 0 ? '!' : 'z'}${i}`.padEnd(200, '!');
      for (const line of [add, remove]) expect(await run(filled(line, i, element))).not.toMatch(/^-/);
    }
    expect(calls.reduce((sum, call) => sum + call[7], 0)).toBeLessThan(50_000);
  });

  test('an element above the limit is refused', async () => {
    const reply = await run(filled(add, 1, 'x'.repeat(LIMITS.maxElementBytes + 1)));
    expect(reply).toMatch(/^-ERR an element has 16777217 bytes, at most 16777216 are allowed/);
    expect(await run('EXISTS k')).toBe('0');
  });
});

test('a script stores and returns an element of the maximum size', async () => {
  const script = "redis.call('HMSET', KEYS[1], 'data', ARGV[1]) return redis.call('HGETALL', KEYS[1])[2]";
  const element = 'x'.repeat(LIMITS.maxElementBytes);
  const reply = await ask(['EVAL', script, '1', 'k', element]);
  expect(reply === element || reply).toBe(true);
});

test('a stream entry whose values are too large together is refused', async () => {
  const value = 'x'.repeat(LIMITS.maxFieldBytes / 2);
  expect(await ask(['XADD', 'k', '*', 'a', value, 'b', value])).toMatch(
    /^-ERR the entry has \d+ bytes, at most 17825792/,
  );
});
