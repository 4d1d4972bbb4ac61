/** Tests typical use of real client libraries, each version of which has its own handshake. */
import { Redis as Redis5 } from 'ioredis';
import { Redis as Redis6 } from 'ioredis6';
import { createClient as createClient5 } from 'redis5';
import { createClient as createClient6 } from 'redis6';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';
import { someFollower } from './redis-cluster.js';

const KEYS = Array.from({ length: 50 }, (_, i) => `scanned:${i}`);

let cluster: ProcessCluster | undefined;
let port = 0;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } });
  port = Number(cluster.planOf(await someFollower(cluster)).redis.split(':')[1]);
});
afterAll(() => cluster?.stop());

/** A typical rate limiter script. */
const HIT = `local hits = redis.call('INCRBY', KEYS[1], ARGV[1])
if redis.call('PTTL', KEYS[1]) < 0 then redis.call('PEXPIRE', KEYS[1], 60000) end
return {hits, redis.call('TTL', KEYS[1]) > 0 and 'ends' or 'stays'}`;

/** A client that a failed test leaves behind does not reconnect. */
const retryStrategy = (): null => null;
const reconnectStrategy = false;

describe.each([
  ['ioredis 5', () => new Redis5({ port, lazyConnect: true, retryStrategy })],
  ['ioredis 6', () => new Redis6({ port, lazyConnect: true, retryStrategy }) as unknown as Redis5],
])('%s', (name, open) => {
  test('connects, sets, gets, pipelines, scans and disconnects', async () => {
    const client = open();
    const errors: unknown[] = [];
    client.on('error', (error: unknown) => errors.push(error));
    await client.connect();
    await client.flushall();
    expect(await client.set('greeting', name, 'EX', 100)).toBe('OK');
    expect(await client.get('greeting')).toBe(name);
    expect(await client.ttl('greeting')).toBeGreaterThan(0);
    expect(await client.getBuffer('none')).toBeNull();

    const pipeline = client.pipeline();
    for (const key of KEYS) pipeline.set(key, key);
    expect(await pipeline.incr('greeting').incr('n').exec()).toEqual([
      ...KEYS.map(() => [null, 'OK']),
      [expect.objectContaining({ message: 'ERR value is not an integer or out of range' })],
      [null, 1],
    ]);
    expect(await client.multi().incr('n').mget('n', 'none').exec()).toEqual([
      [null, 2],
      [null, ['2', null]],
    ]);

    client.defineCommand('hit', { numberOfKeys: 1, lua: HIT });
    const limiter = client as unknown as { hit(key: string, by: number): Promise<unknown> };
    expect([await limiter.hit('hits', 1), await limiter.hit('hits', 2)]).toEqual([
      [1, 'ends'],
      [3, 'ends'],
    ]);

    const found: string[] = [];
    for await (const page of client.scanStream({ match: 'scanned:*', count: 7 })) found.push(...(page as string[]));
    expect(found.sort()).toEqual([...KEYS].sort());
    expect(await client.quit()).toBe('OK');
    expect(errors).toEqual([]);
  });
});

describe.each([
  ['node-redis 5', () => createClient5({ socket: { port, reconnectStrategy } })],
  [
    'node-redis 6',
    () => createClient6({ socket: { port, reconnectStrategy } }) as unknown as ReturnType<typeof createClient5>,
  ],
])('%s', (name, open) => {
  test('connects, sets, gets, pipelines, scans and disconnects', async () => {
    const client = open();
    const errors: unknown[] = [];
    client.on('error', (error: unknown) => errors.push(error));
    await client.connect();
    await client.flushAll();
    expect(await client.set('greeting', name, { expiration: { type: 'EX', value: 100 } })).toBe('OK');
    expect(await client.get('greeting')).toBe(name);
    expect(await client.ttl('greeting')).toBeGreaterThan(0);
    expect(await client.get('none')).toBeNull();

    const sets = await Promise.all(KEYS.map((key) => client.set(key, key)));
    expect(new Set(sets)).toEqual(new Set(['OK']));
    await expect(client.incr('greeting')).rejects.toThrow('ERR value is not an integer or out of range');
    expect(await client.multi().incr('n').mGet(['n', 'none']).exec()).toEqual([1, ['1', null]]);

    expect(await client.eval(HIT, { keys: ['hits'], arguments: ['1'] })).toEqual([1, 'ends']);
    const digest = await client.scriptLoad(HIT);
    expect(await client.evalSha(digest, { keys: ['hits'], arguments: ['2'] })).toEqual([3, 'ends']);

    const found: string[] = [];
    for await (const page of client.scanIterator({ MATCH: 'scanned:*', COUNT: 7 })) found.push(...page);
    expect(found.sort()).toEqual([...KEYS].sort());
    await client.close();
    expect(errors).toEqual([]);
  });
});
