/**
 * Computes each node's recovery progress, in both modes, from the reports of all nodes and, in ecc mode, from the map.
 * The result is for operators and scripts, never for protocol decisions. It is pure.
 */
import { hasVote, hasRejoined, isPrimaryOfOwn, removedHolders, type ReportedNode } from '../cluster/redundancy.js';
import type { MapReport, PositionReport } from '../cluster/map/map-report.js';
import {
  remainingMsOf,
  recoveryProgress,
  transfersInProgress,
  type SenderReport,
  type NodeRecovery,
  type Transfer,
} from './recovery-progress.js';

/**
 * A node's recovery stage:
 * - `back`: it has all its data.
 * - `down`: it does not reply.
 * - `removed`: it was removed permanently, and no node has taken its shard positions.
 * - `starting`: it replies but does not serve yet.
 * - `short-of-nodes`: it lacks no data, but too few other nodes are up.
 * - `waiting` (ecc mode): no node is sending to it yet.
 * - `refilling` (ecc mode): it is resyncing.
 * - `handing-back` (ecc mode): it has all its data, but other nodes are still primary for its partitions.
 * - `learning` (raft mode): it is not a voter yet.
 * - `catching-up` (raft mode): it is a voter but lacks entries.
 */
export type RecoveryStage =
  | 'back'
  | 'down'
  | 'removed'
  | 'starting'
  | 'short-of-nodes'
  | 'waiting'
  | 'refilling'
  | 'handing-back'
  | 'learning'
  | 'catching-up';

export interface RecoveringNode {
  readonly nodeId: string;
  readonly stage: RecoveryStage;
  /** The reason why a running node does not serve, or empty. */
  readonly reason: string;
  /**
   * The progress from 0 to 1, with partial credit for transfers in progress. It is 1 when the node has all its data.
   */
  readonly fraction: number;
  /**
   * In ecc mode, the groups in which it is in sync, out of those in which it has a shard position. In raft mode, the
   * entries that it has, out of those that it needs.
   */
  readonly done: number;
  readonly total: number;
  /** The progress of the segments or snapshot being sent to it, or undefined while nothing is being sent. */
  readonly bytes: Omit<NodeRecovery, 'nodeId'> | undefined;
}

/** The part of a node's report that this module reads. */
interface RecoveryReport extends ReportedNode, SenderReport {
  readonly ecc: (ReportedNode['ecc'] & SenderReport['ecc']) | undefined;
  /** The number of nodes that this node is connected to, including itself, and the number required. */
  readonly reachable: number;
  readonly needed: number;
  /** In raft mode, the snapshots that the node is sending. */
  readonly snapshots: readonly {
    readonly nodeId: string;
    readonly totalBytes: number;
    readonly doneBytes: number;
    readonly bytesPerSecond: number;
  }[];
}

export interface RecoveringCluster {
  readonly nodes: readonly RecoveryReport[];
  /** Undefined in raft mode. */
  readonly map: MapReport | undefined;
}

/**
 * In raft mode, the entry that a node had applied when it was first seen lagging, and the entry that it must reach;
 * from < to.
 */
export interface CatchUpTarget {
  readonly from: number;
  readonly to: number;
}

/**
 * Returns the state of all nodes, sorted by name.
 * @param targets In raft mode, the goals by node id. A node without one has no particular entry to reach.
 */
export function recoveryState(
  cluster: RecoveringCluster,
  targets: ReadonlyMap<string, CatchUpTarget>,
): readonly RecoveringNode[] {
  const { nodes, map } = cluster;
  const removed = removedHolders(cluster).map((nodeId) => nodeAt(nodeId, 'removed', positionsOf(map, nodeId).length));
  const known = nodes.map((node) =>
    map === undefined
      ? inRaftMode(node, targets.get(node.nodeId), snapshotTo(nodes, node.nodeId))
      : inEccMode(node, cluster, map),
  );
  return [...known, ...removed].sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
}

