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
import { replacementByLayout } from '../compat/seat-replacement.js';
import type { ClusterMap, Group } from '../map/cluster-map.js';
import type { MapCommand } from '../map/map-commands.js';
import { isRemoved, type Observations } from '../map/observations.js';
import { machinesOf } from '../membership/machines.js';
import { relativeSizes } from './layout.js';
import { observedNodes } from './observed-nodes.js';
import { assignPositions, positionsThatFit } from './position-assignment.js';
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

function byCapacity(map: ClusterMap, group: Group, observed: Observations): Replacement | undefined {
  const { usableBytes } = observed;
  const nodes = observedNodes(observed);
  const bytesOf = positionBytes(map.groups, observed);
  const free = map.groups.flatMap((other) =>
    other.holders.flatMap((holder, position) =>
      isFree(other, holder, observed) ? { holder, bytes: bytesOf(other.id, position) } : [],
    ),
  );
  const mayEvict = free.some(({ holder }) => isRemoved(observed, holder));
  const filled = shardPositionsHeld(map.groups.map(({ inSync }) => ({ holders: inSync.map(({ nodeId }) => nodeId) })));
  const largest = { k: map.k, m: map.m, usableBytes, positionBytes: Math.max(...free.map(({ bytes }) => bytes)) };
  const recipients = new Map(
    [...nodes].map(([nodeId, node]) => [
      nodeId,
      mayEvict ? node.maxPositions : positionsThatFit(node, { ...largest, filled: filled.get(nodeId) ?? 0 }),
    ]),
  );
  const assignments = assignPositions(
    map.groups,
    (other, holder) => isFree(other, holder, observed),
    recipients,
    zonesOf(observed),
    machinesOf(observed.workers),
    relativeSizes(nodes, map, usableBytes),
  );
  const found = assignments.find(({ group: id }) => id === group.id);
  return found?.by === undefined ? undefined : { holder: found.holder, by: found.by };
}
