/**
 * Defines the partition messages that nodes exchange over the data links. A link verifies its sender (node id and
 * incarnation), so messages do not name it. The bytes of a received message are borrowed for the call, unless `isKept`
 * says that the receiver may keep them.
 */
import { assertNever } from '../../base/assert.js';
import type { NodeId } from '../../base/ids.js';
import type { PartitionName } from '../cluster/map/cluster-map.js';
import type { SegmentUse } from '../store/reclaim/segment-use.js';
import type { HeadlessFragment } from '../store/segments/fragments.js';
import type { SegmentMetadata, SegmentImage } from '../store/segments/segment-image.js';
import type { Pressure } from './memory/pressure.js';
import type { Culprit } from '../cluster/containment/strikes.js';

/**
 * One entry of a partition's log: the changes made by one request, including the cleaning and expiry that it triggered.
 */
export interface LogEntry {
  /** The index, counted from 1 without gaps. */
  readonly index: number;
  /** The epoch in which the entry was first appended. It is kept when the entry is resent in a later epoch. */
  readonly epoch: number;
  /** The header and location commands, in the format of entry-codec.ts. */
  readonly bytes: Uint8Array;
}

/**
 * Replicates entries from a primary to a replica or learner. An empty Append opens an epoch, announces the commit
 * index, or requests an acknowledgement.
 */
export interface Append extends PartitionName {
  readonly type: 'append';
  /** The epoch of the message, not of its entries. Accepting the message promises this epoch. */
  readonly epoch: number;
  /** The join index of the learner's stream, or 0 for a replica. */
  readonly joinIndex: number;
  readonly prevIndex: number;
  /** The epoch of the entry at prevIndex, or 0 for index 0. */
  readonly prevEpoch: number;
  readonly commitIndex: number;
  /** The entries at prevIndex + 1, prevIndex + 2, and so on. */
  readonly entries: readonly LogEntry[];
  /** The memory needed by a write that exceeds the current grants. It is usually 0. */
  readonly askedBytes: number;
  /** The durable index (see PartitionLog), sent only to a peer that has reported its flushed index. */
  readonly durableIndex?: number | undefined;
  /** Sent only to a peer that has reported a surplus. */
  readonly grantReturn?: GrantReturn | undefined;
  /** Set while a request waits until the entries are durable. It is sent from cluster version 17 on. */
  readonly wantsFlush?: true | undefined;
}

/**
 * Whether a member's journal can take further writes (I171). They wait while it is `behind` with its images, and are
 * refused while it is `full`.
 */
export type DiskRoom = (typeof DISK_ROOMS)[number];
export const DISK_ROOMS = ['ample', 'behind', 'full'] as const;

/** Announces commits to a replica, and gets no reply. It may wait for another message (I155). */
export interface CommitNotice extends PartitionName {
  readonly type: 'commit-notice';
  readonly epoch: number;
  readonly commitIndex: number;
  /** The durable index, or 0 if the replica has reported no journal. */
  readonly durableIndex: number;
}

/** Gives back the unused part of a memory grant (I110). */
export interface GrantReturn {
  readonly serial: number;
  /** What the entries after those of this Append may still cost. */
  readonly keptBytes: number;
}

export interface AppendReply extends PartitionName {
  readonly type: 'append-reply';
  /**
   * The result of the Append:
   * - `matched`: it was accepted, and `index` is its prevIndex plus its number of entries (I5);
   * - `gap`: the receiver lacks its prevIndex, and `index` is the applied index;
   * - `not-yet`: its epoch is newer than the receiver's map;
   * - `stale`: the receiver has promised a newer epoch;
   * - `pending`: it has arrived, and is acknowledged once the disk has it (I172). This needs cluster version 17.
   */
  readonly status: 'matched' | 'gap' | 'not-yet' | 'stale' | 'pending';
  /** The epoch of the Append being answered. */
  readonly epoch: number;
  readonly joinIndex: number;
  readonly index: number;
  readonly appliedIndex: number;
  /**
   * The memory granted to this partition: what the entries after `index` may cost the replying node (`MemoryGrant`).
   */
  readonly freeBytes: number;
  /** The part of the grant that the node wants back, if any (I110). */
  readonly surplusBytes?: number | undefined;
  /** The serial of the last `GrantReturn` that the node has accepted, if any. */
  readonly returnSerial?: number | undefined;
  /** The replying node's memory pressure. */
  readonly pressure: Pressure;
  /** Set if the node has no headroom for background work (I79). */
  readonly lacksHeadroom?: true | undefined;
  /** Set if the node has room for more dead records under its limit (I151). */
  readonly hasRoomForDead?: true | undefined;
  /** Set if the node is short of memory that cleaning can still free (I151 a). */
  readonly hasDeferredBytes?: true | undefined;
  /** Set if the node is short of memory, but growing writes may continue while it is freed (I213). */
  readonly lendsSlack?: true | undefined;
  /**
   * The flushed index of a member that journals the partition, at most `index`.
   */
  readonly flushedIndex?: number | undefined;
  /** Set unless the room is ample. It is sent from cluster version 17 on. */
  readonly diskRoom?: DiskRoom | undefined;
}

