/** Tests the memory limit of ecc mode with real processes, by filling a cluster completely and freeing memory again. */
import { expect } from 'vitest';
import type { DcacheClient } from '../../src/client/client.js';
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import type { ClusterShape } from '../support/process-cluster.js';
import { retryTransient } from '../support/retry-transient.js';
import { eccScenario, untilRedundant } from './ecc-scenario.js';
import { getText, setText, type Scenario } from './harness.js';

const MIB = 1024 * 1024;
const RS_2_1: ClusterShape = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } };
const VALUE = 'v'.repeat(12_000);
const BATCH = 100;

/** Writes keys of `writer` one after the other until one is refused; at most `limit`. Returns those that were acknowledged. */
async function fillUp(client: DcacheClient, writer: number, limit: number): Promise<string[]> {
  const written: string[] = [];
  for (let i = 0; i < limit; i++) {
    const key = `writer ${writer} key ${i}`;
    try {
      await setText(client, key, `${key} ${VALUE}`);
      written.push(key);
    } catch (error) {
      expect(error).toMatchObject({ code: 'STORE_FULL', outcome: 'not-done' });
      return written;
    }
  }
  return written;
}

async function expectAll(client: DcacheClient, keys: readonly string[]): Promise<void> {
  for (let first = 0; first < keys.length; first += BATCH) {
    const some = keys.slice(first, first + BATCH);
    expect(await retryTransient(() => client.mget(some))).toEqual(some.map((key) => `${key} ${VALUE}`));
  }
}

function expectWithinLimit({ nodes }: ClusterReport, capBytes: number): void {
  for (const { nodeId, bytes } of nodes) expect(bytes, `bytes of ${nodeId}`).toBeLessThanOrEqual(capBytes);
}

async function status(scenario: Scenario): Promise<ClusterReport> {
  return scenario.until('the status is reported', () => scenario.status('n1'));
}

eccScenario(
  'a cluster that many writers fill completely keeps reading and deleting, and is usable again after deletes',
  async (scenario) => {
    await scenario.startAll({ compression: 'off', 'max-memory': '16mb' });
    await untilRedundant(scenario);
    const client = scenario.client();
    const written = (await Promise.all(Array.from({ length: 16 }, (_, i) => fillUp(client, i, 1_000)))).flat();
    // RS(2,1): two bytes of three are data; 3 x 16 MiB hold 32 MiB of it less the reserves of four groups.
    expect(written.length * 12_000).toBeGreaterThan(11 * MIB);
    expect(written.length * 12_000).toBeLessThan(32 * MIB);
    expectWithinLimit(await status(scenario), 16 * MIB);

    // The test does not know the partition of a key, only that one partition is full.
    let tried = 0;
    const answer = await scenario.until('the command line is refused as well', async () => {
      const reported = await scenario.cli(['kv', 'set', `one more ${tried++}`, VALUE]);
      return reported.exitCode === 0 ? undefined : reported;
    });
    expect(answer.exitCode).toBe(3);
    expect(answer.stderr).toContain('--max-memory');
    await expectAll(client, written);

    const deleted = written.filter((_, i) => i % 2 === 0);
    expect(await Promise.all(deleted.map((key) => client.delete(key)))).toEqual(deleted.map(() => true));
    await scenario.until('memory is reclaimed', async () => {
      try {
        await setText(client, 'afterwards', 'x'.repeat(200_000));
        return true;
      } catch (error) {
        expect(error).toMatchObject({ code: 'STORE_FULL' });
        return false;
      }
    });
    // Memory is freed partition by partition, so a write may still be refused briefly.
    const again: string[] = [];
    let writer = 100;
    await scenario.until('160 more values are accepted', async () => {
      again.push(...(await Promise.all(Array.from({ length: 16 }, () => fillUp(client, writer++, 10)))).flat());
      return again.length >= 160;
    });
    expectWithinLimit(await status(scenario), 16 * MIB);
    const kept = written.filter((_, i) => i % 2 !== 0);
    await expectAll(client, [...kept, ...again]);
  },
  RS_2_1,
);

eccScenario(
  'with lru, a full cluster keeps accepting values, and keys that are read stay',
  async (scenario) => {
    await scenario.startAll({ compression: 'off', 'max-memory': '16mb', eviction: 'lru' });
    await untilRedundant(scenario);
    const client = scenario.client();
    await setText(client, 'hot', VALUE);
    for (let i = 0; i < 50; i++) {
      await Promise.all(Array.from({ length: 75 }, (_, j) => setText(client, `key ${i} ${j}`, VALUE)));
      expect(await getText(client, 'hot')).toBe(VALUE);
    }
    expect(await getText(client, 'key 0 0')).toBeUndefined();
    expect(await getText(client, 'key 49 74')).toBe(VALUE);
    expectWithinLimit(await status(scenario), 16 * MIB);
  },
  RS_2_1,
);
