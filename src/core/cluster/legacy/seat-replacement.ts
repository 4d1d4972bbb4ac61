/**
 * This module replaces a holder (cluster/placement/replacement-plan.ts) in a cluster without `placementByCapacity`,
 * where whole seats go to nodes that hold nothing. The module is pure.
 *
 * A *seat* is the set of shard positions that default-layout.ts gives to one node: one in each group, and each position
 * once. Nodes of release 0.1.0 size their memory reserve for one seat, so a node takes the positions of one seat and no
 * others.
 */
import type { NodeId } from '../../../base/ids.js';
import { sortedNodeIds } from '../default-layout.js';
import type { ClusterMap, Group } from '../map/cluster-map.js';
import type { Observations } from '../map/observations.js';
import { isFree, mayTakeShards } from '../placement/shard-counts.js';

/** Returns the first of the `free` holders that has a successor, with that successor. */
export function replacementByLayout(
  map: ClusterMap,
  group: Group,
  observed: Observations,
  free: readonly NodeId[],
): { readonly holder: NodeId; readonly by: NodeId } | undefined {
  for (const holder of free) {
    const by = successorByLayout(map, group, group.holders.indexOf(holder), observed);
    if (by !== undefined) return { holder, by };
  }
  return undefined;
}

/** Returns the node that gets a free position, or undefined while there is none. */
function successorByLayout(
  map: ClusterMap,
  group: Group,
  position: number,
  observed: Observations,
): NodeId | undefined {
  return successorOf(map, group, position, observed) ?? spareNodeFor(map, group, observed);
}

/** Returns the node that has started to take over the seat of that position. */
function successorOf(map: ClusterMap, group: Group, position: number, observed: Observations): NodeId | undefined {
  const layoutIndex = layoutIndexOf(map, group, position);
  return sortedNodeIds(observed.members).find((nodeId) => {
    const layoutIndexes = layoutIndexesOf(map, nodeId);
    const holdsOnlyThisIndex = layoutIndexes.length > 0 && layoutIndexes.every((held) => held === layoutIndex);
    return holdsOnlyThisIndex && mayTakeShards(observed, nodeId) && !group.holders.includes(nodeId);
  });
}

/**
 * Returns a spare node that holds nothing yet. Changes to several groups are planned from one map, so if several nodes
 * are gone, the spare could start on different seats in different groups. It therefore starts in the first group that
 * has a position for it, and gets the rest once that change is applied.
 */
function spareNodeFor(map: ClusterMap, group: Group, observed: Observations): NodeId | undefined {
  const first = map.groups.find((other) =>
    other.holders.some(
      (holder, position) =>
        isFree(other, holder, observed) && successorOf(map, other, position, observed) === undefined,
    ),
  );
  if (first !== group) return undefined;
  return sortedNodeIds(observed.members).find(
    (nodeId) => layoutIndexesOf(map, nodeId).length === 0 && mayTakeShards(observed, nodeId),
  );
}

function layoutIndexesOf(map: ClusterMap, nodeId: NodeId): readonly number[] {
  return map.groups.flatMap((group) => {
    const position = group.holders.indexOf(nodeId);
    return position < 0 ? [] : [layoutIndexOf(map, group, position)];
  });
}

/** Returns the index of the node that held the position in the default layout. */
function layoutIndexOf({ groups }: ClusterMap, { id }: Group, position: number): number {
  return (id + position) % groups.length;
}