/** Identifies an entry. The time in its header tells histories apart whose epochs a restored Raft log has reused. */
export interface LogPoint {
  readonly index: number;
  readonly epoch: number;
  readonly timeMs: number;
}

/**
 * I140: replaces the reply to the opening Append if the learner wants to continue from its retained state. It promises
 * the epoch like that reply.
 */
export interface TransferOffer extends PartitionName {
  readonly type: 'transfer-offer';
  readonly epoch: number;
  readonly joinIndex: number;
  readonly appliedIndex: number;
}

/** The start of a stream in answer to an offer. The entries after this committed one follow as Appends. */
export interface TransferResume extends PartitionName, LogPoint {
  readonly type: 'transfer-resume';
  readonly joinIndex: number;
}

/** A sealed segment that the learner will be sent or already has. */
export interface SegmentListing {
  readonly number: number;
  readonly checksum: number;
}

/** I12: the start of a learner's stream, cut at `index`. Appends from index + 1 follow on the same link. */
export interface TransferBegin extends PartitionName {
  readonly type: 'transfer-begin';
  readonly epoch: number;
  readonly joinIndex: number;
  readonly index: number;
  /** The epoch of the entry at `index`. */
  readonly indexEpoch: number;
  /** The header of the entry at `index` (entry-codec.ts). */
  readonly header: Uint8Array;
  /** The total number of segments ever opened. */
  readonly opened: number;
  readonly sealed: readonly SegmentListing[];
  readonly open: readonly SegmentImage[];
  readonly headless: readonly HeadlessFragment[];
}

/**
 * Sent by a learner once it knows which of its earlier data it can reuse. It names the listed segments whose bytes need
 * not be sent. No segment is sent to the learner before this message.
 */
export interface TransferRetained extends PartitionName {
  readonly type: 'transfer-kept';
  readonly joinIndex: number;
  /** `folded` means that the segments are in a parity shard, from which no key can be read. */
  readonly form: 'raw' | 'folded';
  /** The segment numbers, in ascending order. */
  readonly numbers: readonly number[];
}

/** Replaces a TransferSegment if the learner already has the bytes. It carries the segment's metadata as of `index`. */
export interface TransferMetadata extends PartitionName {
  readonly type: 'transfer-facts';
  readonly joinIndex: number;
  readonly index: number;
  readonly facts: SegmentMetadata;
  /** The length of the segment in bytes. */
  readonly length: number;
  /**
   * For a learner that has the segment folded, the tag and location of each live record, in sequence. Otherwise empty.
   */
  readonly records: Int32Array;
  /** The segment's line sums, for the same learners. */
  readonly lineSums?: Uint16Array | undefined;
}

/**
 * One sealed segment with its live records as of `index`. The learner applies its log up to that index before it
 * installs the segment.
 */
export interface TransferSegment extends PartitionName {
  readonly type: 'transfer-segment';
  readonly joinIndex: number;
  readonly index: number;
  readonly image: SegmentImage;
}

/** A learner's acknowledgement that a segment is installed (and folded, at a parity position). */
export interface TransferAck extends PartitionName {
  readonly type: 'transfer-taken';
  readonly joinIndex: number;
  /**
   * The segment number. 0 marks the reply to a TransferVerify, and means that everything sent before it is installed.
   */
  readonly number: number;
  /** The index of the TransferVerify being answered, or 0 when acknowledging a segment. */
  readonly index: number;
  /**
   * In the reply to a TransferVerify, the digest of all installed sealed segments. It is 0
   * when acknowledging a segment.
   */
  readonly digest: number;
}

/**
 * Asks which sealed segments the learner holds as of `index`. It applies its log up to that index before it replies.
 */
