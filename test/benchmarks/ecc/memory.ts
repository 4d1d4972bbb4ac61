/**
 * Measures the bytes per entry of a whole cluster, using its own exact accounting. It compares them with Raft mode on
 * the same number of nodes, and with the lower bound n/k × (key + value), which no code with these parameters can beat
 * without compression.
 */
import { residentBytesOf } from '../../../src/bench/measure/proc.js';
import type { DcacheClient } from '../../../src/index.js';
import type { ClusterShape, NodeFlags } from '../../support/process-cluster.js';
import { BULK_WRITES, BenchCluster } from '../shared/bench-cluster.js';
import { print } from '../shared/command-line.js';
import { fill, keyOf, type EntrySize } from './entries.js';
import { eccShape, raftShape, type Code } from './shapes.js';

export interface MemoryPlan {
  readonly codes: readonly Code[];
  readonly sizes: readonly EntrySize[];
  /** The counts ascend, because one cluster is filled from each to the next. */
  readonly counts: readonly number[];
}

export interface MemoryRow extends Code, EntrySize {
  readonly entries: number;
  /** Bytes per entry, over all nodes. */
  readonly floor: number;
  readonly ecc: number;
  readonly raft: number;
  readonly eccToFloor: number;
  readonly eccToRaft: number;
  /** The breakdown of `ecc`, in bytes per entry. */
  readonly eccBytesFor: Readonly<Record<string, number>>;
  /** Resident memory of all processes, in bytes, code and heap of Node included. */
  readonly eccResidentBytes: number;
  readonly raftResidentBytes: number;
}

export interface MemoryUsage {
  /** The number of groups, or 0 in raft mode. */
  readonly groups: number;
  readonly bytes: number;
  readonly bytesFor: Readonly<Record<string, number>>;
  readonly residentBytes: number;
}

/** Log entries that wait to be applied are transient, and do not count. */
const SETTLED_POLLS = 3;
const POLL_MS = 400;
const SETTLE_DEADLINE_MS = 60_000;

/** Clusters run one after the other: the largest ones take gigabytes. */
export async function measureMemory(plan: MemoryPlan): Promise<MemoryRow[]> {
  const rows: MemoryRow[] = [];
  for (const code of plan.codes) {
    for (const size of plan.sizes) {
      const ecc = await measureUsage(eccShape(code), size, plan.counts);
      const raft = await measureUsage(raftShape(code), size, plan.counts);
      for (const [i, entries] of plan.counts.entries()) {
        const [inEcc, inRaft] = [ecc[i], raft[i]];
        if (inEcc !== undefined && inRaft !== undefined) rows.push(rowOf(code, size, entries, inEcc, inRaft));
      }
    }
  }
  return rows;
}

function rowOf(code: Code, size: EntrySize, entries: number, ecc: MemoryUsage, raft: MemoryUsage): MemoryRow {
  const floor = ((code.k + code.m) / code.k) * (size.keyBytes + size.valueBytes);
  const parts = Object.entries(ecc.bytesFor).map(([what, bytes]) => [what, bytes / entries] as const);
  return {
    ...code,
    ...size,
    entries,
    floor,
    ecc: ecc.bytes / entries,
    raft: raft.bytes / entries,
    eccToFloor: ecc.bytes / entries / floor,
    eccToRaft: ecc.bytes / raft.bytes,
    eccBytesFor: Object.fromEntries(parts),
    eccResidentBytes: ecc.residentBytes,
    raftResidentBytes: raft.residentBytes,
  };
}

/** Measures a cluster at each of `counts` while it is filled. */
export async function measureUsage(
  shape: ClusterShape,
  size: EntrySize,
  counts: readonly number[],
  flags: NodeFlags = {},
): Promise<MemoryUsage[]> {
  const cluster = await BenchCluster.start(shape, flags);
  const client = cluster.connect(BULK_WRITES);
  const held: MemoryUsage[] = [];
  try {
    let from = 0;
    for (const count of counts) {
      print(`${shape.mode}, ${shape.nodes} nodes: ${count} entries of ${size.keyBytes} + ${size.valueBytes} bytes`);
      await fill(client, size, from, count);
      held.push(await settled(cluster, client, count));
      if ((await client.get(keyOf(size, count - 1)))?.length !== size.valueBytes)
        throw new Error('an entry is missing');
      from = count;
    }
  } finally {
    await cluster.stop();
  }
  return held;
}

/** Returns the memory in use once it is stable. */
async function settled(cluster: BenchCluster, client: DcacheClient<Buffer>, entries: number): Promise<MemoryUsage> {
  let last = -1;
  let same = 0;
  const deadline = performance.now() + SETTLE_DEADLINE_MS;
  for (;;) {
    const { nodes, up, map } = await cluster.untilServing();
    const bytes = nodes.reduce((sum, node) => sum + node.bytes, 0);
    same = bytes === last ? same + 1 : 0;
    last = bytes;
    if (same >= SETTLED_POLLS || performance.now() > deadline) {
      const count = await client.count();
      if (count !== entries || up !== nodes.length) throw new Error(`${count} of ${entries} entries are stored`);
      const bytesFor: Record<string, number> = {};
      for (const node of nodes) {
        for (const [what, part] of Object.entries(node.bytesFor)) bytesFor[what] = (bytesFor[what] ?? 0) + part;
      }
      return { groups: map?.groups.length ?? 0, bytes, bytesFor, residentBytes: residentBytesOf(cluster.pids) };
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}
