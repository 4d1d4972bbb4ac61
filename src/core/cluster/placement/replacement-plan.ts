/**
 * This module reassigns the shard positions of a node that was permanently removed (`cluster remove`) or has been
 * silent for `--replace-after` (I15), as soon as it is out of the group. The other nodes each take as many as they have
 * capacity for (position-assignment.ts), and join like a node that returns empty. They evict for that only if an
 * operator has removed the node (I130).
 *
 * A holder that returns earlier keeps its positions, because moving its share for a restart would cost more than it is
 * worth. A holder that returns later holds nothing, and gets its share like an added node (move-plan.ts). The module is
 * pure.
 */
import { featuresOf } from '../../../base/features.js';
import type { NodeId } from '../../../base/ids.js';
import { replacementByLayout } from '../legacy/seat-replacement.js';
import type { ClusterMap, Group } from '../map/cluster-map.js';
import type { MapCommand } from '../map/map-commands.js';
import { isRemoved, type Observations } from '../map/observations.js';
import { machinesOf } from '../membership/machines.js';
import { relativeSizes } from './layout.js';
import { observedNodes } from './observed-nodes.js';
import { assignPositions, type PositionAssignment, positionsThatFit } from './position-assignment.js';
import { positionBytes } from './position-weights.js';
import { isFree, shardPositionsHeld } from './shard-counts.js';
import { zonesOf } from './zones.js';

/**
 * Plans a replacement, or returns undefined unless a position of the group is permanently free and a node can take it.
 */
export function planReplacement(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const free = group.holders.filter((holder) => isFree(group, holder, observed));
  if (free.length === 0) return undefined;
  const found = featuresOf(observed.clusterVersion).placementByCapacity ? byCapacity : replacementByLayout;
  const change = found(map, group, observed, free);
  return change && { type: 'replace-holder', group: group.id, epoch: group.epoch, ...change };
}

interface Replacement {
  readonly holder: NodeId;
  readonly by: NodeId;
}

/** All groups are planned from one observation, and again at every tick for as long as no node has room. */
const ASSIGNED = new WeakMap<
  Observations,
  { readonly map: ClusterMap; readonly assignments: readonly PositionAssignment<NodeId>[] }
>();

function byCapacity(map: ClusterMap, group: Group, observed: Observations): Replacement | undefined {
  const known = ASSIGNED.get(observed);
  const assignments =
    known?.map === map
      ? known.assignments
      : assignReplacements(map, observed, (other, holder) => isFree(other, holder, observed));
  ASSIGNED.set(observed, { map, assignments });
  const found = assignments.find(({ group: id }) => id === group.id);
  return found?.by === undefined ? undefined : { holder: found.holder, by: found.by };
}

/** Returns who would take the next vacant position of each group. */
export function assignReplacements(
  map: ClusterMap,
  observed: Observations,
  isVacant: (group: Group, holder: NodeId) => boolean,
): readonly PositionAssignment<NodeId>[] {
  const { usableBytes } = observed;
  const nodes = observedNodes(observed);
  const bytesOf = positionBytes(map.groups, observed);
  const sizes = map.groups.flatMap((group) =>
    group.holders.flatMap((holder, position) => (isVacant(group, holder) ? bytesOf(group.id, position) : [])),
  );
  const filled = shardPositionsHeld(map.groups.map(({ inSync }) => ({ holders: inSync.map(({ nodeId }) => nodeId) })));
  const largest = { k: map.k, m: map.m, usableBytes, positionBytes: Math.max(0, ...sizes) };
  const capacities = (mayEvict: boolean): ReadonlyMap<NodeId, number> =>
    new Map(
      [...nodes].map(([nodeId, node]) => [
        nodeId,
        mayEvict ? node.maxPositions : positionsThatFit(node, { ...largest, filled: filled.get(nodeId) ?? 0 }),
      ]),
    );
  const [byEvicting, byRoom] = [capacities(true), capacities(false)];
  return assignPositions(
    map.groups,
    isVacant,
    (holder) => (isRemoved(observed, holder) ? byEvicting : byRoom),
    zonesOf(observed),
    machinesOf(observed.workers),
    relativeSizes(nodes, map, usableBytes),
  );
}