export interface TransferVerify extends PartitionName {
  readonly type: 'transfer-verify';
  readonly joinIndex: number;
  readonly index: number;
  /** The primary's running digest. Release 0.11.0 omits it while it replays an old log. */
  readonly digest?: number | undefined;
}

/**
 * A segment whose release was in flight when a parity holder was removed. It precedes the TransferBegin, so
 * that the learner can unfold it and keep the rest of its shard (I64 d).
 */
export interface TransferReleased extends PartitionName, SegmentListing {
  readonly type: 'transfer-released';
  readonly bytes: Uint8Array;
}

/** Asks a holder for all its shards of one stripe, for a degraded read. */
export interface ShardRequest {
  readonly type: 'shard-request';
  readonly group: number;
  /** An id that is unique on the requesting node. */
  readonly requestId: number;
  /** The stripe number, which is also the number of each segment in it. */
  readonly stripe: number;
}

export interface DataShard {
  readonly position: number;
  readonly checksum: number;
  /** The bytes up to the segment's length. The rest of the stripe's shard size is implicitly zero. */
  readonly bytes: Uint8Array;
}

export interface Contribution {
  readonly position: number;
  readonly checksum: number;
}

export interface ShardReply {
  readonly type: 'shard-reply';
  readonly group: number;
  readonly requestId: number;
  /** The epoch in the holder's map. */
  readonly epoch: number;
  /** The sealed segments that the holder has raw. */
  readonly data: readonly DataShard[];
  /**
   * The current parity shard with exactly the segments folded into it, or null if there is none. `index` counts from 0.
   */
  readonly parity: {
    readonly index: number;
    readonly contributions: readonly Contribution[];
    readonly bytes: Uint8Array;
  } | null;
}

/** The XOR of the same columns of some packets of a shard (recovery/range-code.ts). The unit is the 32-bit word. */
export interface ShardRange {
  readonly stripe: number;
  /** The checksum of the segment, or `ParityContent.checksum`. A holder with another shard refuses the range. */
  readonly checksum: number;
  /** The set of packets. */
  readonly mask: number;
  readonly column: number;
  readonly words: number;
}

/** Asks the holder of a shard position for the terms of range reads (I58). */
export interface RangeRequest {
  readonly type: 'range-request';
  readonly group: number;
  readonly requestId: number;
  readonly position: number;
  readonly ranges: readonly ShardRange[];
}

export interface RangeReply {
  readonly type: 'range-reply';
  readonly group: number;
  readonly requestId: number;
  /** For each range: 1, its margins and its words, or as many zeros if it is refused. */
  readonly terms: Int32Array;
}

/** The messages that concern a group's shards instead of one partition. */
export type RecoveryMessage = ShardRequest | ShardReply | ShardSuspect | RangeRequest | RangeReply;

/**
 * Tells a node that its shards of this stripe were part of a wrong result, so one of them may be damaged. The node then
 * checks them itself.
 */
export interface ShardSuspect {
  readonly type: 'shard-suspect';
  readonly group: number;
  readonly stripe: number;
}

/** Tells a member how some segments of a partition are used (I100 c). It has no reply. */
export interface UseReport extends PartitionName {
  readonly type: 'use-report';
  readonly segments: readonly SegmentUse[];
}

/** Asks a parity holder to drop the shards of the dead stripes in a range (I147). */
export interface DiscardRequest extends PartitionName {
  readonly type: 'discard-request';
  readonly epoch: number;
  readonly firstStripe: number;
}

export interface DiscardReply extends Omit<DiscardRequest, 'type'> {
  readonly type: 'discard-reply';
  /** The partition's segments in that range that the holder will never need for unfolding. */
  readonly segments: readonly SegmentListing[];
}

/**
 * Tells a primary that another one has evicted its segment of a stripe (I147 h). `position` is the recipient's. It has
 * no reply.
 */
export interface EvictionNotice extends PartitionName {
  readonly type: 'eviction-notice';
  readonly stripe: number;
}

/**
 * Messages whose bytes are borrowed at both ends. The sending side copies them before anything else runs, and the
 * receiver consumes what it needs before it returns. They make up most of the traffic during a resync.
 */
export type BorrowedMessage = TransferSegment | ShardReply;

