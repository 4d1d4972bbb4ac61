/**
 * This module determines from the nodes' own reports whether a cluster is fully redundant, and how far each node has
 * caught up. It covers both modes and is pure.
 */
import { MAX_VOTERS } from './membership/membership-plan.js';
import type { MapReport } from './map/map-report.js';

/** The part of a node's report that this module reads. */
export interface ReportedNode {
  readonly nodeId: string;
  readonly up: boolean;
  /** The reason why the node is not serving, or empty if it is. */
  readonly notServing: string;
  readonly role: string;
  readonly applied: number;
  /** The number of voters, as far as the node knows. */
  readonly clusterSize: number;
  /** The node's state in ecc mode. It is undefined in raft mode and for a node that is down. */
  readonly ecc: { readonly incarnation: number } | undefined;
}

export interface ReportedCluster {
  readonly nodes: readonly ReportedNode[];
  /** The cluster map, or undefined in raft mode. */
  readonly map: MapReport | undefined;
}

/**
 * Returns whether all nodes have caught up, there is a leader, and in ecc mode every data holder is the primary of its
 * own partition.
 *
 * @param index In raft mode, the index to reach, as for `hasRejoined`.
 */
export function isFullyRedundant(cluster: ReportedCluster | undefined, index = 0): boolean {
  if (cluster === undefined) return false;
  const { nodes, map } = cluster;
  if (nodes.length === 0 || !nodes.every((node) => hasRejoined(cluster, node, index))) return false;
  if (!nodes.some(({ role }) => role === 'leader')) return false;
  return (
    map === undefined || (noNodeIsMissing(cluster, map) && nodes.every(({ nodeId }) => isPrimaryOfOwn(map, nodeId)))
  );
}

/** Returns the largest index that any node knew to be committed, in raft mode. */
export function committedIn(cluster: { readonly nodes: readonly { readonly commit: number }[] } | undefined): number {
  return Math.max(0, ...(cluster?.nodes ?? []).map(({ commit }) => commit));
}

/**
 * Returns whether the node has caught up. In ecc mode it must be in sync in all its groups; in raft mode it must be a
 * voter and have applied the log up to `index`.
 *
 * @param index In raft mode, the index that the node must have applied.
 */
export function hasRejoined(cluster: ReportedCluster, node: ReportedNode, index = 0): boolean {
  const { done, total } = rejoinProgress(cluster, node, index);
  return done === total;
}

/** Returns how many of its rejoin steps the node has completed. */
export function rejoinProgress(
  { map }: ReportedCluster,
  node: ReportedNode,
  index: number,
): { readonly done: number; readonly total: number } {
  const isUp = node.up && node.notServing === '';
  if (map === undefined) {
    return { done: (isUp ? 1 : 0) + (isUp && hasVote(node) && node.applied >= index ? 1 : 0), total: 2 };
  }
  if (map.groups.length === 0) return { done: 0, total: 1 };
  const positions = map.groups.flatMap(({ positions }) => positions.filter(({ holder }) => holder === node.nodeId));
  const own = positions.filter(
    ({ state, incarnation }) => state === 'in-sync' && incarnation === node.ecc?.incarnation,
  );
  return { done: (isUp ? 1 : 0) + own.length, total: 1 + positions.length };
}

/** Returns whether the node is a voter or the number of voters is at its maximum, in raft mode. */
export function hasVote({ role, clusterSize }: ReportedNode): boolean {
  return role === 'leader' || role === 'follower' || (role === 'learner' && clusterSize >= MAX_VOTERS);
}

/** Returns whether no partition has an acting primary in place of this node, in ecc mode. */
export function isPrimaryOfOwn({ groups }: MapReport, nodeId: string): boolean {
  return groups.every(({ positions }) =>
    positions.every(({ holder, role, primary }) => holder !== nodeId || role === 'parity' || primary === nodeId),
  );
}

/**
 * Returns the holders that were permanently removed from the cluster and whose shard positions no node has taken, in
 * ecc mode.
 */
export function removedHolders({ nodes, map }: ReportedCluster): readonly string[] {
  const holders = (map?.groups ?? []).flatMap(({ positions }) => positions.map(({ holder }) => holder));
  const known = new Set(nodes.map(({ nodeId }) => nodeId));
  return [...new Set(holders.filter((holder) => !known.has(holder)))].sort();
}

function noNodeIsMissing(cluster: ReportedCluster, map: MapReport): boolean {
  return map.groups.length > 0 && removedHolders(cluster).length === 0;
}
