/**
 * Measures the cost of each shard position on this node for the placement planner (cluster/placement/move-plan.ts): its
 * memory, and its share of the node's CPU time, apportioned by the requests served.
 */
import type { PositionLoad } from '../../core/cluster/leases/heartbeat.js';

const SAMPLE_MS = 1_000;
/** The averaging window. Load that lasts less than this should not cause shard moves. */
const AVERAGE_MS = 600_000;

/** The measurements of a group in which this node has a shard position. */
export interface MeteredPosition {
  readonly group: number;
  readonly bytes: number;
  /** The part of `bytes` that is on disk, and does not count towards the memory limit. It may be a fraction. */
  readonly diskBytes?: number;
  readonly indexBytes?: number;
  /** The requests served there so far. The count restarts each time this node becomes primary. */
  readonly requests: number;
}

interface Known {
  readonly sinceMs: number;
  readonly requests: number;
  readonly processor: number;
}

export class LoadMeter {
  private readonly cpuTimeMs: () => number;
  private known: ReadonlyMap<number, Known> = new Map();
  private sampledAtMs = -Infinity;
  private cpuTimeBefore = 0;
  private latest: readonly PositionLoad[] = [];

  /** @param cpuTimeMs Returns the CPU time that this process has used so far. */
  constructor(cpuTimeMs: () => number) {
    this.cpuTimeMs = cpuTimeMs;
  }

  get loads(): readonly PositionLoad[] {
    return this.latest;
  }

  /** Samples the shard positions periodically. Call it often. */
  check(nowMs: number, positions: () => readonly MeteredPosition[]): void {
    const elapsedMs = nowMs - this.sampledAtMs;
    if (elapsedMs < SAMPLE_MS) return;
    const cpuTimeMs = this.cpuTimeMs();
    const answered = positions().map((position) => ({
      ...position,
      answered: answeredSince(this.known.get(position.group), position),
    }));
    const total = answered.reduce((sum, position) => sum + position.answered, 0);
    const cpuPpm = ((cpuTimeMs - this.cpuTimeBefore) * 1e6) / elapsedMs;
    const next = new Map<number, Known>();
    for (const { group, requests, answered: ofPosition } of answered) {
      const { sinceMs, processor } = this.known.get(group) ?? { sinceMs: nowMs, processor: 0 };
      const share = total === 0 ? 0 : (cpuPpm * ofPosition) / total;
      // While the position is new here, this is the average since its arrival.
      const part = sinceMs === nowMs ? 0 : elapsedMs / Math.min(AVERAGE_MS, nowMs - sinceMs);
      next.set(group, { sinceMs, requests, processor: processor + (share - processor) * Math.min(1, part) });
    }
    this.known = next;
    this.sampledAtMs = nowMs;
    this.cpuTimeBefore = cpuTimeMs;
    this.latest = answered.map(({ group, bytes, diskBytes, indexBytes }) => ({
      group,
      bytes,
      diskBytes: diskBytes && Math.floor(diskBytes),
      indexBytes,
      processor: Math.round(next.get(group)?.processor ?? 0),
    }));
  }
}

function answeredSince(known: Known | undefined, { requests }: MeteredPosition): number {
  if (known === undefined) return 0;
  return requests >= known.requests ? requests - known.requests : requests;
}
