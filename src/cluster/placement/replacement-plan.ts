/**
 * Who gets the places of a node that was taken out of the cluster for good (`cluster remove`), or is silent for `--replace-after` (I15), as
 * soon as it is out of the group: the others, each as many as it has room for (position-assignment.ts), who join there as one that comes back with
 * nothing. A holder that is back before keeps its places: to move its share for a restart would cost more than it is worth. One that comes back
 * later holds nothing, and gets its share like one that is added (move-plan.ts). Pure.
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

/** Undefined unless a place of the group is free for good and somebody is there for it. */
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
 * How free places are given away below the cluster version that counts places: whole seats to nodes that hold nothing.
 *
 * The places that default-layout.ts gives to one node are a *seat*: one in each group, and each position once. Nodes of release 0.1.0 reckon
 * the reserve of their memory for one, so who takes places takes those of one seat and no others. Pure.
 *
 * Who gets that place, which is free; undefined while nobody is there for it.
 */
function successorOfSeat(map: ClusterMap, group: Group, position: number, observed: Observations): NodeId | undefined {
  return successorOf(map, group, position, observed) ?? newcomerFor(map, group, observed);
}

/** Who has begun to take the seat of that place. */
function successorOf(map: ClusterMap, group: Group, position: number, observed: Observations): NodeId | undefined {
  const seat = seatOf(map, group, position);
  return sortedNodeIds(observed.members).find((nodeId) => {
    const seats = seatsHeld(map, nodeId);
    const holdsOnlyThat = seats.length > 0 && seats.every((held) => held === seat);
    return holdsOnlyThat && mayTakeShards(observed, nodeId) && !group.holders.includes(nodeId);
  });
}

/**
 * A spare that holds nothing yet. Changes of several groups are planned from one map: where several nodes are gone it would begin with
 * the seat of one here and of another there. So it begins in the first group that has a place for it, and has the rest when that is applied.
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

/** Which node of the default layout had the place. */
function seatOf({ groups }: ClusterMap, { id }: Group, position: number): number {
  return (id + position) % groups.length;
}
