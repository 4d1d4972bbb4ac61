/**
 * This module defines the heartbeat that a node periodically sends to the Raft leader, and the reply
 * (docs/internals/replication.md). Both travel between control threads. The fields about data come from the latest
 * report of the node's main thread.
 */
import type { Incarnation, NodeId } from '../../../base/ids.js';
import type { DictionaryId, Dictionary } from '../dictionaries/dictionary-id.js';
import type { Declaration } from '../map/map-commands.js';

/** Identifies one configuration of a group. */
export interface GroupEpoch {
  readonly group: number;
  readonly epoch: number;
}

/** A group with fewer members up than it needs (loss-plan.ts). Part of it cannot be served, regardless of the map. */
export interface UnavailableGroup extends GroupEpoch {
  /** The in-sync members that cannot return. The field has this name in gRPC and in `--json`. */
  readonly over: readonly NodeId[];
  /** The in-sync members that are down and may return. */
  readonly silent: readonly NodeId[];
  /** Whether too few members are up or may return, so that their data cannot be recovered. */
  readonly isLost: boolean;
}

/** The load that a shard position puts on its holder (actors/ecc/load-meter.ts). */
export interface PositionLoad {
  readonly group: number;
  /** The size of the position's segments or shards, in memory and on disk. */
  readonly bytes: number;
  /** The part of `bytes` that is on disk, and does not count towards the memory limit. */
  readonly diskBytes?: number | undefined;
  /** The memory of its indexes and segment tables, in addition. */
  readonly indexBytes?: number | undefined;
  /** The average CPU time of the partition whose primary is at this position, in millionths of a core. */
  readonly processor: number;
}

/** Says how much of a node's parity shards counts towards its memory limit (I212). All figures are finite integers. */
export interface ParityDisk {
  /** The shards count up to the size of the node's cache, plus `smallShardBytes` for each parity position. */
  readonly cacheBytes: number;
  readonly smallShardBytes: number;
  /** The most that the disk takes, including what it has now. Further shards count too. */
  readonly maxBytes: number;
}

/** An earlier incarnation of a node whose entire copy of a group has been read from disk. */
export interface SavedIncarnation {
  readonly group: number;
  readonly incarnation: number;
  /** Whether the copy comes from a journal rather than from a shutdown image. */
  readonly isJournaled: boolean;
  /**
   * Whether the copy may lack the last acknowledged writes. Such a copy cannot be resumed, and counts only when the
   * group rolls back to its disks.
   */
  readonly isPartial: boolean;
  /** The extent of each partition's log. */
  readonly logs: readonly SavedLog[];
  /** The dictionaries that its values may need. Files from before format 11 name none. */
  readonly dictionaries?: readonly DictionaryId[];
}

/** How far the log of one partition reaches in a copy that was read from disk. */
export interface SavedLog {
  readonly position: number;
  /** The entries up to this index are known to be committed. */
  readonly appliedIndex: number;
  readonly appliedEpoch: number;
  readonly lastIndex: number;
  readonly lastEpoch: number;
}

/** What a node that is out of sync has retained of a group (I60). */
export interface RetainedReport {
  readonly group: number;
  /** The list is empty if only shards are left. */
  readonly partitions: readonly RetainedPartition[];
  /** The join attempt for whose orphans the node is ready to become primary, or 0. */
  readonly readyJoinIndex: number;
}

export interface RetainedPartition extends Pick<SavedLog, 'position' | 'lastIndex' | 'lastEpoch'> {
  /** The wall-clock time of the last entry that the node knew to be committed, or 0 if there was none. */
  readonly asOfMs: number;
  /** The records of that state which the node can no longer decode. */
  readonly lostRecords: number;
}

