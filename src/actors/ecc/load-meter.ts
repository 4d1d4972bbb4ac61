/**
 * Measures the cost of each shard position on this node for the placement planner (cluster/placement/move-plan.ts): its
 * memory, and its share of the node's CPU time, apportioned by the requests served.
 */
import type { PositionLoad } from '../../cluster/leases/heartbeat.js';

const SAMPLE_MS = 1_000;
/** The averaging window. Load that lasts less than this should not cause shard moves. */
const AVERAGE_MS = 600_000;

/** The measurements of a group in which this node has a shard position. */
export interface MeteredPosition {
  readonly group: number;
  readonly bytes: number;
  /** The requests served there so far. The count restarts each time this node becomes primary. */
  readonly requests: number;
}

interface Known {
  readonly sinceMs: number;
  readonly requests: number;
  readonly processor: number;
}

export class LoadMeter {
  private readonly processorMs: () => number;
  private known: ReadonlyMap<number, Known> = new Map();
  private sampledAtMs = -Infinity;
  private processorBefore = 0;
  private latest: readonly PositionLoad[] = [];

  /** @param processorMs Returns the CPU time that this process has used so far. */
  constructor(processorMs: () => number) {
    this.processorMs = processorMs;
  }

  get loads(): readonly PositionLoad[] {
    return this.latest;
  }

  /** Samples the shard positions periodically. Call it often. */
  look(nowMs: number, places: () => readonly MeteredPosition[]): void {
    const passedMs = nowMs - this.sampledAtMs;
    if (passedMs < SAMPLE_MS) return;
    const processorMs = this.processorMs();
    const answered = places().map((place) => ({
      ...place,
      answered: answeredSince(this.known.get(place.group), place),
    }));
    const total = answered.reduce((sum, place) => sum + place.answered, 0);
    const millionths = ((processorMs - this.processorBefore) * 1e6) / passedMs;
    const next = new Map<number, Known>();
    for (const { group, requests, answered: ofPlace } of answered) {
      const { sinceMs, processor } = this.known.get(group) ?? { sinceMs: nowMs, processor: 0 };
      const share = total === 0 ? 0 : (millionths * ofPlace) / total;
      // While the position is new here, this is the average since its arrival.
      const part = sinceMs === nowMs ? 0 : passedMs / Math.min(AVERAGE_MS, nowMs - sinceMs);
      next.set(group, { sinceMs, requests, processor: processor + (share - processor) * Math.min(1, part) });
    }
    this.known = next;
    this.sampledAtMs = nowMs;
    this.processorBefore = processorMs;
    this.latest = answered.map(({ group, bytes }) => ({
      group,
      bytes,
      processor: Math.round(next.get(group)?.processor ?? 0),
    }));
  }
}

function answeredSince(known: Known | undefined, { requests }: MeteredPosition): number {
  if (known === undefined) return 0;
  return requests >= known.requests ? requests - known.requests : requests;
}