export type DataMessage =
  | Append
  | AppendReply
  | TransferBegin
  | TransferOffer
  | TransferResume
  | TransferRetained
  | TransferSegment
  | TransferMetadata
  | TransferAck
  | TransferVerify
  | TransferReleased
  | CommitNotice
  | UseReport
  | DiscardRequest
  | DiscardReply
  | EvictionNotice
  | RecoveryMessage;

export function isForRecovery(message: DataMessage): message is RecoveryMessage {
  const { type } = message;
  if (type === 'append' || type === 'append-reply') return false;
  return type === 'range-request' || type === 'range-reply' || type.startsWith('shard-');
}

export function isBorrowed(message: DataMessage): message is BorrowedMessage {
  return message.type === 'transfer-segment' || message.type === 'shard-reply';
}

/** Whether the handler of the message may keep views of its bytes. A receiver copies the entries of an Append into its log. */
export function isKept(message: DataMessage): boolean {
  switch (message.type) {
    case 'transfer-begin':
    case 'transfer-facts':
      return true;
    case 'append':
    case 'append-reply':
    case 'commit-notice':
    case 'transfer-offer':
    case 'transfer-resume':
    case 'transfer-kept':
    case 'transfer-segment':
    case 'transfer-taken':
    case 'transfer-verify':
    case 'transfer-released':
    case 'use-report':
    case 'discard-request':
    case 'discard-reply':
    case 'eviction-notice':
    case 'shard-request':
    case 'shard-reply':
    case 'shard-suspect':
    case 'range-request':
    case 'range-reply':
      return false;
    default:
      return assertNever(message, 'data message');
  }
}

/**
 * The protocol core's interface to its shell. These methods are called in mid-operation, so none may call back into the
 * core.
 */
export interface GroupPort {
  send(to: NodeId, message: DataMessage): void;
  /** Called on the primary when the partition's entries up to `index` are committed. */
  onCommitted(position: number, index: number): void;
  /** A primary needs the bytes of a sealed segment that is only in parity shards, to send it to a learner. */
  onSegmentNeeded(position: number, number: number): void;
  /** Called on the primary when a learner has caught up from the backlog. */
  onReplayed(sentBytes: number, keptBytes: number): void;
  /** Called when a message matched no role of this node, because its sender has a different map. */
  onMisdirected(): void;
  /**
   * Called when other nodes know of committed entries that this member lacks, because it resumed from a disk that lost
   * flushed data.
   */
  onCommittedMissing(): void;
  /** Called when this node has become primary of a partition, has started serving it, or has stopped. */
  onRolesChanged(): void;
  /** Called when an internal error has made a primary restart, or a copy suspect. No change may be made from it. */
  onInternalError(report: ErrorReport): void;
}

/** Returns whether the message is steady-state replication traffic, which triggers no timed work. */
export function isRoutine(message: DataMessage): boolean {
  if (message.type === 'commit-notice' || message.type === 'range-request' || message.type === 'range-reply')
    return true;
  // Maintenance continues a discard, and runs as often during any traffic.
  if (message.type === 'discard-request' || message.type === 'discard-reply') return true;
  if (message.type === 'append') return message.askedBytes === 0;
  return message.type === 'append-reply' && message.status === 'matched' && message.pressure === 'none';
}

/** An internal error in a partition. */
export interface ErrorReport {
  readonly position: number;
  readonly error: unknown;
  readonly scope: 'change' | 'copy';
  /** The entry that has failed, if the error concerns one that other members have too. */
  readonly index?: number | undefined;
  /** Undefined if the log does not tell. */
  readonly culprit?: Culprit | undefined;
}

/** What a sender remembers of a message, without its bytes, in case that it cannot be sent. */
export interface Unsendable {
  readonly group: number;
  /** The partition, or -1 for a message of the recovery actor. */
  readonly position: number;
  /** The attempt of the learner that it is for, or 0. */
  readonly joinIndex: number;
  /** The range of its entries, which may be empty. */
  readonly firstIndex: number;
  readonly lastIndex: number;
}

export function asUnsendable(message: DataMessage): Unsendable {
  const entries = message.type === 'append' ? message.entries : [];
  const isStreamed = message.type === 'append' || message.type.startsWith('transfer-');
  return {
    group: message.group,
    position: isStreamed && 'position' in message ? message.position : -1,
    joinIndex: 'joinIndex' in message ? message.joinIndex : 0,
    firstIndex: entries[0]?.index ?? 1,
    lastIndex: entries.at(-1)?.index ?? 0,
  };
}
