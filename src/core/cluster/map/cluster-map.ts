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
  /** It is never reused. Until the first reshape, it is the group's index in `ClusterMap.groups`. */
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
  /**
   * The steps of 2^24 by which rollbacks and reshapes have raised the group's versions (I32, I63, I72 d). It is omitted
   * if there are none.
   */
  readonly undone?: number;
  /**
   * The incarnations that are no longer in sync but whose disks still have every committed entry. No primary commits
   * anything new while there is one (I35). Each belongs to a different holder. The field is omitted when there are
   * none.
   */
  readonly former?: readonly GroupMember[];
  /** Set while fewer than k members are in sync although no loss has been declared for that (I61). */
  readonly isSalvaging?: true;
  /** The group's place among the `count` groups of its shape. All groups have it from the first reshape on. */
  readonly share?: { readonly layout: number; readonly index: number; readonly count: number };
  /** The slots below this one have moved to other groups. It is omitted if none has. */
  readonly movedBelow?: number;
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

export function moreSevere(a: LossNotice, b: LossNotice): LossNotice {
  const ascending: readonly LossNotice[] = ['none', 'undone', 'began-empty', 'declared'];
  return ascending.indexOf(a) > ascending.indexOf(b) ? a : b;
}

/** The amount by which a version floor is raised at a time: 16 million writes to one partition. */
export const FLOOR_STEP = 2 ** 24;

/**
 * The amount by which versions are raised each time that entries are undone. At most half as many entries can be
 * undone, so no version is assigned twice (I32).
 */
export const UNDONE_VERSIONS = 2 ** 24;

export interface ClusterMap {
  /**
   * The cluster's code, which is 0 until the groups are created. During a reshape it is that of the new shape, so code
   * that concerns one group uses `codeOf`.
   */
  readonly k: number;
  readonly m: number;
  /** The groups in the order of their slots, followed by the target of a migration. Empty until they are created. */
  readonly groups: readonly Group[];
  /** The reshape in progress, if any (docs/internals/reshaping.md). */
  readonly reshape?: Reshape;
  /** Set from the first reshape on. */
  readonly history?: ReshapeHistory;
  /** At most one per node (I144). It is omitted if there are none. */
  readonly restarts?: readonly PlannedRestart[] | undefined;
}

export interface PlannedRestart {
  /** The incarnation that has stopped with its values. */
  readonly member: GroupMember;
  readonly graceMs: number;
}

/** Returns how much longer than a failed node this one may be absent, because it is saving or loading its values. */
export function restartGraceMs({ restarts }: Pick<ClusterMap, 'restarts'>, nodeId: string | undefined): number {
  return restarts?.find(({ member }) => member.nodeId === nodeId)?.graceMs ?? 0;
}

export interface Shape {
  /** The number of reshapes that had begun when this shape was planned, including its own. */
  readonly layout: number;
  readonly k: number;
  readonly m: number;
  /** The holders of each group, in slot order. */
  readonly holders: readonly (readonly NodeId[])[];
}

export interface Reshape {
  readonly from: Shape;
  readonly to: Shape;
  /** Whether `to` is the shape that the cluster had before. */
  readonly isCancelled: boolean;
  /** The number of migrations that were aborted since the last switch. */
  readonly aborts: number;
  readonly migration?: Migration;
}

/** Their indexes in this list are stored on disk. */
export const MIGRATION_PHASES = ['copying', 'settling', 'fenced'] as const;

export interface Migration {
  /** The ID of the group that receives the slots. */
  readonly target: number;
  readonly phase: (typeof MIGRATION_PHASES)[number];
  /** It increases with each change of phase, so that a report counts only for the fence that it names (I71 c). */
  readonly step: number;
  /** The number of fences so far. */
  readonly fences: number;
}

export interface ReshapeHistory {
  /** It increases when a reshape begins, and with each switch. */
  readonly version: number;
  readonly nextGroupId: number;
  /** The number of partitions of every shape so far, by `Shape.layout`. Scan cursors refer to them (I76 b). */
  readonly partitionCounts: readonly number[];
  /** The loss generations of dropped groups, which keep the totals that clients watch from decreasing. */
  readonly droppedLosses: readonly { readonly group: number; readonly lossGeneration: number }[];
}

export const EMPTY_MAP: ClusterMap = { k: 0, m: 0, groups: [] };

const groupsById = new WeakMap<readonly Group[], ReadonlyMap<number, Group>>();

export function groupOf({ groups }: Pick<ClusterMap, 'groups'>, id: number): Group | undefined {
  if (groups[id]?.id === id) return groups[id];
  let byId = groupsById.get(groups);
  if (byId === undefined) groupsById.set(groups, (byId = new Map(groups.map((group) => [group.id, group]))));
  return byId.get(id);
}

/** Returns the number of the group's data positions. */
export function kOf({ acting }: Pick<Group, 'acting'>): number {
  return acting.length;
}

export function codeOf(group: Pick<Group, 'acting' | 'holders'>): { readonly k: number; readonly m: number } {
  return { k: kOf(group), m: group.holders.length - kOf(group) };
}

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
