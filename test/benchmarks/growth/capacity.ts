/**
 * Measures how much data a cluster with a per-node memory limit accepts before it refuses a write, and how much more it
 * accepts after growing.
 */
import { asDcacheError } from '../../../src/base/errors.js';
import { runLanes } from '../../../src/bench/measure/load.js';
import { plainKeyOf, Values, type EntrySize } from '../../../src/bench/workload/entries.js';
import type { DcacheClient } from '../../../src/index.js';
import type { ClusterReport } from '../../../src/service/reports/cluster-report.js';
import type { ClusterShape } from '../../support/process-cluster.js';
import { BULK_WRITES, BenchCluster } from '../shared/bench-cluster.js';
import { print } from '../shared/command-line.js';
import { growBy } from './grow.js';

/** Large enough that a gigabyte takes half a minute, small enough that many fit a segment. */
const SIZE: EntrySize = { keyBytes: 16, valueBytes: 16 * 1024 };
const WRITERS = 32;

export interface CapacityPlan {
  readonly shape: ClusterShape;
  readonly limitMib: number;
  readonly added: number;
}

export interface Capacity {
  readonly nodes: number;
  readonly groups: number;
  /** Bytes of keys and values that were acknowledged before the first write was refused. */
  readonly bytes: number;
  readonly seconds: number;
  readonly report: ClusterReport;
}

/** The capacity before and after growing. */
export async function measureCapacity({
  shape,
  limitMib,
  added,
}: CapacityPlan): Promise<readonly [Capacity, Capacity]> {
  const cluster = await BenchCluster.start(shape, { 'max-memory': `${limitMib}mb`, eviction: 'noeviction' });
  const client = cluster.connect(BULK_WRITES);
  const entries: Entries = { next: 0, ackedBytes: 0 };
  const fill = async (): Promise<Capacity> => {
    const startedAtMs = performance.now();
    await setUntilRefused(client, entries);
    const seconds = (performance.now() - startedAtMs) / 1000;
    const report = await cluster.untilServing();
    const bytes = entries.ackedBytes * (SIZE.keyBytes + SIZE.valueBytes);
    return { nodes: report.nodes.length, groups: report.map?.groups.length ?? 0, bytes, seconds, report };
  };
  try {
    print(`${shape.nodes} nodes of ${limitMib} MiB are filled`);
    const before = await fill();
    print(`${added} more are added`);
    const { moves, movingSeconds } = await growBy(cluster, added, () => undefined);
    print(`${moves} positions have moved in ${movingSeconds.toFixed(0)} s; filling continues`);
    const after = await fill();
    const count = await client.count();
    if (count !== entries.ackedBytes) throw new Error(`${count} of ${entries.ackedBytes} entries are stored`);
    return [before, after];
  } finally {
    await cluster.stop();
  }
}

interface Entries {
  /** The number of the next key. */
  next: number;
  /** The acknowledged bytes. */
  ackedBytes: number;
}

/** Resolves when a write has been refused and those in flight have finished. */
async function setUntilRefused(client: DcacheClient<Buffer>, entries: Entries): Promise<void> {
  const values = new Values(SIZE.valueBytes);
  let isFull = false;
  await runLanes({ lanes: WRITERS, until: () => isFull }, async () => {
    const n = entries.next++;
    try {
      await client.set(plainKeyOf(SIZE, n), values.of(n));
      entries.ackedBytes++;
    } catch (error) {
      if (asDcacheError(error).code !== 'STORE_FULL') throw error;
      isFull = true;
    }
  });
}
