/**
 * Defines the messages between Raft nodes, and between the core and its own storage threads.
 *
 * Every peer message carries `term`, normally the sender's. A vote request and its grant carry the term being
 * campaigned for, and forwarded requests (`propose`, `read-index`) carry 0 because they belong to no term. Only a
 * {@link PeerMessage} may come from the network. Local messages have separate types, so no transport can produce one by
 * accident.
 */
import type { ConfChangeProblem } from './configuration.js';
import type { Entry, EntryType, HardState, Snapshot } from './types.js';

interface Envelope {
  /** The Raft id of the receiver. */
  readonly to: number;
  /** The Raft id of the sender. */
  readonly from: number;
  readonly term: number;
}

/**
 * Asks a follower to append `entries` after (prevIndex, prevTerm). Without entries it is a probe or a commit index
 * update.
 */
export interface AppendMessage extends Envelope {
  readonly type: 'append';
  readonly prevIndex: number;
  readonly prevTerm: number;
  /** The entries, contiguous from prevIndex + 1. */
  readonly entries: readonly Entry[];
  readonly commit: number;
}

/**
 * The response to `append` and `snapshot`. It is also sent, with index 0, to inform a deposed leader of a newer term.
 */
export interface AppendResponse extends Envelope {
  readonly type: 'append-response';
  /** If accepted, the index up to which the log matches the leader's. If rejected, the prevIndex that did not match. */
  readonly index: number;
  readonly rejected: boolean;
  /** If rejected, the largest index at which the logs may match, and the term there (0 if unknown). Otherwise 0. */
  readonly hintIndex: number;
  readonly hintTerm: number;
}

export interface HeartbeatMessage extends Envelope {
  readonly type: 'heartbeat';
  /** The minimum of the follower's known match index and the commit index. */
  readonly commit: number;
  /** The counter of the newest read that a response confirms, or 0 if no read is waiting. See read-index.ts. */
  readonly readCounter: number;
}

export interface HeartbeatResponse extends Envelope {
  readonly type: 'heartbeat-response';
  /** The counter copied from the heartbeat. */
  readonly readCounter: number;
}

/** Sent to a follower that is too far behind the leader's log. The state itself travels outside the core. */
export interface SnapshotMessage extends Envelope {
  readonly type: 'snapshot';
  readonly snapshot: Snapshot;
}

interface VoteRequestFields extends Envelope {
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** Whether the leader itself requested this election, in which case the voters ignore their leader lease. */
  readonly transfer: boolean;
}

/** Requests a vote in `term`. */
export interface VoteMessage extends VoteRequestFields {
  readonly type: 'vote';
}

/** Asks whether the receiver would vote for the sender in `term`. It is not binding. */
export interface PreVoteMessage extends VoteRequestFields {
  readonly type: 'pre-vote';
}

export type VoteRequest = VoteMessage | PreVoteMessage;

interface VoteResponseFields extends Envelope {
  readonly rejected: boolean;
}

export interface VoteResponseMessage extends VoteResponseFields {
  readonly type: 'vote-response';
}

export interface PreVoteResponseMessage extends VoteResponseFields {
  readonly type: 'pre-vote-response';
}

export type VoteResponse = VoteResponseMessage | PreVoteResponseMessage;

/** A proposed entry, to which the leader assigns a term and an index. */
export interface Proposal {
  readonly type: EntryType;
  /** The payload. It is handed over and must never be modified again. */
  readonly data: Uint8Array;
}

/** A follower forwards a proposal to its leader. */
export interface ProposeMessage extends Envelope {
  readonly type: 'propose';
  readonly proposals: readonly Proposal[];
}

/** A follower asks its leader for an index at which it may read. */
export interface ReadIndexMessage extends Envelope {
  readonly type: 'read-index';
  /** The caller's identifier for the read. It is opaque to the core and returned unchanged. */
  readonly context: Uint8Array;
}

export interface ReadIndexResponse extends Envelope {
  readonly type: 'read-index-response';
  readonly index: number;
  readonly context: Uint8Array;
}

/** A follower forwards a request to transfer leadership to `transferee`. */
export interface TransferLeaderMessage extends Envelope {
  readonly type: 'transfer-leader';
  readonly transferee: number;
}

/** The leader tells its chosen successor to campaign immediately. */
export interface TimeoutNowMessage extends Envelope {
  readonly type: 'timeout-now';
}

