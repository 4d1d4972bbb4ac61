/**
 * This module renders the cluster map for operators and clients, with the role and state of each position spelled out.
 * It is pure.
 */
import { owningGroups } from '../reshape/reshape.js';
import { type ClusterMap, type Group, inSyncMember, kOf, primaryOf } from './cluster-map.js';

export interface MapReport {
  /** The numbers of data and parity positions in a group; 0 until the groups have been created. */
  readonly k: number;
  readonly m: number;
  /** The Raft index up to which the map has been applied. */
  readonly mapIndex: number;
  readonly groups: readonly GroupReport[];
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
  return { k, m, mapIndex, groups };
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
