/** Measures the memory that a cluster holds for a benchmark's entries, next to the theoretical minimum. */
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { parityDiskBytesOf } from '../../service/reports/status/parity.js';
import { residentBytesOf } from '../measure/proc.js';
import type { MemoryStats, TargetDescription } from '../report/run-report.js';
import { KEY_BYTES } from '../workload/entries.js';
import type { RunTarget } from './run-target.js';
import { pause } from './stop-signals.js';

/**
 * The number of polls for which memory must be unchanged, so that bytes still waiting to be applied on all nodes are
 * not counted.
 */
const SETTLED_POLLS = 2;
const POLL_MS = 300;
const SETTLE_DEADLINE_MS = 15_000;

/**
 * Returns the memory held once it is stable, or after 15 s.
 * @param base The report from before loading, which accounts for other entries; undefined if there are none.
 */
export async function settledMemory(
  target: RunTarget,
  { entries, valueBytes }: { readonly entries: number; readonly valueBytes: number },
  base: ClusterReport | undefined,
  signal: AbortSignal,
): Promise<MemoryStats> {
  const deadlineMs = performance.now() + SETTLE_DEADLINE_MS;
  let report = await target.report();
  for (let same = 0; same < SETTLED_POLLS && performance.now() < deadlineMs;) {
    await pause(POLL_MS, signal);
    const next = await target.report();
    same = next !== undefined && report !== undefined && bytesOf(next) === bytesOf(report) ? same + 1 : 0;
    report = next ?? report;
  }
  const pids = [...target.pids(report).values()];
  const payloadBytes = entries * (KEY_BYTES + valueBytes);
  return {
    entries,
    payloadBytes,
    ...boundsOf(target.description, payloadBytes, parityOnDisk(report) - parityOnDisk(base)),
    storeBytes: bytesOf(report) - bytesOf(base),
    storeBytesFor: bytesForOf(report, base),
    residentBytes: pids.length === 0 ? null : residentBytesOf(pids),
  };
}

function boundsOf(
  { mode, nodes, k, m, tolerates }: TargetDescription,
  payloadBytes: number,
  parityDiskBytes: number,
): Pick<MemoryStats, 'floorBytes' | 'replicationBytes'> {
  const copies = mode === 'ecc' && k !== undefined && m !== undefined ? (k + m) / k : nodes;
  const floorBytes = Math.max(payloadBytes, copies * payloadBytes - Math.max(0, parityDiskBytes));
  return { floorBytes, replicationBytes: (tolerates + 1) * payloadBytes };
}

function bytesOf(report: ClusterReport | undefined): number {
  return (report?.nodes ?? []).reduce((sum, { bytes }) => sum + bytes, 0);
}

function parityOnDisk(report: ClusterReport | undefined): number {
  return (report?.nodes ?? []).reduce((sum, node) => sum + parityDiskBytesOf(node), 0);
}

function bytesForOf(report: ClusterReport | undefined, base: ClusterReport | undefined): Record<string, number> {
  const sums: Record<string, number> = {};
  const add = (nodes: ClusterReport['nodes'], sign: 1 | -1): void => {
    for (const { bytesFor } of nodes)
      for (const [what, bytes] of Object.entries(bytesFor)) sums[what] = (sums[what] ?? 0) + sign * bytes;
  };
  add(report?.nodes ?? [], 1);
  add(base?.nodes ?? [], -1);
  return sums;
}