export type PeerMessage =
  | AppendMessage
  | AppendResponse
  | HeartbeatMessage
  | HeartbeatResponse
  | SnapshotMessage
  | VoteRequest
  | VoteResponse
  | ProposeMessage
  | ReadIndexMessage
  | ReadIndexResponse
  | TransferLeaderMessage
  | TimeoutNowMessage;

/**
 * Work for the append thread, with asynchronous storage writes. The parts that are present are made durable together.
 * Only then are the `responses` delivered, in order, each to its `to` (those for this node through `RawNode.stored`).
 * The append thread executes requests in the order in which they were issued.
 */
export interface StorageAppend {
  readonly type: 'storage-append';
  readonly entries: readonly Entry[];
  readonly hardState: HardState | undefined;
  readonly snapshot: Snapshot | undefined;
  readonly responses: readonly (PeerMessage | StorageAppendResponse)[];
}

/** Reports that everything up to (index, term) is durable, as far as the core had handed it out in `term`. */
export interface StorageAppendResponse {
  readonly type: 'storage-append-response';
  readonly to: number;
  /**
   * The term in which the write was requested. In any other term the entries are not marked stable
   * (storage-progress.ts).
   */
  readonly term: number;
  /** The last entry of the log when the write was requested, or undefined if the log had no unstable entries. */
  readonly last: { readonly index: number; readonly term: number } | undefined;
  readonly snapshot: Snapshot | undefined;
}

/**
 * Committed entries for the apply thread, with asynchronous storage writes. Their effects need not be durable before
 * the response.
 */
export interface StorageApply {
  readonly type: 'storage-apply';
  readonly entries: readonly Entry[];
  readonly responses: readonly StorageApplyResponse[];
}

export interface StorageApplyResponse {
  readonly type: 'storage-apply-response';
  readonly to: number;
  readonly entries: readonly Entry[];
}

export type StorageResponse = StorageAppendResponse | StorageApplyResponse;

/**
 * The reason why a message had no effect. None of these harms the node, and a shell counts them. Stale and duplicate
 * messages are normal. `malformed` means that a peer is faulty, and `beyond-log` and `contradicts-commit` mean that a
 * node has lost its log.
 */
export type Refusal =
  /** The message is addressed to another raft id. */
  | 'misdirected'
  /** The message claims to come from this node. */
  | 'from-self'
  /** The message violates the rules of its type; see message-guard.ts. */
  | 'malformed'
  /** The message is from an earlier term. */
  | 'stale-term'
  /** A vote request arrived while this node is hearing from a leader (check quorum). */
  | 'leader-lease'
  /** The sender is not in the configuration. */
  | 'unknown-peer'
  /** The node's current role does not handle this message type. */
  | 'wrong-role'
  /** The node was told to campaign but could not become leader; see CampaignRefusal. */
  | 'cannot-campaign'
  /** A message that only the leader of the term may send came from another node. */
  | 'not-from-leader'
  /** The message refers to entries that this node does not have, or to a read that it did not request. */
  | 'beyond-log'
  /** The message is from a leader that lacks entries committed on this node. */
  | 'contradicts-commit'
  /** The snapshot is not newer than this node's commit index. */
  | 'obsolete-snapshot'
  /** Too many reads are waiting. */
  | 'too-many-reads'
  | DropReason;

/** The reason why a proposal was definitely not appended. */
export type DropReason =
  | 'no-leader'
  /** This leader has been removed from the configuration. */
  | 'leader-removed'
  | 'transfer-in-progress'
  | 'uncommitted-limit'
  | 'forwarding-disabled';

/** The local result of a proposal. Only its committed entry shows whether it was finally accepted. */
export type ProposalResult =
  /**
   * The entry is in this leader's log but not yet committed. An entry of another term at `index` means that it was
   * lost.
   */
  | { readonly type: 'appended'; readonly term: number; readonly index: number }
  /** The proposal was forwarded to the leader, which may drop it silently. */
  | { readonly type: 'forwarded'; readonly leader: number }
  | { readonly type: 'dropped'; readonly reason: DropReason }
  /** The membership change does not fit the current configuration and was replaced by an empty entry. */
  | { readonly type: 'conf-change-refused'; readonly reason: ConfChangeRefusal };

export type ConfChangeRefusal =
  /** An earlier membership change may not have been applied yet. */
  'earlier-change-pending' | ConfChangeProblem;
