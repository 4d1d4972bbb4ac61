/** Derives from the cluster report a node's shard positions in ecc mode, and which nodes would take them over. Pure. */
import type { BalancedNode } from '../../../core/cluster/placement/balance.js';
import { relativeSizes } from '../../../core/cluster/placement/layout.js';
import {
  assignPositions,
  type GroupPositions,
  positionsThatFit,
} from '../../../core/cluster/placement/position-assignment.js';
import { shardPositionsHeld } from '../../../core/cluster/placement/shard-counts.js';
import type { ClusterReport, NodeReport } from '../cluster-report.js';
import { layoutOf, usableBytesOf } from './layout.js';

export interface NodeAssignment {
  /**
   * The number of partitions for which the node is primary, and of groups in which it is in sync. Both are 0 while it
   * is down, and in raft mode.
   */
  readonly primaryCount: number;
  readonly held: number;
}

export function assignmentOf({ map, nodes }: ClusterReport, nodeId: string): NodeAssignment {
  const isUp = nodes.some((node) => node.nodeId === nodeId && node.up);
  if (map === undefined || !isUp) return { primaryCount: 0, held: 0 };
  const positions = map.groups.flatMap((group) => group.positions);
  return {
    primaryCount: positions.filter(({ primary }) => primary === nodeId).length,
    held: positions.filter(({ holder, state }) => holder === nodeId && state === 'in-sync').length,
  };
}

/** Returns the number of shard positions that these nodes hold. */
export function positionsLeft(report: ClusterReport, ...nodeIds: readonly string[]): number {
  return positionsOfGroups(report).flatMap(({ holders }) => holders.filter((holder) => nodeIds.includes(holder)))
    .length;
}

/** Returns the nodes that now hold the shard positions that this node held before. */
export function recipientsOf(before: ClusterReport, after: ClusterReport, nodeId: string): readonly string[] {
  const now = holdersById(positionsOfGroups(after));
  return positionsOfGroups(before).flatMap(({ id, holders }) => {
    const recipient = now.get(id)?.[holders.indexOf(nodeId)];
    return recipient === undefined || recipient === nodeId ? [] : recipient;
  });
}

export interface Successors {
  /** The nodes that would get its shard positions, each once, in group order. */
  readonly nodes: readonly string[];
  /**
   * The number of shard positions that would wait, because there are nodes outside their groups but none has enough
   * free memory.
   */
  readonly withoutCapacity: number;
}

/**
 * Returns the nodes that would get these nodes' shard positions if they were replaced now, as
 * cluster/placement/replacement-plan.ts chooses them.
 */
export function successorsOf(report: ClusterReport, ...nodeIds: readonly string[]): Successors {
  const groups = positionsOfGroups(report);
  const others = report.nodes.filter((node) => node.up && !nodeIds.includes(node.nodeId));
  const nodes = report.map === undefined ? new Map<string, BalancedNode>() : layoutOf(report, report.map).nodes;
  const recipients = new Map(nodeIds.map((holder) => [holder, eligibleRecipients(others, report, holder)]));
  const assigned = assignPositions(
    groups,
    (_, holder) => nodeIds.includes(holder),
    (holder) => recipients.get(holder) ?? new Map(),
    (other) => nodes.get(other)?.zone ?? '',
    (other) => nodes.get(other)?.machine ?? other,
    report.map && relativeSizes(nodes, report.map, usableBytesOf(report)),
  );
  const holders = holdersById(groups);
  const hasOutsideNode = ({ group }: { readonly group: number }): boolean =>
    others.some((other) => holders.get(group)?.includes(other.nodeId) === false);
  const waiting = assigned.filter(({ by }) => by === undefined).filter(hasOutsideNode);
  return { nodes: [...new Set(assigned.flatMap(({ by }) => by ?? []))], withoutCapacity: waiting.length };
}

/** Works like `successorsOf`, once an operator has removed the node. */
export function successorsAfterRemoval(report: ClusterReport, nodeId: string): Successors {
  return successorsOf({ ...report, nodes: report.nodes.filter((node) => node.nodeId !== nodeId) }, nodeId);
}

function positionsOfGroups({ map }: ClusterReport): readonly GroupPositions<string>[] {
  return (map?.groups ?? []).map(({ id, positions }) => ({ id, holders: positions.map(({ holder }) => holder) }));
}

function holdersById(groups: readonly GroupPositions<string>[]): ReadonlyMap<number, readonly string[]> {
  return new Map(groups.map(({ id, holders }) => [id, holders]));
}

/** Returns the candidate nodes with the number of shard positions that each can hold. */
function eligibleRecipients(
  nodes: readonly NodeReport[],
  report: ClusterReport,
  replaced: string,
): ReadonlyMap<string, number> {
  const capacities = capacitiesOf(report, !report.nodes.some(({ nodeId }) => nodeId === replaced));
  return new Map(nodes.map(({ nodeId }) => [nodeId, capacities.get(nodeId) ?? 0]));
}

/** Returns how many shard positions each running node can hold. Nodes evict only for a holder that was removed (I130). */
function capacitiesOf(report: ClusterReport, mayEvict: boolean): ReadonlyMap<string, number> {
  if (report.map === undefined) return new Map();
  const { k, m, nodes, groups, dataBytes } = layoutOf(report, report.map);
  const filled = shardPositionsHeld(groups.map(({ members = [] }) => ({ holders: members })));
  const replacing = { k, m, usableBytes: usableBytesOf(report), positionBytes: dataBytes / (k * groups.length) };
  return new Map(
    [...nodes].map(([nodeId, node]) => [
      nodeId,
      mayEvict ? node.maxPositions : positionsThatFit(node, { ...replacing, filled: filled.get(nodeId) ?? 0 }),
    ]),
  );
}
