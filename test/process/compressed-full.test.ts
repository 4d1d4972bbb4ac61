/** Tests caches whose data would be ten times the memory limit without compression (I80). */
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { SHAPES } from '../redis-clients/redis-cluster.js';
import { boilerplate } from '../support/documents.js';
import { noise } from '../support/noise.js';
import { runScenario, type Scenario } from './harness.js';

const LIMIT_BYTES = 24 * 1024 ** 2;
const VALUE_BYTES = 16_000;
/** This many values have the size of the limit. */
const PER_LIMIT = Math.ceil(LIMIT_BYTES / VALUE_BYTES);
const KEYS = 8 * PER_LIMIT;
const valueOf = (i: number): string => boilerplate(i, VALUE_BYTES);

async function each(count: number, work: (i: number) => Promise<unknown>, width = 50): Promise<void> {
  for (let from = 0; from < count; from += width)
    await Promise.all(Array.from({ length: Math.min(width, count - from) }, (_, i) => work(from + i)));
}

/** Stores small strings, and a hash and a string that each exceed the limit. */
async function load(scenario: Scenario, eviction: string): Promise<Redis> {
  await scenario.startAll({ 'max-memory': String(LIMIT_BYTES), eviction });
  const redis = new Redis(`redis://${scenario.planOf('n1').redis}`).on('error', () => redis.disconnect());
  onTestFinished(() => redis.disconnect());
  await each(1_500, (i) => redis.set(`key${i}`, boilerplate(i, 4_000)));
  await scenario.untilDictionaries(1);
  await each(KEYS, (i) => redis.set(`key${i}`, valueOf(i)));
  const values = Array.from({ length: PER_LIMIT }, (_, i) => valueOf(i));
  await redis.hset('hash', Object.fromEntries(values.entries()));
  await redis.eval("redis.call('SET', KEYS[1], ARGV[1], 'EX', 100000)", 1, 'string', values.join(''));
  return redis;
}

async function expectAll(redis: Redis, hash: string, string: string): Promise<void> {
  let right = 0;
  const compare = async (i: number, read: Promise<unknown>): Promise<unknown> => (await read) === valueOf(i) && right++;
  await each(KEYS, (i) => compare(i, redis.get(`key${i}`)));
  await each(PER_LIMIT, (i) => compare(i, redis.hget(hash, String(i))));
  await each(PER_LIMIT, (i) => compare(i, redis.getrange(string, i * VALUE_BYTES, (i + 1) * VALUE_BYTES - 1)));
  expect(right).toBe(KEYS + 2 * PER_LIMIT);
  expect(await redis.ttl(string)).toBeGreaterThan(0);
}

const CASES = SHAPES.flatMap(([name, shape]) => ['lru', 'noeviction'].map((policy) => [name, policy, shape] as const));

test.each(CASES)('in %s with %s, moves need the stored size, and refusals evict nothing', (_, policy, shape) =>
  runScenario(async (scenario) => {
    const redis = await load(scenario, policy);
    for (const key of ['hash', 'string']) {
      expect(await redis.rename(key, `renamed ${key}`)).toBe('OK');
      expect([await redis.copy(`renamed ${key}`, `copied ${key}`), await redis.del(`renamed ${key}`)]).toEqual([1, 1]);
    }
    const tooMuch = Array.from({ length: 360 }, (_unused, i) => [`noise${i}`, noise(i, 100_000)]).flat();
    await expect(redis.mset(...tooMuch)).rejects.toThrow(/^OOM/);
    if (policy === 'noeviction') {
      await expect(each(10_000, (i) => redis.set(`noise${i}`, noise(i, 10_000)))).rejects.toThrow(/^OOM/);
      expect(await redis.del('noise0')).toBe(1);
    }
    await expectAll(redis, 'copied hash', 'copied string');
  }, shape),
);

test('a reshape evicts nothing', () =>
  runScenario(
    async (scenario) => {
      const redis = await load(scenario, 'lru');
      const { exitCode, stderr } = await scenario.cli(['cluster', 'reshape', '--yes', '--k', '3']);
      expect(exitCode, stderr).toBe(0);
      await expectAll(redis, 'hash', 'string');
    },
    { mode: 'ecc', nodes: 4, code: { k: 2, m: 1 } },
  ));