/**
 * How far a node is with a migration (docs/internals/reshaping.md). It reports the first state that applies to it or to
 * any source of which it is primary.
 *
 * - `failed`: the copy cannot be completed (I72 c).
 * - `memory`: the target has no memory for the next batch.
 * - `disk`: the node's journal does not cover all its groups (I73).
 * - `capture`: a backup is reading the node.
 * - `copying`: much is still to be sent, or the fence is not complete.
 * - `batch`: a staged batch is running, which a switch would abort, or large values keep changing.
 * - `ready`: a fence would be short.
 * - `fenced`: the source serves nothing, and all its writes are answered (I71 b).
 */
export const MIGRATION_STATES = ['failed', 'memory', 'disk', 'capture', 'copying', 'batch', 'ready', 'fenced'] as const;
export type MigrationState = (typeof MIGRATION_STATES)[number];

export interface MigrationReport {
  readonly target: number;
  readonly step: number;
  readonly state: MigrationState;
}

/** The main thread's part of a heartbeat. It is refreshed every few milliseconds and whenever it changes. */
export interface DataReport {
  /** The Raft index up to which the main thread has applied the map. */
  readonly mapIndex: number;
  /**
   * The epochs in which the main thread has stopped serving. Each is repeated until the node applies a newer epoch of
   * the group.
   */
  readonly letGo: readonly GroupEpoch[];
  readonly declarations: readonly Declaration[];
  /** The join attempts that can no longer succeed because a stream broke. They must restart under another joinIndex. */
  readonly brokenJoins: readonly { readonly group: number; readonly joinIndex: number }[];
  /** The peers that have not acknowledged Appends from this node, with the age of the oldest one. */
  readonly unacknowledged: readonly { readonly nodeId: NodeId; readonly ageMs: number }[];
  /**
   * The members to which this node has no responsive data link or, if they share no group with it, no control link, and
   * those to which it cannot forward requests.
   */
  readonly disconnected: readonly NodeId[];
  /** For each group, the largest index of any log for which this node is primary. */
  readonly lastIndexes: readonly { readonly group: number; readonly index: number }[];
  /**
   * No value for which this node is primary is or will be compressed with a lower-numbered dictionary (I21). 0 means
   * unknown.
   */
  readonly packedFrom: number;
  readonly freeBytes: number;
  /** The node's memory limit. It is omitted if there is none. */
  readonly limitBytes?: number | undefined;
  /** The data that the node can add without evicting. It is omitted without a limit or a position. */
  readonly roomBytes?: number | undefined;
  /** Set if the node keeps its parity on disk, or would if it had any. */
  readonly parityDisk?: ParityDisk | undefined;
  /** The number of shard positions that fit under the node's memory limit, including those that it holds. */
  readonly mostPlaces: number;
  readonly loads: readonly PositionLoad[];
  /** Whether the node is about to stop. It must be removed from its groups one by one and not be readmitted. */
  readonly leaving: boolean;
  /** The node is shutting down, and will write its values to disk (I35, I144). */
  readonly keepsCopy: boolean;
  /** Groups in which a primary on this node has entries that it may not commit while former members are listed (I35). */
  readonly commitsWaiting: readonly number[];
  /** Groups whose shutdown image the journal of this node has not adopted durably yet (I36). */
  readonly adopting: readonly number[];
  /** Whether the node accepts no more requests and is about to exit, in sync or not. */
  readonly halting: boolean;
  /** The incarnations that the node could resume (resume-plan.ts). They are reported from its first heartbeat on. */
  readonly resumes: readonly SavedIncarnation[];
  /** A dictionary of those copies that the node's applied Raft log lacks (I77 b). */
  readonly offeredDictionary?: Dictionary | undefined;
  readonly retained: readonly RetainedReport[];
  /**
   * Whether the node's memory could not hold its part of a group, so that it must not be admitted as a learner for a
   * while.
   */
  readonly refillPaused: boolean;
  /**
   * The groups in which this node is primary for data that no in-sync member can decode, although no member is gone.
   */
  readonly damaged: readonly GroupEpoch[];
  /** Set while the applied map has a migration. */
  readonly migration?: MigrationReport | undefined;
}

