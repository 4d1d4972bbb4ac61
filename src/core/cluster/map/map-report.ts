/**
 * This module renders the cluster map for operators and clients, with the role and state of each position spelled out.
 * It is pure.
 */
import { finishedSlots, owningGroups } from '../reshape/reshape.js';
import { type ClusterMap, type Group, inSyncMember, kOf, primaryOf, type Shape } from './cluster-map.js';

export interface MapReport {
  /** The numbers of data and parity positions in a group; 0 until the groups have been created. During a reshape they are those of the new shape, and a group may have others. */
  readonly k: number;
  readonly m: number;
  /** The Raft index up to which the map has been applied. */
  readonly mapIndex: number;
  /** In the order of their slots. An ID is not an index once the cluster has been reshaped. */
  readonly groups: readonly GroupReport[];
  /** The reshape in progress, if any. */
  readonly reshape?: ReshapeReport | undefined;
  /** The planned restarts in progress, with their grace periods (I144). */
  readonly restarts?: readonly { readonly nodeId: string; readonly graceMs: number }[];
}

export interface ShapeReport {
  readonly k: number;
  readonly m: number;
  readonly groups: number;
}

export interface ReshapeReport {
  readonly from: ShapeReport;
  readonly to: ShapeReport;
  /** Whether `to` is the shape that the cluster had before. */
  readonly isCancelled: boolean;
  /** The hash slots that are in groups of the new shape. */
  readonly finishedSlots: number;
  /** The number of migrations that were aborted since the last one succeeded. */
  readonly aborts: number;
}

export interface GroupReport {
  readonly id: number;
  readonly epoch: number;
  readonly lossGeneration: number;
  /** The unacknowledged loss, one of LOSS_NOTICES. */
  readonly loss: string;
  /** The k data positions, followed by the m parity positions. */
  readonly positions: readonly PositionReport[];
}

export interface PositionReport {
  readonly position: number;
  /** Either "data" or "parity". */
  readonly role: string;
  readonly holder: string;
  /** One of "in-sync", "joining" and "out". */
  readonly state: string;
  /** The incarnation that is in sync or joining; 0 if the holder is out. */
  readonly incarnation: number;
  /** The node id of the partition's primary. It is empty at parity positions and while there is no primary. */
  readonly primary: string;
}

/** The target of a migration is omitted, because no data depends on it yet. */
export function reportMap(map: ClusterMap, mapIndex: number): MapReport {
  const { k, m } = map;
  const groups = owningGroups(map).map((group) => reportGroup(group, kOf(group)));
  const restarts = map.restarts?.map(({ member: { nodeId }, graceMs }) => ({ nodeId, graceMs }));
  const report = { k, m, mapIndex, groups, ...(restarts && { restarts }) };
  if (map.reshape === undefined) return report;
  const { from, to, isCancelled, aborts } = map.reshape;
  const shapes = { from: reportShape(from), to: reportShape(to) };
  return { ...report, reshape: { ...shapes, isCancelled, finishedSlots: finishedSlots(map), aborts } };
}

export function reportShape({ k, m, holders }: Shape): ShapeReport {
  return { k, m, groups: holders.length };
}

export function groupWithId(map: MapReport | undefined, id: number): GroupReport | undefined {
  return map?.groups.find((group) => group.id === id);
}

export function countPartitions(groups: readonly GroupReport[]): number {
  return groups.reduce((sum, group) => sum + dataPositionsOf(group), 0);
}

/** Returns the k of the group's own code. */
export function dataPositionsOf({ positions }: GroupReport): number {
  return positions.filter(({ role }) => role === 'data').length;
}

function reportGroup(group: Group, k: number): GroupReport {
  const { id, epoch, lossGeneration, loss, holders } = group;
  const positions = holders.map((_, position) => reportPosition(group, k, position));
  return { id, epoch, lossGeneration, loss, positions };
}

function reportPosition(group: Group, k: number, position: number): PositionReport {
  const holder = group.holders[position] ?? '';
  const member = inSyncMember(group, holder);
  const learner = group.joining.find(({ nodeId }) => nodeId === holder);
  const state = member !== undefined ? 'in-sync' : learner !== undefined ? 'joining' : 'out';
  const isData = position < k;
  return {
    position,
    role: isData ? 'data' : 'parity',
    holder,
    state,
    incarnation: (member ?? learner)?.incarnation ?? 0,
    primary: (isData ? primaryOf(group, position)?.nodeId : undefined) ?? '',
  };
}
