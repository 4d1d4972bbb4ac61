/** Derives from the cluster report a node's shard positions in ecc mode, and which nodes would take them over. Pure. */
import { takersOf } from '../../../core/cluster/placement/forecast.js';
import { assignByMemory, type GroupPositions } from '../../../core/cluster/placement/position-assignment.js';
import type { ClusterReport } from '../cluster-report.js';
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
  if (report.map === undefined) return { nodes: [], withoutCapacity: 0 };
  const layout = layoutOf(report, report.map);
  const groups = positionsOfGroups(report).map((group, i) => {
    const { k = layout.k, members = [] } = layout.groups[i] ?? {};
    return { ...group, k, members };
  });
  const others = report.nodes.filter((node) => node.up && !nodeIds.includes(node.nodeId));
  const nodes = new Map(
    [...layout.nodes].map(([nodeId, node]) => [nodeId, nodeIds.includes(nodeId) ? { ...node, maxPositions: 0 } : node]),
  );
  const assigned = assignByMemory(groups, (_, holder: string) => nodeIds.includes(holder), {
    ...takersOf({ ...layout, nodes }, usableBytesOf(report)),
    // Nodes evict only for a holder that was removed (I130).
    mayEvict: (holder) => !report.nodes.some(({ nodeId }) => nodeId === holder),
  });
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
