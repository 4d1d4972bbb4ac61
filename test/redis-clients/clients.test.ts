/** Tests typical use of real client libraries, each version of which has its own handshake. */
import { execFile, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Redis as Redis5 } from 'ioredis';
import { Redis as Redis6 } from 'ioredis6';
import { createClient as createClient5 } from 'redis5';
import { createClient as createClient6 } from 'redis6';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';
import { needs } from '../support/requirements.js';
import { someFollower } from './redis-cluster.js';

const PYTHON = process.env['PYTHON'] ?? 'python3';
const HAS_REDIS_PY = spawnSync(PYTHON, ['-c', 'import redis.cache']).status === 0;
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

describe.each([2, 3] as const)('the JSON interface in RESP%i', (RESP) => {
  test.each([
    ['node-redis 5', createClient5],
    ['node-redis 6', createClient6 as unknown as typeof createClient5],
  ])('of %s', async (_, createClient) => {
    const client = await createClient({ RESP, socket: { port, reconnectStrategy } }).connect();
    onTestFinished(() => client.close());
    const { json } = client;
    expect(await json.set('doc', '$', { n: 1, s: 'é', b: true, a: [1] })).toBe('OK');
    expect(await json.set('doc', '$.n', 2, { condition: 'NX' })).toBeNull();
    expect(await json.mSet([{ key: 'other', path: '$', value: { n: 0 } }])).toBe('OK');
    expect(await json.merge('other', '$', { m: 1 })).toBe('OK');
    expect(await json.numIncrBy('doc', '$.n', 2)).toEqual([3]);
    expect(await json.numMultBy('doc', '$.n', 0.5)).toEqual([1.5]);
    expect(await json.mGet(['doc', 'other', 'none'], '$.n')).toEqual([[1.5], [0], null]);
    expect(await json.type('doc', { path: '$.n' })).toEqual(['number']);
    expect(await json.toggle('doc', '$.b')).toEqual([0]);
    expect(await json.strAppend('doc', 'x', { path: '$.s' })).toEqual([3]);
    expect(await json.strLen('doc', { path: '.s' })).toBe(3);
    expect(await json.arrAppend('doc', '$.a', 2, { x: null })).toEqual([3]);
    expect(await json.arrInsert('doc', '$.a', 0, 0)).toEqual([4]);
    expect(await json.arrIndex('doc', '$.a', 2)).toEqual([2]);
    expect(await json.arrPop('doc', { path: '$.a' })).toEqual([{ x: null }]);
    expect(await json.arrTrim('doc', '$.a', 1, 2)).toEqual([2]);
    expect(await json.arrLen('doc', { path: '$.a' })).toEqual([2]);
    expect([await json.objKeys('other'), await json.objLen('other')]).toEqual([['n', 'm'], 2]);
    expect([await json.clear('other'), await json.debugMemory('other'), await json.forget('other')]).toEqual([1, 2, 1]);
    const transaction = client.multi().json.del('doc', { path: '$.b' }).json.get('doc');
    expect(await transaction.exec()).toEqual([1, { n: 1.5, s: 'éx', a: [1, 2] }]);
  });

  test('of redis-py', needs('redis-py 5.1 or later (PYTHON)', HAS_REDIS_PY), async () => {
    const args = [join(import.meta.dirname, 'json_documents.py'), String(port), String(RESP)];
    expect((await promisify(execFile)(PYTHON, args)).stdout).toBe('passed\n');
  });
});
