/**
 * This module reassigns the shard positions of a node that was permanently removed (`cluster remove`) or has been
 * silent for `--replace-after` (I15), as soon as it is out of the group. The other nodes each take as many as they have
 * capacity for (position-assignment.ts), and join like a node that returns empty.
 *
 * A holder that returns earlier keeps its positions, because moving its share for a restart would cost more than it is
 * worth. A holder that returns later holds nothing, and gets its share like an added node (move-plan.ts). The module is
 * pure.
 */
import type { NodeId } from '../../base/ids.js';
import type { ClusterMap, Group } from '../map/cluster-map.js';
import { PLACEMENT_CLUSTER_VERSION } from '../cluster-version.js';
import { sortedNodeIds } from '../default-layout.js';
import type { MapCommand } from '../map/map-commands.js';
import type { Observations } from '../map/observations.js';
import { assignPositions } from './position-assignment.js';
import { isFree, mayTakeShards, shardCapacity } from './shard-counts.js';
import { zonesOf } from './zones.js';

/**
 * Plans a replacement, or returns undefined unless a position of the group is permanently free and a node can take it.
 */
export function planReplacement(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const free = group.holders.filter((holder) => isFree(group, holder, observed));
  if (free.length === 0) return undefined;
  const found = observed.clusterVersion < PLACEMENT_CLUSTER_VERSION ? bySeats : byCapacity;
  const change = found(map, group, observed, free);
  return change && { type: 'replace-holder', group: group.id, epoch: group.epoch, ...change };
}

interface Replacement {
  readonly holder: NodeId;
  readonly by: NodeId;
}

function byCapacity(map: ClusterMap, group: Group, observed: Observations): Replacement | undefined {
  const takers = new Map(
    observed.members
      .filter((nodeId) => mayTakeShards(observed, nodeId))
      .map((nodeId) => [nodeId, shardCapacity(observed, nodeId)]),
  );
  const allotted = assignPositions(
    map.groups,
    (other, holder) => isFree(other, holder, observed),
    takers,
    zonesOf(observed),
  );
  const found = allotted.find(({ group: id }) => id === group.id);
  return found?.by === undefined ? undefined : { holder: found.holder, by: found.by };
}

function bySeats(
  map: ClusterMap,
  group: Group,
  observed: Observations,
  free: readonly NodeId[],
): Replacement | undefined {
  for (const holder of free) {
    const by = successorOfSeat(map, group, group.holders.indexOf(holder), observed);
    if (by !== undefined) return { holder, by };
  }
  return undefined;
}

/**
 * Returns the node that gets a free position, or undefined while there is none. It applies below the cluster version
 * that counts positions, where whole seats go to nodes that hold nothing.
 *
 * A *seat* is the set of shard positions that default-layout.ts gives to one node: one in each group, and each position
 * once. Nodes of release 0.1.0 size their memory reserve for one seat, so a node takes the positions of one seat and no
 * others. The function is pure.
 */
function successorOfSeat(map: ClusterMap, group: Group, position: number, observed: Observations): NodeId | undefined {
  return successorOf(map, group, position, observed) ?? newcomerFor(map, group, observed);
}

/** Returns the node that has started to take over the seat of that position. */
function successorOf(map: ClusterMap, group: Group, position: number, observed: Observations): NodeId | undefined {
  const seat = seatOf(map, group, position);
  return sortedNodeIds(observed.members).find((nodeId) => {
    const seats = seatsHeld(map, nodeId);
    const holdsOnlyThat = seats.length > 0 && seats.every((held) => held === seat);
    return holdsOnlyThat && mayTakeShards(observed, nodeId) && !group.holders.includes(nodeId);
  });
}

/**
 * Returns a spare node that holds nothing yet. Changes to several groups are planned from one map, so if several nodes
 * are gone, the spare could start on different seats in different groups. It therefore starts in the first group that
 * has a position for it, and gets the rest once that change is applied.
 */
function newcomerFor(map: ClusterMap, group: Group, observed: Observations): NodeId | undefined {
  const first = map.groups.find((other) =>
    other.holders.some(
      (holder, position) =>
        isFree(other, holder, observed) && successorOf(map, other, position, observed) === undefined,
    ),
  );
  if (first !== group) return undefined;
  return sortedNodeIds(observed.members).find(
    (nodeId) => seatsHeld(map, nodeId).length === 0 && mayTakeShards(observed, nodeId),
  );
}

function seatsHeld(map: ClusterMap, nodeId: NodeId): readonly number[] {
  return map.groups.flatMap((group) => {
    const position = group.holders.indexOf(nodeId);
    return position < 0 ? [] : [seatOf(map, group, position)];
  });
}

/** Returns the index of the node that held the position in the default layout. */
function seatOf({ groups }: ClusterMap, { id }: Group, position: number): number {
  return (id + position) % groups.length;
}
