/** Helpers for integration tests in ecc mode. The default is five nodes with RS(3,2). */
import { test } from 'vitest';
import { partitionOfSlot, slotOf } from '../../src/base/slots.js';
import type { DcacheClient } from '../../src/client/client.js';
import type { PartitionName } from '../../src/core/cluster/map/cluster-map.js';
import { shardPositionsHeld } from '../../src/core/cluster/placement/shard-counts.js';
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import { isRedundant, type ClusterShape } from '../support/process-cluster.js';
import { runScenario, SCENARIO_TIMEOUT_MS, type Scenario } from './harness.js';

export const RS_3_2: ClusterShape = { mode: 'ecc', nodes: 5, code: { k: 3, m: 2 } };

/** The tests run sequentially, because leases are short and would expire with many nodes on few cores. */
export function eccScenario(name: string, play: (scenario: Scenario) => Promise<void>, shape = RS_3_2): void {
  test(name, { timeout: SCENARIO_TIMEOUT_MS }, () => runScenario(play, shape));
}

/**
 * Waits until the running incarnation of every node is in sync in every group, and every holder leads its partition.
 */
export function untilRedundant(scenario: Scenario, asked = 'n1'): Promise<ClusterReport> {
  return scenario.until('all nodes are in sync in all groups', async () => {
    const report = await scenario.status(asked);
    return report !== undefined && isRedundant(report) ? report : undefined;
  });
}

/** Writes, and retries if a busy machine changes a primary while the write is in flight. */
export async function untilWritten(scenario: Scenario, write: () => Promise<unknown>): Promise<void> {
  await scenario.until('the keys are written', async () => {
    try {
      await write();
      return true;
    } catch (error) {
      // The library of an earlier release has an error class of its own.
      if (error instanceof Error && error.name === 'DcacheError') return false;
      throw error;
    }
  });
}

export function setAll(
  scenario: Scenario,
  client: DcacheClient,
  entries: readonly (readonly [string, string])[],
): Promise<void> {
  return untilWritten(scenario, () => client.mset(entries));
}

/** Counts the positions of each node, and omits nodes without any. */
export function positionsByNode({ map }: ClusterReport): ReadonlyMap<string, number> {
  return shardPositionsHeld(
    (map?.groups ?? []).map(({ positions }) => ({ holders: positions.map(({ holder }) => holder) })),
  );
}

export function partitionOf({ map }: ClusterReport, key: string): PartitionName {
  return partitionOfSlot(slotOf(Buffer.from(key)), map?.groups.length ?? 0, map?.k ?? 0);
}

/** Returns the primary of `key` according to `report`. */
export function primaryOf(report: ClusterReport, key: string): string {
  const { group, position } = partitionOf(report, key);
  return report.map?.groups[group]?.positions[position]?.primary ?? '';
}
