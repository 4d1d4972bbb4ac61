/**
 * Tests clients that are killed in the middle of their writes. Every key has either its old or its new value, and
 * nothing stays locked.
 */
import { expect, test } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import type { DcacheClient } from '../../src/client/client.js';
import type { ClusterShape } from '../support/process-cluster.js';
import { setAll } from './ecc-scenario.js';
import { runScenario, SCENARIO_TIMEOUT_MS, type Scenario } from './harness.js';

const SMALL = 4_000;
const LARGE = 20;
const LARGE_BYTES = 1.5 * LIMITS.largeValueBytes;

interface Loaded {
  readonly key: string;
  readonly value: string;
}

const SMALL_RECORDS = Array.from({ length: SMALL }, (_, i): Loaded => ({ key: `small ${i}`, value: `value ${i}` }));
const LARGE_RECORDS = Array.from({ length: LARGE }, (_, i): Loaded => {
  return { key: `large ${i}`, value: `${i} `.repeat(LARGE_BYTES / 2).slice(0, LARGE_BYTES) };
});

async function storedKeys(reader: DcacheClient, records: readonly Loaded[]): Promise<readonly Loaded[]> {
  const values = await reader.mget(
    records.map(({ key }) => key),
    { timeoutMs: 60_000 },
  );
  return records.filter(({ value }, i) => {
    if (values[i] !== undefined) expect(values[i] === value, 'every stored value is exactly what was sent').toBe(true);
    return values[i] !== undefined;
  });
}

/** Kills a client that loads `records` once `started` of them are stored. Returns which are stored in the end. */
async function loadHalfOf(scenario: Scenario, records: readonly Loaded[], started: number): Promise<readonly Loaded[]> {
  const reader = scenario.client();
  const before = await reader.count();
  const input = records.map((record) => `${JSON.stringify(record)}\n`).join('');
  const loader = scenario.spawn(
    'loader',
    ['kv', 'load', '-', '--timeout', '60s', '--endpoints', scenario.endpoints.join(',')],
    { input },
  );
  await scenario.until('some records are stored', async () => (await reader.count()) >= before + started);
  await loader.kill();
  // Requests that the nodes had already received may still be applied between two polls.
  const stored = await scenario.until('the stored keys are counted', async () => {
    const found = await storedKeys(reader, records);
    return (await reader.count()) === before + found.length ? found : undefined;
  });
  expect(stored.length).toBeGreaterThanOrEqual(started);
  return stored;
}

test.each<[string, ClusterShape]>([
  ['raft mode', { mode: 'raft', nodes: 3 }],
  ['ecc mode', { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } }],
])(
  'a client that is killed while it writes leaves no partial write and no lock in %s',
  { timeout: SCENARIO_TIMEOUT_MS },
  (_, shape) =>
    runScenario(async (scenario) => {
      await scenario.startAll();
      const client = scenario.client();
      await loadHalfOf(scenario, SMALL_RECORDS, 100);
      const stored = await loadHalfOf(scenario, LARGE_RECORDS, 2);
      expect(stored.length, 'the client was killed on the way').toBeLessThan(LARGE);

      for (const records of [LARGE_RECORDS, SMALL_RECORDS.slice(0, 500)]) {
        await setAll(
          scenario,
          client,
          records.map(({ key }) => [key, 'mine']),
        );
      }
      expect(await client.mget(LARGE_RECORDS.map(({ key }) => key))).toEqual(LARGE_RECORDS.map(() => 'mine'));

      await client.flush();
      await scenario.until('the memory of unfinished writes is released', async () => {
        const { nodes } = await scenario.untilServing();
        return nodes.every(({ bytesFor }) => (bytesFor['live'] ?? 0) === 0);
      });
    }, shape),
);
