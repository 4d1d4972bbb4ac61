/** This module counts the shard positions that nodes hold in groups. It is pure. */
import type { NodeId } from '../../../base/ids.js';
import { type ClusterMap, type Group, kOf, shardPositionOf } from '../map/cluster-map.js';
import { isAlive, isPresumedDead, type Observations } from '../map/observations.js';
import { isLeaving } from './planned-hand-over.js';

/** The number of shard positions of one node, by kind. */
export interface ShardCounts {
  readonly data: number;
  readonly parity: number;
  /** The partitions held in any role. It is set during a reshape, when it does not follow from one code. */
  readonly partitions?: number;
}

/** Counts a node's shard positions, including those that it is taking as a newcomer. */
export function shardCountsOf({ groups, reshape }: ClusterMap, nodeId: NodeId): ShardCounts {
  const held = groups.filter((group) => shardPositionOf(group, nodeId) >= 0);
  const ofParity = held.filter((group) => shardPositionOf(group, nodeId) >= kOf(group));
  const counts = { data: held.length - ofParity.length, parity: ofParity.length };
  if (reshape === undefined) return counts;
  return { ...counts, partitions: ofParity.reduce((sum, group) => sum + kOf(group), counts.data) };
}

/** Counts the shard positions held by each node. Nodes with none are omitted. */
export function shardPositionsHeld<Id extends string>(
  groups: readonly { readonly holders: readonly Id[] }[],
): Map<Id, number> {
  const held = new Map<Id, number>();
  for (const { holders } of groups) for (const nodeId of holders) held.set(nodeId, (held.get(nodeId) ?? 0) + 1);
  return held;
}

/** Returns, for each node, the groups in which it holds or is taking a shard position. */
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
 * The following pure functions decide which positions of a group must be reassigned, and which nodes may take them.
 *
 * Returns whether the holder is out of the group and either no longer belongs to the cluster or has been given up
 * (I15).
 */
export function isFree({ inSync, joining }: Group, holder: NodeId, observed: Observations): boolean {
  const { members } = observed;
  // A leader is always a member, so an empty list is one that is not known yet.
  if (members.length === 0 || (members.includes(holder) && !isPresumedDead(observed, holder))) return false;
  return ![...inSync, ...joining].some(({ nodeId }) => nodeId === holder);
}

/** Returns whether the node is up and is not leaving. */
export function mayTakeShards(observed: Observations, nodeId: NodeId): boolean {
  const incarnation = observed.nodes.get(nodeId)?.incarnation;
  if (incarnation === undefined || !isAlive(observed, nodeId) || observed.draining.has(nodeId)) return false;
  return !isLeaving(observed, { nodeId, incarnation });
}

/**
 * Returns how many shard positions the node has capacity for, including those that it holds. It is 0 while the node
 * reports that those do not fit.
 */
export function shardCapacity({ nodes }: Observations, nodeId: NodeId): number {
  const heartbeat = nodes.get(nodeId)?.heartbeat;
  return heartbeat === undefined || heartbeat.refillPaused ? 0 : heartbeat.mostPlaces;
}
