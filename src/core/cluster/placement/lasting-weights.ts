/**
 * This module keeps the weights that the memory of shard positions has had for long, so that a queue which fills and
 * drains moves nothing (docs/internals/placement.md). It is pure.
 *
 * The Raft leader keeps them by position, so they outlast moves and restarts of the holders. A new leader begins with
 * equal weights, which undo no earlier move, because a move must also suit the present sizes (move-plan.ts).
 */
import type { NodeId } from '../../../base/ids.js';
import type { ClusterMap } from '../map/cluster-map.js';
import type { Observations } from '../map/observations.js';
import type { OfPosition } from './balance.js';
import { memoryWeights } from './position-weights.js';

/** How long a position must stay heavier or lighter before its weight follows. */
export const LASTING_MS = 30 * 60_000;
const SAMPLES_PER_PERIOD = 1_800;
/** A node is running out of memory when less than this share of its space for data is left. */
const LOW_ROOM_SHARE = 0.25;

interface Lasting {
  readonly weight: number;
  /** Set while all samples have been on one side of `weight`. It has the one that came nearest. */
  readonly change?: { readonly sinceMs: number; readonly weight: number };
}

const AVERAGE: Lasting = { weight: 1 };

export class LastingWeights {
  private readonly lastingMs: number;
  private byGroup: ReadonlyMap<number, readonly Lasting[]> = new Map();
  private sampledAtMs = -Infinity;

  constructor(lastingMs = LASTING_MS) {
    this.lastingMs = lastingMs;
  }

  readonly weightOf: OfPosition = (group, position) => this.byGroup.get(group)?.[position]?.weight ?? 1;

  /** Samples the sizes periodically. Call it before planning. */
  observe({ groups }: ClusterMap, observed: Pick<Observations, 'nodes' | 'nowMs'>): void {
    const { nowMs } = observed;
    if (nowMs - this.sampledAtMs < this.lastingMs / SAMPLES_PER_PERIOD) return;
    this.sampledAtMs = nowMs;
    const presentOf = memoryWeights(groups, observed);
    const short = nodesShortOfMemory(observed);
    this.byGroup = new Map(
      groups.map(({ id, holders, inSync }) => [
        id,
        holders.map((holder, position): Lasting => {
          const known = this.byGroup.get(id)?.[position] ?? AVERAGE;
          // A holder that is resyncing reports only a part of the position.
          if (!inSync.some(({ nodeId }) => nodeId === holder)) return { weight: known.weight };
          const weight = presentOf(id, position);
          // Only growth counts at once. Otherwise the positions would return whenever the queue has drained.
          return short.has(holder) && weight > known.weight ? { weight } : this.next(known, weight, nowMs);
        }),
      ]),
    );
  }

  private next({ weight, change }: Lasting, present: number, nowMs: number): Lasting {
    if (present === weight) return { weight };
    if (change === undefined || change.weight > weight !== present > weight)
      return { weight, change: { sinceMs: nowMs, weight: present } };
    const nearest = (present > weight ? Math.min : Math.max)(change.weight, present);
    if (nowMs - change.sinceMs >= this.lastingMs) return { weight: nearest };
    return { weight, change: { sinceMs: change.sinceMs, weight: nearest } };
  }
}

function nodesShortOfMemory({ nodes }: Pick<Observations, 'nodes'>): ReadonlySet<NodeId> {
  const short = new Set<NodeId>();
  for (const [nodeId, { heartbeat }] of nodes) {
    const heldBytes = heartbeat.loads.reduce(
      (sum, { bytes, diskBytes = 0, indexBytes = 0 }) => sum + bytes - diskBytes + indexBytes,
      0,
    );
    const { roomBytes = Infinity } = heartbeat;
    if (roomBytes < LOW_ROOM_SHARE * (roomBytes + heldBytes)) short.add(nodeId);
  }
  return short;
}
