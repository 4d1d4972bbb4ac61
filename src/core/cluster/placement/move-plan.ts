/**
 * This module plans which shard position moves next, so that every zone and node gets its share
 * (docs/internals/placement.md, I17 to I19). It is pure, and is consulted last: missing nodes recover first, and a move
 * is never urgent. It tells balance.ts what the leader has observed.
 */
import type { NodeId } from '../../../base/ids.js';
import { type ClusterMap, groupOf } from '../map/cluster-map.js';
import type { MapCommand } from '../map/map-commands.js';
import { isAlive, isInGracePeriod, type Observations, isPresumedDead, isSilent } from '../map/observations.js';
import { machinesOf } from '../membership/machines.js';
import { bestMove } from './balance.js';
import { observedNodes } from './observed-nodes.js';
import { hasParityDisks } from './position-memory.js';
import { positionBytes, positionWeights, recordBytes, reportedIndexShare } from './position-weights.js';
import { mayTakeShards, shardPositionsHeld, shardCapacity } from './shard-counts.js';
import { countInZone, zonesOf } from './zones.js';

/**
 * Plans the next move, or returns undefined if nothing should move now. Call it only while no group is about to change.
 */
export function planMove(map: ClusterMap, observed: Observations): MapCommand | undefined {
  if (isInGracePeriod(observed)) return undefined;
  const busy = busyNodes(map);
  const nodes = observedNodes(observed, (nodeId) => !busy.has(nodeId) && isReady(observed, nodeId));
  const placement = {
    k: map.k,
    m: map.m,
    groups: map.groups,
    nodes,
    usableBytes: observed.usableBytes,
    weightOf: positionWeights(map, observed, observed.lastingWeightOf),
    presentWeightOf: positionWeights(map, observed),
    bytesOf: positionBytes(map.groups, observed),
    ...(hasParityDisks(nodes) && {
      recordBytesOf: recordBytes(map.groups, observed),
      indexShare: reportedIndexShare(map, observed),
    }),
  };
  const best = bestMove(placement, ({ holders }) => holders.every((id) => isAlive(observed, id) && !busy.has(id)));
  if (best === undefined) return undefined;
  const { position, to: nodeId } = best;
  const [group, incarnation] = [groupOf(map, best.group), observed.nodes.get(nodeId)?.incarnation];
  if (group === undefined || incarnation === undefined) return undefined;
  return { type: 'begin-move', group: group.id, epoch: group.epoch, position, member: { nodeId, incarnation } };
}

/** Returns a human-readable reason for a move. */
export function moveReason(
  map: ClusterMap,
  observed: Observations,
  { group: id, position, member: { nodeId: to } }: Extract<MapCommand, { readonly type: 'begin-move' }>,
): string {
  const holders = groupOf(map, id)?.holders ?? [];
  const from = holders[position];
  if (from === undefined) return 'its holder is down';
  if (observed.draining.has(from)) return `${from} is to be removed`;
  const machineOf = machinesOf(observed.workers);
  const colocated = countInZone(holders, machineOf(from), machineOf);
  if (colocated > countInZone(holders, machineOf(to), machineOf) + 1)
    return `${colocated} holders of the group are workers of ${machineOf(from)}`;
  const zoneOf = zonesOf(observed);
  const [zone, other] = [zoneOf(from), zoneOf(to)];
  const [inSourceZone, inTargetZone] = [countInZone(holders, zone, zoneOf), countInZone(holders, other, zoneOf)];
  if (zone !== other && inSourceZone > inTargetZone + 1)
    return `${inSourceZone} holders of the group are in zone ${zone}, ${inTargetZone} in ${other}`;
  const weightOf = positionWeights(map, observed, observed.lastingWeightOf);
  const [more, less] = [from, to].map((nodeId) =>
    map.groups.reduce((sum, group) => {
      const held = group.holders.indexOf(nodeId);
      return held < 0 ? sum : sum + weightOf(group.id, held);
    }, 0),
  );
  const hasSameLimit = new Set([from, to].map((id) => observed.nodes.get(id)?.heartbeat.limitBytes)).size === 1;
  const limits = hasSameLimit ? '' : ', and their memory limits differ';
  return `${from} carries the load of ${more} average shard positions, ${to} ${less}${limits}`;
}

/** The requirements for draining a node. */
export interface DrainPlan {
  /** The number of shard positions that the node holds. */
  readonly positions: number;
  /** The number of further positions that the other nodes have capacity for, or Infinity while one is silent. */
  readonly capacity: number;
}

/**
 * Returns what draining the node requires. Returns undefined if its positions cannot move, because some group already
 * includes all other nodes. Nodes that are silent or stopping count, since they may
 * return.
 */
export function planDrain(map: ClusterMap, observed: Observations, nodeId: NodeId): DrainPlan | undefined {
  if (isSilent(observed, nodeId)) return undefined;
  const groups = map.groups.filter(({ holders }) => holders.includes(nodeId));
  const others = observed.members.filter(
    (other) => other !== nodeId && !observed.draining.has(other) && !isPresumedDead(observed, other),
  );
  // A node that is taking another position in the group cannot take this one yet, which is no reason to refuse.
  const mayMove = groups.length > 0 && groups.every(({ holders }) => others.some((other) => !holders.includes(other)));
  if (!mayMove) return undefined;
  const held = shardPositionsHeld(map.groups);
  const free = others.map((other) =>
    mayTakeShards(observed, other) ? Math.max(0, shardCapacity(observed, other) - (held.get(other) ?? 0)) : Infinity,
  );
  return { positions: groups.length, capacity: free.reduce((sum, count) => sum + count, 0) };
}

/** Returns the holders and learners of the groups in which a node is missing or learning. */
function busyNodes({ groups }: ClusterMap): ReadonlySet<NodeId> {
  return new Set(
    groups
      .filter(({ holders, inSync, joining }) => inSync.length < holders.length || joining.length > 0)
      .flatMap(({ holders, joining }) => [...holders, ...joining.map(({ nodeId }) => nodeId)]),
  );
}

/** Returns whether the node has applied the map, so that its report is current, and has not failed a move lately. */
function isReady(observed: Observations, nodeId: NodeId): boolean {
  const hasApplied = (observed.nodes.get(nodeId)?.heartbeat.mapIndex ?? 0) >= observed.mapIndex;
  return hasApplied && (observed.movesBlockedUntilMs.get(nodeId) ?? 0) <= observed.nowMs;
}
