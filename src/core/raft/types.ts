/**
 * Defines what Raft persists and reads back: the types shared by the core, its log storage and its transport. Terms and
 * indexes are integers from 0 to 2^53-1, and raft ids are positive. In all three, 0 means "none".
 */

/** `conf-change` is the old single-change form, `conf-change-v2` the joint-consensus form. */
export type EntryType = 'normal' | 'conf-change' | 'conf-change-v2';

/** One entry of the Raft log. It is immutable, and no holder may modify `data`. */
export interface Entry {
  readonly term: number;
  readonly index: number;
  readonly type: EntryType;
  /**
   * The payload. It is empty in the entry with which a leader starts its term, and in the change that leaves a joint
   * configuration.
   */
  readonly data: Uint8Array;
}

/**
 * The state that must survive a restart besides the log (Raft paper, figure 2, "Persistent state", plus the commit
 * index).
 */
export interface HardState {
  readonly term: number;
  /** The raft id voted for in `term`, or 0 if none. */
  readonly vote: number;
  /** The largest index known to be committed. It may lag, and is never ahead of the locally durable log. */
  readonly commit: number;
}

export const EMPTY_HARD_STATE: HardState = { term: 0, vote: 0, commit: 0 };

/**
 * The membership. `votersOutgoing` is non-empty exactly while a joint configuration is in effect. Ids are in ascending
 * order.
 */
export interface ConfState {
  readonly voters: readonly number[];
  readonly votersOutgoing: readonly number[];
  readonly learners: readonly number[];
  /** Outgoing voters that become learners when the joint configuration is left. */
  readonly learnersNext: readonly number[];
  /** Whether the joint configuration is left automatically once it is applied. */
  readonly autoLeave: boolean;
}

export const EMPTY_CONF_STATE: ConfState = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};

/** Identifies the state after applying entry `index` of `term` under `confState`. Index 0 means no snapshot. */
export interface SnapshotMetadata {
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
}

/**
 * A snapshot as the core sees it. The state itself travels outside the core; `data` is whatever small description of it the shell needs, and is opaque to the core.
 */
export interface Snapshot {
  readonly metadata: SnapshotMetadata;
  readonly data: Uint8Array;
}

/**
 * The reason why a read of the log could not be served. The core handles each of these; any other failure means a
 * broken log and stops the node.
 */
export type LogGap =
  /** The requested entries have been compacted. */
  | 'compacted'
  /** The requested entries do not exist yet. */
  | 'unavailable';

/**
 * The durable log as the core reads it. All reads are synchronous, and the shell does the writing as each Ready
 * specifies. Invariant: entries firstIndex()..lastIndex() are contiguous, and firstIndex() <= snapshot index + 1.
 */
export interface RaftStorage {
  /**
   * Returns the state to restart from. `confState` is the membership as of the entry that the state machine has applied
   * (RaftConfig.applied), which is that of the latest snapshot if the state machine starts there.
   */
  initialState(): { readonly hardState: HardState; readonly confState: ConfState };
  /** Returns the smallest index whose entry can be read. */
  firstIndex(): number;
  /** Returns the largest index in the log, or the snapshot's index if the log is empty. */
  lastIndex(): number;
  /** Returns the term of the entry at `index`, for firstIndex()-1 <= index <= lastIndex(). */
  term(index: number): number | LogGap;
  /**
   * Returns entries low..high-1, limited to `maxBytes` (counted by entryBytes of entry-size.ts) but at least one entry.
   * They are borrowed and immutable.
   */
  entries(low: number, high: number, maxBytes: number): readonly Entry[] | LogGap;
  /** The latest snapshot, or 'unavailable' while it is being made. */
  snapshot(): Snapshot | 'unavailable';
}