export const EMPTY_REPORT: DataReport = {
  mapIndex: 0,
  letGo: [],
  declarations: [],
  brokenJoins: [],
  unacknowledged: [],
  disconnected: [],
  lastIndexes: [],
  packedFrom: 0,
  freeBytes: 0,
  mostPlaces: 0,
  loads: [],
  leaving: false,
  keepsCopy: false,
  commitsWaiting: [],
  adopting: [],
  halting: false,
  resumes: [],
  retained: [],
  refillPaused: false,
  damaged: [],
};

export interface Heartbeat extends DataReport {
  readonly nodeId: NodeId;
  readonly incarnation: Incarnation;
  /** The node's failure domain (zones.ts). */
  readonly zone: string;
  /**
   * The number of this heartbeat within the incarnation, from 1. The reply names it, and a lease counts from when that
   * heartbeat was sent.
   */
  readonly sequence: number;
  /** The newest term whose leader has replied to this incarnation, or 0 if none has yet. */
  readonly answeredIn: number;
  /** The duration of a current or recent step of the main thread that exceeded a lease (I88 b). */
  readonly longStepMs?: number | undefined;
}

export interface HeartbeatReply {
  /** The incarnation that the reply is for. A reply to an earlier incarnation is ignored. */
  readonly incarnation: Incarnation;
  readonly sequence: number;
  /** The leader's term. A node that names it in a heartbeat has been alive since this reply. */
  readonly term: number;
  /** The lease duration in ms, counted from when that heartbeat was sent; 0 if no lease is granted. */
  readonly leaseMs: number;
  /** The groups that the lease does not cover, in ascending order. An earlier lease may still be valid for them. */
  readonly exceptGroups: readonly number[];
  /**
   * The index of the leader's last log entry, committed or not. The lease is usable once the map is applied up to it
   * (I4(a)).
   */
  readonly mapIndex: number;
  /**
   * The groups that the node is asked to relinquish. It gets no more leases for them unless it does so within one lease
   * duration.
   */
  readonly letGo: readonly GroupEpoch[];
  /**
   * The groups for which a planned change awaits a graceful handover. The node relinquishes them once everything that
   * it has accepted as primary there is committed and answered. The request is repeated in every reply while the plan
   * stands, and no lease is withheld if the node does not comply.
   */
  readonly handOver: readonly GroupEpoch[];
  /** Tells a leaving node that it need not wait for the others, because they are leaving too. */
  readonly leaveRefused: boolean;
  /** All unavailable groups of the cluster. */
  readonly troubles: readonly UnavailableGroup[];
  /** The live primaries that the node cannot reach, so that it must send its clients elsewhere (I66). */
  readonly unreachable: readonly NodeId[];
  /** The groups that only a lack of memory keeps from healing (I131). */
  readonly awaitingRoom: readonly GroupEpoch[];
}

/** Returns whether the report contains nothing that could require a map change. */
export function hasNoRequests(report: DataReport): boolean {
  return requestsOf(report).every((request) => request === false || (request !== true && request.length === 0));
}

/** Returns whether `a` and `b` agree in every field that a map change may wait for. */
export function sameRequests(a: DataReport, b: DataReport): boolean {
  if (a === b || (hasNoRequests(a) && hasNoRequests(b))) return true;
  return JSON.stringify(requestsOf(a)) === JSON.stringify(requestsOf(b));
}

function requestsOf(report: DataReport): readonly (boolean | readonly unknown[])[] {
  const { letGo, declarations, brokenJoins, leaving, halting, resumes, refillPaused, damaged } = report;
  const formerMemberFields = [report.keepsCopy, report.commitsWaiting, report.adopting];
  return [
    letGo,
    declarations,
    brokenJoins,
    leaving,
    halting,
    resumes,
    refillPaused,
    damaged,
    report.retained,
    report.offeredDictionary === undefined ? false : [report.offeredDictionary.number],
    report.migration === undefined ? false : [report.migration],
    ...formerMemberFields,
  ];
}
