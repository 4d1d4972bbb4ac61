/** How many places nodes have in groups. Pure. */
import type { NodeId } from '../../base/ids.js';
import { type ClusterMap, type Group, shardPositionOf } from '../map/cluster-map.js';
import { isAlive, isGivenUp, type Observations } from '../map/observations.js';
import { isLeaving } from './planned-hand-over.js';

/** Places of one node, by their sort. */
export interface ShardCounts {
  readonly data: number;
  readonly parity: number;
}

/** Those that it takes as a newcomer included. */
export function shardCountsOf({ k, groups }: ClusterMap, nodeId: NodeId): ShardCounts {
  const positions = groups.map((group) => shardPositionOf(group, nodeId)).filter((position) => position >= 0);
  const data = positions.filter((position) => position < k).length;
  return { data, parity: positions.length - data };
}

/** By node; who has none is left out. */
export function shardPositionsHeld<Id extends string>(
  groups: readonly { readonly holders: readonly Id[] }[],
): Map<Id, number> {
  const held = new Map<Id, number>();
  for (const { holders } of groups) for (const nodeId of holders) held.set(nodeId, (held.get(nodeId) ?? 0) + 1);
  return held;
}

/** Groups in which each node has a place, or takes one. */
export function groupsByNode({ groups }: ClusterMap): ReadonlyMap<NodeId, readonly Group[]> {
  const byNode = new Map<NodeId, Group[]>();
  for (const group of groups) {
    const newcomers = group.joining.flatMap(({ nodeId, takes }) => (takes === undefined ? [] : nodeId));
    for (const nodeId of [...group.holders, ...newcomers]) {
      const known = byNode.get(nodeId);
      if (known === undefined) byNode.set(nodeId, [group]);
      else known.push(group);
    }
  }
  return byNode;
}

/**
 * Which places of a group have to be given to somebody else, and who may take any. Pure.
 *
 * Whether the holder does not belong to the cluster any more, or is given up (I15), and is out of the group.
 */
export function isFree({ inSync, joining }: Group, holder: NodeId, observed: Observations): boolean {
  const { members } = observed;
  // Nobody leads without being a member: an empty list is one that is not known yet.
  if (members.length === 0 || (members.includes(holder) && !isGivenUp(observed, holder))) return false;
  return ![...inSync, ...joining].some(({ nodeId }) => nodeId === holder);
}

/** Whether the node is up, and is to stay. */
export function mayTakeShards(observed: Observations, nodeId: NodeId): boolean {
  const incarnation = observed.nodes.get(nodeId)?.incarnation;
  if (incarnation === undefined || !isAlive(observed, nodeId) || observed.emptying.has(nodeId)) return false;
  return !isLeaving(observed, { nodeId, incarnation });
}

/** How many places it has room for, those that it holds included: none while it says that these do not fit. */
export function shardCapacity({ nodes }: Observations, nodeId: NodeId): number {
  const heartbeat = nodes.get(nodeId)?.heartbeat;
  return heartbeat === undefined || heartbeat.refillPaused ? 0 : heartbeat.mostPlaces;
}
