/**
 * What a node tells the Raft leader in regular intervals, and what it is answered (docs/internals/replication.md). Travels between control
 * threads; what is about data comes from the node's main thread, by its last report.
 */
import type { Incarnation, NodeId } from '../../base/ids.js';
import type { Declaration } from '../map/map-commands.js';

/** A configuration of a group. */
export interface GroupEpoch {
  readonly group: number;
  readonly epoch: number;
}

/** A group of which fewer members are up than it needs (loss-plan.ts): part of it cannot be served, whatever the map says. */
export interface UnavailableGroup extends GroupEpoch {
  /** In-sync members that cannot return. */
  readonly over: readonly NodeId[];
  /** In-sync members that are not up and may return. */
  readonly silent: readonly NodeId[];
  /** Too few are up or may return: what they held cannot be had back. */
  readonly isLost: boolean;
}

/** What a place costs its holder (actors/ecc/load-meter.ts). */
export interface PositionLoad {
  readonly group: number;
  /** Memory that it takes. */
  readonly bytes: number;
  /** Taken by the partition that is led there, on average; millionths of a processor. */
  readonly processor: number;
}

/** An earlier life of a node, of which all that it held of a group has been read from the disk. */
export interface SavedIncarnation {
  readonly group: number;
  readonly incarnation: number;
  /** From a journal; else from what that life wrote when it was stopped. */
  readonly isJournaled: boolean;
  /** But for what it acknowledged last: it has no heir, and counts only where the group goes back to its disks. */
  readonly isPartial: boolean;
  /** Releases before 0.4.0 report none. */
  readonly logs: readonly SavedLog[];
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

/** The main thread's part of a heartbeat: renewed every few milliseconds and whenever something in it changes. */
export interface DataReport {
  /** Raft index up to which the main thread has applied the map. */
  readonly mapIndex: number;
  /** Epochs for which the main thread answers nothing any more; repeated until it applies a newer epoch of the group. */
  readonly letGo: readonly GroupEpoch[];
  readonly declarations: readonly Declaration[];
  /** Attempts to join that cannot succeed any more, a stream having broken: to be begun anew under another joinIndex. */
  readonly brokenJoins: readonly { readonly group: number; readonly joinIndex: number }[];
  /** Peers with Appends of this node unacknowledged, and for how long the oldest has been. */
  readonly unacknowledged: readonly { readonly nodeId: NodeId; readonly ageMs: number }[];
  /** Largest index of any log of the group that this node is primary in. */
  readonly lastIndexes: readonly { readonly group: number; readonly index: number }[];
  /** No value that this node leads is packed with a dictionary of a lower number, nor will be (I21); 0: that is not known. */
  readonly packedFrom: number;
  readonly freeBytes: number;
  /** Places in groups that it has room for under its memory cap, those that it holds included. */
  readonly mostPlaces: number;
  readonly loads: readonly PositionLoad[];
  /** The node is about to stop: to be taken out of its groups, one after the other, and not to be taken in again. */
  readonly leaving: boolean;
  /** The node is leaving in order to shut down, and will write its values to disk (I35). */
  readonly keepsCopy: boolean;
  /** Groups in which a primary on this node has entries that it may not commit while former members are listed (I35). */
  readonly commitsWaiting: readonly number[];
  /** Groups whose shutdown image the journal of this node has not adopted durably yet (I36). */
  readonly adopting: readonly number[];
  /** It takes no more requests and is about to end, in sync or not. */
  readonly halting: boolean;
  /** Lives that it could go on with (resume-plan.ts). Told from its first heartbeat on. */
  readonly resumes: readonly SavedIncarnation[];
  /** Its memory could not hold its part of a group: not to be taken in as a learner for a while. */
  readonly refillPaused: boolean;
  /** Groups of which this node leads something that nobody who is in sync can decode, though no member is gone. */
  readonly damaged: readonly GroupEpoch[];
}

export const EMPTY_REPORT: DataReport = {
  mapIndex: 0,
  letGo: [],
  declarations: [],
  brokenJoins: [],
  unacknowledged: [],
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
  refillPaused: false,
  damaged: [],
};

export interface Heartbeat extends DataReport {
  readonly nodeId: NodeId;
  readonly incarnation: Incarnation;
  /** What fails together with it (zones.ts); empty from a node of release 0.1.0. */
  readonly zone: string;
  /** Counts this incarnation's heartbeats, from 1: the reply names it, and a lease counts from when it was sent. */
  readonly sequence: number;
  /** Newest term of whose leader this incarnation has had an answer; 0: none yet. */
  readonly answeredIn: number;
}

export interface HeartbeatReply {
  /** Of whom it answers: a reply to an earlier life counts for nothing. */
  readonly incarnation: Incarnation;
  readonly sequence: number;
  /** In which the leader leads: whoever names it in a heartbeat has been alive since. */
  readonly term: number;
  /** Length of the lease from the sending of that heartbeat, ms; 0: none is granted. */
  readonly leaseMs: number;
  /** Groups that the lease is not for; ascending. For these an earlier one may still run. */
  readonly exceptGroups: readonly number[];
  /** I4(a): index of the leader's last log entry, committed or not. The lease is usable once the map is applied up to it. */
  readonly mapIndex: number;
  /** The node is asked to let go of these, and gets no more leases for them if it does not within one lease time. */
  readonly letGo: readonly GroupEpoch[];
  /**
   * A planned change waits for the node to let go of these, once all that it has accepted as a primary there is committed and
   * answered. Asked for again in every reply while the plan stands; nothing is withheld if it does not.
   */
  readonly handOver: readonly GroupEpoch[];
  /** The node is leaving, and need not wait for others, who leave as well. */
  readonly leaveRefused: boolean;
  /** All groups of the cluster that are in trouble. */
  readonly troubles: readonly UnavailableGroup[];
}

/** Whether no change of the map can be due for what it says. */
export function asksForNothing(report: DataReport): boolean {
  return requestsOf(report).every((request) => request === false || (request !== true && request.length === 0));
}

/** Whether `a` and `b` say the same in all that a change of the map may wait for. */
export function sameRequests(a: DataReport, b: DataReport): boolean {
  if (a === b || (asksForNothing(a) && asksForNothing(b))) return true;
  return JSON.stringify(requestsOf(a)) === JSON.stringify(requestsOf(b));
}

function requestsOf(report: DataReport): readonly (boolean | readonly unknown[])[] {
  const { letGo, declarations, brokenJoins, leaving, halting, resumes, refillPaused, damaged } = report;
  const ofFormerMembers = [report.keepsCopy, report.commitsWaiting, report.adopting];
  return [letGo, declarations, brokenJoins, leaving, halting, resumes, refillPaused, damaged, ...ofFormerMembers];
}
