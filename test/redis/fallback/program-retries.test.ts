/** A program is sent again only if it was refused, and only as long as that can help. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { lastReply, pipeline } from '../../support/redis-replies.js';
import type { RedisSocket } from '../../support/redis-socket.js';
import { EmptyCache } from '../scripts/empty-cache.js';

let cache: EmptyCache;
let port: FakeRedisPort;
let client: RedisSocket;
let programs: number;

beforeEach(async () => {
  [cache, programs] = [new EmptyCache(), 0];
  port = await FakeRedisPort.open(async (request) => {
    await Promise.resolve();
    if (request.type === 'transaction') programs++;
    return cache.answer(request);
  });
  client = await port.connect();
});
afterEach(() => port.close());

test.each([
  "redis.call('PUBLISH', 'news', 'text') return redis.call('INCR', KEYS[1])",
  "redis.call('KEYS', 'other*') return redis.call('INCR', KEYS[1])",
  "redis.call('INCR', KEYS[1]) return redis.error_reply('OOM made up')",
])('a script that has run takes effect once: %s', async (script) => {
  expect(await lastReply(client, ['EVAL', script, '1', 'k'], 'GET k')).toBe('1');
});

test('a producer that is refused at the memory limit is retried once, without effect', async () => {
  cache.store.setMemoryRules({
    maxBytes: 1_000_000,
    policy: 'noeviction',
  });
  const push = ['EVAL', "return redis.call('RPUSH', KEYS[1], string.rep('.', 900000))", '1', 'k'];
  expect(await pipeline(client, [push, 'EXISTS k'])).toEqual([expect.stringMatching(/^-OOM/), 0]);
  expect(programs).toBe(2);
});