function inRaftMode(
  node: RecoveryReport,
  target: CatchUpTarget | undefined,
  bytes: RecoveringNode['bytes'],
): RecoveringNode {
  const { nodeId, up, notServing, applied } = node;
  const to = target?.to ?? applied;
  const from = Math.min(target?.from ?? applied, to);
  const done = Math.min(applied, to);
  // A snapshot precedes the entries after it, and takes longer.
  const byEntries = to === from ? 0 : (done - from) / (to - from);
  const fraction = bytes === undefined || bytes.totalBytes === 0 ? byEntries : bytes.doneBytes / bytes.totalBytes;
  const at = (stage: RecoveryStage): RecoveringNode => ({ ...nodeAt(nodeId, stage, to), done, fraction, bytes });
  if (!up) return nodeAt(nodeId, 'down', to);
  if (notServing !== '') return { ...at(blockedStageOf(node)), reason: notServing };
  if (!hasVote(node)) return at('learning');
  return done < to ? at('catching-up') : { ...at('back'), fraction: 1, bytes: undefined };
}

function blockedStageOf({ reachable, needed }: RecoveryReport): RecoveryStage {
  return reachable < needed ? 'short-of-nodes' : 'starting';
}

function snapshotTo(nodes: readonly RecoveryReport[], nodeId: string): RecoveringNode['bytes'] {
  const found = nodes.flatMap(({ snapshots }) => snapshots).find((snapshot) => snapshot.nodeId === nodeId);
  if (found === undefined) return undefined;
  const { totalBytes, doneBytes, bytesPerSecond } = found;
  const leftMs = remainingMsOf(totalBytes - doneBytes, bytesPerSecond);
  return { totalBytes, doneBytes, keptBytes: 0, bytesPerSecond, leftMs };
}

function inEccMode(node: RecoveryReport, cluster: RecoveringCluster, map: MapReport): RecoveringNode {
  const { nodeId, up, notServing } = node;
  const positions = positionsOf(map, nodeId);
  if (!up) return nodeAt(nodeId, 'down', positions.length);
  const bytes = bytesOf(cluster, nodeId);
  const own = positions.filter(({ incarnation }) => incarnation === node.ecc?.incarnation);
  const inSync = own.filter(({ state }) => state === 'in-sync');
  const joining = own.filter(({ state }) => state === 'joining');
  const streams = transfersInProgress(cluster.nodes).filter((stream) => stream.nodeId === nodeId);
  const sent = joining.reduce((sum, { group }) => sum + sentOf(streams, group), inSync.length);
  const at = (stage: RecoveryStage): RecoveringNode => ({
    ...nodeAt(nodeId, stage, positions.length),
    done: inSync.length,
    fraction: positions.length === 0 ? 1 : sent / positions.length,
    bytes,
  });
  if (notServing !== '') return { ...at(blockedStageOf(node)), reason: notServing };
  if (hasRejoined(cluster, node)) return at(isPrimaryOfOwn(map, nodeId) ? 'back' : 'handing-back');
  return at(joining.length > 0 ? 'refilling' : 'waiting');
}

function bytesOf(cluster: RecoveringCluster, nodeId: string): RecoveringNode['bytes'] {
  const found = recoveryProgress(cluster.nodes).find((progress) => progress.nodeId === nodeId);
  if (found === undefined) return undefined;
  const { doneBytes, totalBytes, keptBytes, bytesPerSecond, leftMs } = found;
  return { doneBytes, totalBytes, keptBytes, bytesPerSecond, leftMs };
}

/** Returns the fraction of a group's segment bytes that has been sent. */
function sentOf(streams: readonly Transfer[], group: number): number {
  const ofGroup = streams.filter((stream) => stream.group === group);
  const total = ofGroup.reduce((sum, { totalBytes }) => sum + totalBytes, 0);
  return total === 0 ? 0 : ofGroup.reduce((sum, { doneBytes }) => sum + doneBytes, 0) / total;
}

interface GroupPosition extends PositionReport {
  readonly group: number;
}

function positionsOf(map: MapReport | undefined, nodeId: string): readonly GroupPosition[] {
  return (map?.groups ?? []).flatMap(({ id: group, positions }) =>
    positions.filter(({ holder }) => holder === nodeId).map((position) => ({ ...position, group })),
  );
}

function nodeAt(nodeId: string, stage: RecoveryStage, total: number): RecoveringNode {
  return { nodeId, stage, reason: '', fraction: 0, done: 0, total, bytes: undefined };
}
