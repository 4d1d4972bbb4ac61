/**
 * Tests `dcache kv load redis://...` as an operator runs it. The source is another dcache, or a server that stops
 * midway.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Scenario } from '../process/harness.js';
import { FakeRedis } from '../support/fake-redis.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';

const ONE_NODE = { mode: 'raft', nodes: 1 } as const;
const MANY = 2_500;

let source: ProcessCluster;
const target = new Scenario(ONE_NODE);

beforeAll(async () => {
  [source] = await Promise.all([ProcessCluster.start(ONE_NODE), target.startAll()]);
});

afterAll(async () => {
  await Promise.all([source.stop(), target.close()]);
});

test('strings of another dcache are imported with their TTLs, through either port', async () => {
  const { redis, redisCluster } = source.planOf('n1');
  const from = await RedisSocket.open(redis);
  await from.ask('SET', 'bytes', Buffer.from([0, 255, 10]), 'EX', '1000');
  await from.ask('MSET', ...Array.from({ length: MANY }, (_, i) => [`key:${i}`, `value ${i}`]).flat());
  from.close();

  const { exitCode, stdout } = await target.cli(['kv', 'load', `redis://${redis}`, '--ttl', '1h']);
  expect({ exitCode, stdout }).toEqual({
    exitCode: 0,
    stdout: expect.stringMatching(/^2501 keys set in .* s\n$/) as string,
  });
  const to = await RedisSocket.open(target.planOf('n1').redis);
  expect(await to.ask('GET', 'bytes')).toBe('$3\r\n\0\xff\n\r\n');
  expect(await to.ask('GET', `key:${MANY - 1}`)).toBe('$10\r\nvalue 2499\r\n');
  expect(await to.ask('TTL', 'bytes')).toMatch(/^:(1000|9\d\d)\r\n$/);
  expect(await to.ask('TTL', 'key:0')).toMatch(/^:3[56]\d\d\r\n$/);
  to.close();

  const again = await target.cli(['kv', 'load', `redis://${redisCluster}`, '--json']);
  expect(JSON.parse(again.stdout)).toMatchObject({ loaded: MANY + 1, leftOut: {}, refused: 0, refusedKeys: [] });
});

test('hashes are copied, dumped and reloaded, and other commands report their type', async () => {
  const from = await RedisSocket.open(source.planOf('n1').redis);
  await from.ask('FLUSHALL');
  const many = Array.from({ length: 30_000 }, (_, i) => [`field ${i}`, `value ${i}`]).flat();
  for (let at = 0; at < many.length; at += 10_000) await from.ask('HSET', 'large', ...many.slice(at, at + 10_000));
  await from.ask('HSET', 'cart', 'apple', '2', 'bytes', Buffer.of(255));
  await from.ask('EXPIRE', 'cart', '1000');
  from.close();

  expect(await target.cli(['kv', 'clear', '--yes'])).toMatchObject({ exitCode: 0 });
  const to = await RedisSocket.open(target.planOf('n1').redis);
  const expectAll = async (): Promise<void> => {
    expect(await to.ask('HLEN', 'large')).toBe(':30000\r\n');
    expect(await to.ask('HGET', 'large', 'field 29999')).toBe('$11\r\nvalue 29999\r\n');
    expect(await to.ask('HGETALL', 'cart')).toBe('*4\r\n$5\r\napple\r\n$1\r\n2\r\n$5\r\nbytes\r\n$1\r\n\xff\r\n');
    expect(await to.ask('TTL', 'cart')).toMatch(/^:(1000|9\d\d)\r\n$/);
  };
  const copied = await target.cli(['kv', 'load', `redis://${source.planOf('n1').redis}`]);
  expect(copied).toMatchObject({ exitCode: 0, stdout: expect.stringMatching(/^2 keys set/) as string });
  await expectAll();

  const dumped = await target.cli(['kv', 'dump']);
  await to.ask('FLUSHALL');
  await to.ask('HSET', 'cart', 'of before', '1');
  expect(await target.cli(['kv', 'load', '-'], { input: dumped.stdout })).toMatchObject({ exitCode: 0 });
  await expectAll();
  to.close();

  const get = await target.cli(['kv', 'get', 'cart']);
  expect(get).toMatchObject({ exitCode: 6, stderr: expect.stringContaining('the key holds a hash') as string });
});

test('a cluster is not loaded into itself', async () => {
  const { exitCode, stderr } = await target.cli(['kv', 'load', `redis://${target.planOf('n1').redis}`]);
  expect({ exitCode, stderr }).toEqual({
    exitCode: 2,
    stderr: expect.stringContaining('the target cluster;') as string,
  });
});

test('a misplaced password is not shown', async () => {
  const { exitCode, stderr } = await target.cli(['kv', 'load', '-', 'redis://:secret@127.0.0.1']);
  expect(exitCode).toBe(2);
  expect(stderr).not.toContain('secret');
});

test('Ctrl-C stops it and reports the progress', async () => {
  const redis = await FakeRedis.open({ a: { value: '1' }, b: { value: 'x'.repeat(5_000) } });
  let isStuck = false;
  redis.answer = (name) => {
    isStuck ||= name === 'STRLEN';
    return isStuck ? 'silence' : undefined;
  };
  const endpoints = target.endpoints.join(',');
  const child = target.spawn('load', ['kv', 'load', `redis://127.0.0.1:${redis.port}`, '--endpoints', endpoints]);
  const client = target.client();
  await target.until('one key is loaded', async () => isStuck && (await client.get('a')) === '1');
  child.signal('SIGINT');
  expect(await child.exited).toEqual({ exitCode: null, signal: 'SIGINT' });
  expect(child.stderr).toMatch(/^\nstopped: (0 keys were|1 key was) set\n$/);
  await redis.close();
});
