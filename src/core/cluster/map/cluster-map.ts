/**
 * This module defines the cluster map, which is the state of the Raft state machine in ecc mode
 * (docs/internals/replication.md). The map consists of groups of holders, each with one epoch and one in-sync set. The
 * functions below derive each partition's primary, replicas and learners from it, identically on all nodes at the same
 * map index. Only map commands change it (map-commands.ts).
 *
 * A node is in or out of a group as a whole. Positions 0..k-1 of a group are data positions, each of which is a
 * partition. Positions k..n-1 are parity positions, whose holders are members of all k partitions.
 */
import type { Incarnation, NodeId } from '../../../base/ids.js';

/** One incarnation of a node. */
export interface GroupMember {
  readonly nodeId: NodeId;
  readonly incarnation: Incarnation;
}

export interface JoiningMember extends GroupMember {
  /** The Raft index of the join command, which distinguishes one attempt from the next. */
  readonly joinIndex: number;
  /** For a newcomer to which a shard position moves (I17), the position that another node still holds. */
  readonly takes?: number;
  /** The partitions without a running member, for which this attempt uses the node's retained state (I62). */
  readonly orphans?: readonly number[];
}

export interface Group {
  /** The group's index in `ClusterMap.groups`. */
  readonly id: number;
  /**
   * The n nodes, by position. A position changes its holder through a move (move-plan.ts), or when the holder is
   * permanently gone (replacement-plan.ts).
   */
  readonly holders: readonly NodeId[];
  /**
   * The configuration number, from 1. It increases by one with every change of `inSync`, `acting` or `lossGeneration`.
   */
  readonly epoch: number;
  /**
   * The in-sync members in position order. Each is a holder, and no node is listed twice. There are at least k, except
   * after a declared loss or `salvage`, until learners have caught up.
   */
  readonly inSync: readonly GroupMember[];
  /** The learners: either out-of-sync holders in position order, or one newcomer while all holders are in sync. */
  readonly joining: readonly JoiningMember[];
  /**
   * For each data position, the in-sync parity holder that acts as primary for an out-of-sync holder, or null if the
   * holder is primary.
   */
  readonly acting: readonly (NodeId | null)[];
  /** The number of data losses so far. */
  readonly lossGeneration: number;
  /** The kind of the latest losses, until an operator acknowledges them. */
  readonly loss: LossNotice;
  /**
   * For each data position, the index after which its log begins. It is initially 0, and later the versionFloor at the
   * time the partition last restarted empty. Anything that a node holds of the partition under a different start
   * belongs to the lost data.
   */
  readonly logStarts: readonly number[];
  /**
   * An index that no log of the group reaches. It is raised ahead of any log that approaches it, is never lowered, and
   * exceeds all logStarts.
   */
  readonly versionFloor: number;
  /** The steps of 2^24 by which rollbacks have raised the group's versions (I32, I63). It is omitted if there are none. */
  readonly undone?: number;
  /**
   * The incarnations that are no longer in sync but whose disks still have every committed entry. No primary commits
   * anything new while there is one (I35). Each belongs to a different holder. The field is omitted when there are
   * none.
   */
  readonly former?: readonly GroupMember[];
  /** Set while fewer than k members are in sync although no loss has been declared for that (I61). */
  readonly isSalvaging?: true;
}

/**
 * The kinds of unacknowledged loss. The more severe one stands until it is acknowledged. Their indexes in this list are
 * stored on disk.
 *
 * - `none`: every loss is acknowledged.
 * - `began-empty`: every process that held data of the group was gone, and the group restarted empty (cold start).
 * - `declared`: an operator, or --on-loss reset, abandoned the data that too few survivors could provide.
 * - `undone`: more than m processes died at the same time, and the group rolled back to what they had flushed.
 */
export const LOSS_NOTICES = ['none', 'began-empty', 'declared', 'undone'] as const;
export type LossNotice = (typeof LOSS_NOTICES)[number];

/**
 * The amount by which versions are raised each time that entries are undone. At most half as many entries can be
 * undone, so no version is assigned twice (I32).
 */
export const UNDONE_VERSIONS = 2 ** 24;

export interface ClusterMap {
  /** The numbers of data and parity positions in a group; 0 until the groups are created. */
  readonly k: number;
  readonly m: number;
  /** The groups. The list is empty until they are created, and its length never changes afterwards. */
  readonly groups: readonly Group[];
}

export const EMPTY_MAP: ClusterMap = { k: 0, m: 0, groups: [] };

/** A partition: the slots of one data position of one group. */
export interface PartitionName {
  readonly group: number;
  /** The data position, 0..k-1. */
  readonly position: number;
}

export type PartitionRole = 'primary' | 'replica' | 'learner' | 'none';

export function sameMember(a: GroupMember, b: GroupMember): boolean {
  return a.nodeId === b.nodeId && a.incarnation === b.incarnation;
}

export function inSyncMember(group: Group, nodeId: string | undefined): GroupMember | undefined {
  return group.inSync.find((member) => member.nodeId === nodeId);
}

export function formerMember(group: Group, nodeId: NodeId): GroupMember | undefined {
  return group.former?.find((member) => member.nodeId === nodeId);
}

export function isFormer(group: Group, member: GroupMember): boolean {
  return group.former?.some((other) => sameMember(other, member)) === true;
}

/** The former members that left to shut down. The others were replaced by successors, so their nodes are in sync. */
export function departedMembers(group: Group): readonly GroupMember[] {
  return group.former?.filter(({ nodeId }) => inSyncMember(group, nodeId) === undefined) ?? [];
}

/** Returns the position that the node holds or is learning as a newcomer, or -1 if it has no part in the group. */
export function shardPositionOf({ holders, joining }: Pick<Group, 'holders' | 'joining'>, nodeId: NodeId): number {
  const held = holders.indexOf(nodeId);
  return held >= 0 ? held : (joining.find((learner) => learner.nodeId === nodeId)?.takes ?? -1);
}

/**
 * Returns the members of a partition: the position's holder if it is in sync, followed by the in-sync parity holders in
 * position order.
 */
export function membersOf(group: Group, k: number, position: number): readonly GroupMember[] {
  const holder = inSyncMember(group, group.holders[position]);
  const parity = group.inSync.filter(({ nodeId }) => group.holders.indexOf(nodeId) >= k);
  return holder === undefined ? parity : [holder, ...parity];
}

/** Returns the position's holder if it is in sync, otherwise the acting node, or undefined if neither is in sync. */
export function primaryOf(group: Group, position: number): GroupMember | undefined {
  return inSyncMember(group, group.holders[position]) ?? inSyncMember(group, group.acting[position] ?? undefined);
}

/**
 * Returns the learners of a partition. A learner at a data position learns its own partition, and one at a parity
 * position learns all.
 */
export function learnersOf(group: Group, k: number, position: number): readonly JoiningMember[] {
  return group.joining.filter(({ nodeId }) => {
    const shardPosition = shardPositionOf(group, nodeId);
    return shardPosition === position || shardPosition >= k;
  });
}

/** Returns how many members must be up: k, or all that remain after a declared loss. */
export function neededMembers(group: Group, k: number): number {
  return Math.min(k, group.inSync.length);
}

export function roleIn(group: Group, k: number, position: number, self: GroupMember): PartitionRole {
  const primary = primaryOf(group, position);
  if (primary !== undefined && sameMember(primary, self)) return 'primary';
  if (membersOf(group, k, position).some((member) => sameMember(member, self))) return 'replica';
  if (learnersOf(group, k, position).some((member) => sameMember(member, self))) return 'learner';
  return 'none';
}
