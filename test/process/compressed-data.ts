/** Fills clusters with compressed data. */
import type { Redis } from 'ioredis';
import { expect } from 'vitest';
import { documents } from '../support/documents.js';
import { setAll } from './ecc-scenario.js';
import { readAll, type Scenario } from './harness.js';

const LIMIT_MIB = 24;
export const SMALL_LIMIT = { 'max-memory': `${LIMIT_MIB}mb`, eviction: 'noeviction' };

const VALUE_BYTES = 60_000;
const BATCH_KEYS = 100;
const BATCHES = Array.from({ length: Math.ceil((10 * LIMIT_MIB * 2 ** 20) / VALUE_BYTES / BATCH_KEYS) }, (_, batch) =>
  Array.from({ length: BATCH_KEYS }, (_key, i) => batch * BATCH_KEYS + i),
);
const keyOf = (i: number): string => `bulk ${i}`;
const valueOf = (i: number): string => documents(i, VALUE_BYTES / 20).repeat(20);

/** Writes documents until all nodes have a first dictionary. */
export async function trainDictionary(scenario: Scenario): Promise<void> {
  const client = scenario.client();
  for (let at = 0; at < 1_500; at += BATCH_KEYS)
    await setAll(
      scenario,
      client,
      Array.from({ length: BATCH_KEYS }, (_, i) => [`sample ${at + i}`, documents(at + i, 4_000)]),
    );
  await scenario.until('all nodes compress', async () =>
    (await scenario.untilServing()).nodes.every(({ compression }) => (compression?.savedBytes ?? 0) > 0),
  );
}

/** Writes ten times SMALL_LIMIT. */
export async function fillTenfold(scenario: Scenario): Promise<void> {
  await trainDictionary(scenario);
  const client = scenario.client();
  for (const batch of BATCHES)
    await setAll(
      scenario,
      client,
      batch.map((i) => [keyOf(i), valueOf(i)]),
    );
}

export async function expectTenfold(scenario: Scenario): Promise<void> {
  const client = scenario.client();
  for (const batch of BATCHES) {
    const values = await readAll(scenario, client, batch.map(keyOf));
    expect(batch.filter((i, at) => values[at] !== valueOf(i))).toEqual([]);
  }
}

/** Writes one key for each form of compressed record, and waits until they are compressed. It needs a dictionary. */
export async function fillCompressedForms(scenario: Scenario, redis: Redis): Promise<void> {
  const texts = (count: number): string[] => Array.from({ length: count }, (_, i) => documents(i, 600));
  await redis.set('string', documents(1, 40_000));
  await redis.set('paged string', documents(2, 200_000));
  await redis.set('large string', documents(3, 1_500_000));
  await redis.hset('large field', 'f0', documents(4, 1_500_000));
  for (const [size, count] of [
    ['small', 2],
    ['large', 200],
  ] as const) {
    await redis.hset(`${size} hash`, ...texts(count).flatMap((text, i) => [`f${i}`, text]));
    await redis.rpush(`${size} list`, ...texts(count));
  }
  await scenario.until('the values are compressed', async () => {
    const { nodes, mode } = await scenario.untilServing();
    const liveBytes = nodes.reduce((sum, { bytesFor }) => sum + (bytesFor['live'] ?? 0), 0);
    return liveBytes / (mode === 'raft' ? nodes.length : 1) < 1_500_000;
  });
}
