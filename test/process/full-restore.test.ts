/** Fills a cluster until it refuses writes, and restores its own backup (I78). The tests of a mode share a cluster. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { rdbOf } from '../redis/rdb/rdb-samples.js';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { noise } from '../support/noise.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { request } from '../support/redis-socket.js';
import { type CommandResult, runInProcess } from '../support/run-in-process.js';

const TEXT = ''.padEnd(16_383, 'compressible ');

type Write = (redis: Redis, i: number) => Promise<unknown>;
const pairs = (i: number): (number | Buffer)[] =>
  Array.from({ length: 20 }, (_, j) => [20 * i + j, noise(20 * i + j, 400)]).flat();

/** Each kind of data has a write, the number of concurrent writes, and the command that returns the size of a key. */
const DATA: readonly (readonly [string, Write, number, string])[] = [
  ['small strings', (redis, i) => redis.set(`k${i}`, noise(i, 1_000)), 200, 'strlen'],
  ['large strings', (redis, i) => redis.set(`k${i}`, noise(i, 100_000)), 4, 'strlen'],
  ['sorted sets', (redis, i) => redis.zadd(`k${i % 60}`, ...pairs(i)), 10, 'zcard'],
];

describe.each(SHAPES)('in %s', { timeout: 120_000 }, (_, shape) => {
  let cluster: ProcessCluster;
  let redis: Redis;

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape, {
      'max-memory': shape.mode === 'ecc' ? '20mb' : '6mb',
      'compression-except': 'raw:',
    });
    redis = new Redis(cluster.planOf('n2').redis);
  });
  afterAll(async () => {
    redis.disconnect();
    await cluster.stop();
  });

  const dcache = (...args: string[]): Promise<CommandResult> =>
    runInProcess([...args, '-e', cluster.endpoints.join(',')], { cwd: cluster.folder });

  test.each(DATA)('a cache that is full of %s restores its own backup', async (__, write, width, sizeCommand) => {
    await redis.flushall();
    for (let i = 0, refusals = 0; refusals < 2;) {
      const results = await Promise.allSettled(Array.from({ length: width }, () => write(redis, i++)));
      if (results.some((result) => result.status === 'rejected' && String(result.reason).includes('OOM'))) refusals++;
    }
    const keys = await redis.keys('*');
    const sizes = (): Promise<unknown[]> => Promise.all(keys.map((key) => redis.call(sizeCommand, key)));
    const before = await sizes();
    expect((await dcache('backup', 'own.rdb')).exitCode).toBe(0);
    const { exitCode, stderr } = await dcache('restore', 'own.rdb', '--replace');
    expect(exitCode, stderr).toBe(0);
    expect(await sizes()).toEqual(before);
    await expect.poll(() => redis.config('GET', 'use-memory-slack')).toEqual(['use-memory-slack', 'no']);
  });

  test.each([
    [
      'the commands of an AOF',
      'may not fit',
      (keys: string[]) => Buffer.concat(keys.map((key) => request('set', key, TEXT))),
    ],
    [
      'keys that are excluded from compression',
      'does not fit',
      (keys: string[]) => rdbOf(keys.map((key) => `\0\x08${key}\x7f\xff${TEXT}`)),
    ],
  ])('%s count before anything is deleted', async (__, message, fileOf) => {
    await redis.flushall();
    await redis.set('kept', 'v');
    writeFileSync(join(cluster.folder, 'input'), fileOf(Array.from({ length: 2_500 }, (___, i) => `raw:${1_000 + i}`)));
    expect((await dcache('restore', 'input', '--replace')).stderr).toContain(message);
    expect(await redis.get('kept')).toBe('v');
  });

  test('a list that looks small in a sample is refused before anything is deleted', async () => {
    await redis.flushall();
    await redis.set('kept', 'v');
    const large = Array.from({ length: 1_500 }, (__, i) => `\x7f\xff${noise(i, 16_383).toString('latin1')}`);
    const small = `\x10${'x'.repeat(16)}`.repeat(16_383 - large.length);
    writeFileSync(join(cluster.folder, 'list.rdb'), rdbOf([`\x01\x01l\x7f\xff${small}${large.join('')}`]));
    expect((await dcache('restore', 'list.rdb', '--replace')).stderr).toContain('does not fit');
    expect(await redis.get('kept')).toBe('v');
  });
});
