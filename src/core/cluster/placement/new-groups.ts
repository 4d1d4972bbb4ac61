/** This module places the groups of a new cluster, or of a new shape. It is pure. */
import type { NodeId } from '../../../base/ids.js';
import type { Code } from '../code-layout.js';
import { defaultGroups } from '../default-layout.js';
import type { Observations } from '../map/observations.js';
import { applyMoves } from './move-plan.js';
import { inZoneOrder } from './zones.js';

/**
 * A node must have capacity for this many times its initial number of shard positions. Less than a twentieth of its
 * memory limit is then reserved for them.
 */
const RESERVES_PER_POSITION = 16;

/**
 * Returns the number of groups per node. Each shard position reserves memory, so under small limits fewer positions
 * leave more for values.
 */
export function groupsPerNode(observed: Observations, nodeIds: readonly NodeId[], { k, m }: Code): number {
  const capacity = Math.min(...nodeIds.map((nodeId) => observed.nodes.get(nodeId)?.heartbeat.mostPlaces ?? 0));
  return Math.max(1, Math.min(observed.groupsPerNode, Math.floor(capacity / (RESERVES_PER_POSITION * (k + m)))));
}

/** Returns the holders of each group, by position. */
export function placeGroups(
  observed: Observations,
  nodeIds: readonly NodeId[],
  { k, m }: Code,
  perNode: number,
): readonly (readonly NodeId[])[] {
  return applyMoves(defaultGroups(inZoneOrder(nodeIds, observed), k, m, perNode), k, observed);
}
