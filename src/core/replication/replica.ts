/**
 * The interface of the protocol core for the data side. It is implemented by replication/group-replica.ts and
 * replication/primary.ts, and by fakes in tests.
 */
import { assert } from '../../base/assert.js';
import type { ClusterId } from '../../base/ids.js';
import { type Group, type GroupMember, shardPositionOf } from '../cluster/map/cluster-map.js';
import type { ValueCompressor } from '../compression/value-compressor.js';
import type { ErasureCodec } from '../erasure/erasure-codec.js';
import type { WriteId } from '../../protocol/write-ids.js';
import { seedOfCluster, SipKeyHash } from '../store/index/key-hash.js';
import type { RecordObserver } from '../store/segments/location-commands.js';
import type { SegmentStore } from '../store/segments/segment-store.js';
import type { FoldQueue } from './fold-queue.js';
import type { GroupHoldings } from './group-image.js';
import type { GroupJournal } from './group-journal.js';
import { GroupReplica } from './group-replica.js';
import type { AddressSpace } from './memory/address-space.js';
import type { NodeMemory } from './memory/node-memory.js';
import type { Pressure } from './memory/pressure.js';
import type { GroupPort } from './messages.js';
import type { Note, Notes } from './notes.js';
import type { Primary } from './primary.js';
import type { TransferPace } from './resync/transfer-pace.js';

/** A partition as seen by its primary. */
export interface PrimaryPartition
  extends
    Pick<Primary, 'recorded' | 'completions' | 'logCompletions' | 'isActing' | 'isDiskFull' | 'requestFlush'>,
    Readonly<Pick<Primary, 'changeCount' | 'loggedChangeCount' | 'restarts' | 'isInterrupted' | 'hasTakenOver'>>,
    Pick<Primary, 'resume' | 'setMaintenancePaused'> {
  /**
   * The newest state, including uncommitted changes. It may be modified only inside `change`, and only while serving.
   */
  readonly store: SegmentStore;
  /** Whether requests may be executed and answered now. */
  readonly serving: boolean;
  /** Whether there is no other member, in which case acknowledgements need the lease. */
  readonly isSoleMember: boolean;
  readonly lastIndex: number;
  readonly commitIndex: number;
  /** With journals, the index up to which entries survive a power failure. Otherwise the commit index. */
  readonly durableIndex: number;
  /** Whether so much is uncommitted that writes must wait (backpressure). */
  readonly isFull: boolean;
  /**
   * Lets `work` change the store, and logs the changes. The returned `index` is what the reply must wait for, or 0 if
   * nothing changed. Call it only while serving.
   * @param isOneStep Whether other members must get the change atomically, despite any failure. The change may be at
   *   most LIMITS.maxTransactionBytes.
   * @param sharesEntry See `Primary.change`.
   */
  change<Result>(
    work: () => Result,
    isOneStep?: boolean,
    sharesEntry?: boolean,
  ): { readonly result: Result; readonly index: number };
  /**
   * Deletes all keys with a single entry, however many there are. The reply must wait for `index`. Call it only while
   * serving.
   */
  removeAllKeys(id?: WriteId, isOnlyBatch?: boolean): { readonly removed: number; readonly index: number };
  /** Logs only the store's time and clock offset. Call it only while serving. */
  logTime(): void;
  readonly versions: Pick<
    Primary['versions'],
    'nextVersion' | 'versionAt' | 'skipVersions' | 'uncommittedIndexOf' | 'lastChangeOf' | 'isInOpenEntry'
  >;
  /** The newest notes, which only `setNote` changes. */
  readonly notes: Notes;
  /** Whether a learner's stream cannot start before staged batches have ended. */
  readonly delaysResync: boolean;
  /** Sets or removes a note, inside `change`. It is logged even if it changes nothing. */
  setNote(name: string, note: Note | undefined): void;
  /** See the methods of `Primary`. */
  observe(observer: RecordObserver | undefined): void;
  delaysLargeWrite(key: Uint8Array): boolean;
  setFenced(isFenced: boolean): void;
  readonly memory: PartitionMemory;
  readonly discards: Pick<Primary['discards'], 'isPending' | 'awaited' | 'step'>;
}

/** The memory available to a partition's writes across all of its members (memory/primary-memory.ts). */
export interface PartitionMemory {
  /** The maximum cost of a change now. Infinity if no member has a memory limit and address space is ample. */
  readonly allowanceBytes: number;
  /** The highest memory pressure among the members and the address space. */
  readonly pressure: Pressure;
  readonly addressSpace: Pick<AddressSpace, 'isShort' | 'pressure' | 'onReclaim'>;
  /** By how much consumers may make the partition grow while other writes are refused. */
  readonly consumerReserveBytes: number;
  /** Whether every member that is short of memory lets growing writes continue (I213). */
  readonly isSlackLent: boolean;
  /** Outdates the members' reports after a change of the limit or the policy. A lowered limit also voids their grants. */
  onRulesChanged(isLowered: boolean, nowMs: number): void;
  /** Whether a release of memory is still in progress. */
  readonly isReleasing: boolean;
  /** Whether eviction may continue meanwhile. */
  readonly mayEvictAhead: boolean;
  /** The bytes that this node will gain when the release completes. */
  readonly releasingBytes: number;
  /** The memory that cleaning was denied for a segment larger than the reserve, or 0. */
  readonly deniedBytes: number;
  /** Whether cleaning and eviction may continue now. */
  readonly mayClean: boolean;
  /** See `PrimaryMemory`. */
  readonly mayEvictEarly: boolean;
  /** Whether another member is short of memory. */
  readonly isMemberShort: boolean;
  /** Whether background work may take memory on all members. */
  readonly hasHeadroom: boolean;
  /** Whether a member is short of memory that cleaning can still free. */
  readonly hasDeferredBytes: boolean;
  /** Whether entries are kept for an absent holder. */
  readonly keepsBacklog: boolean;
  /** Whether a member is full and cannot free memory itself, so that this partition must. */
  readonly isReclaimRequested: boolean;
  /** Whether a member is short of memory and may soon need this partition's help. */
  readonly mayGetReclaimRequest: boolean;
  /** Reports whether this partition was able to free memory for that member. */
  onHelped(hasFreed: boolean): void;
  /** Reports that the partition is being written to, and returns its share of the node's allowance of dead bytes. */
  claimDeadBytes(nowMs: number): number;
  /** Returns whether every member has reported its memory state since `sinceMs`. */
  isKnownSince(sinceMs: number): boolean;
  /** Like `isKnownSince`, but also for the learners that wait for evictions. */
  areNeedsKnownSince(sinceMs: number): boolean;
  /**
   * Asks all members for their memory state, because a change that costs `bytes` is waiting. Returns whether a request
   * was sent now.
   */
  ask(bytes: number, nowMs: number): boolean;
  /** Gives unused grants back to the members, and returns whether there is something to send. */
  maybeReturnGrants(nowMs: number): boolean;
}

/** This node's part in one group. */
export interface Replica extends Omit<Pick<GroupReplica, keyof GroupReplica>, 'primary'> {
  primary(position: number): PrimaryPartition | undefined;
}

/** The settings and resources shared by a node's replicas. */
export interface ReplicaSpec {
  readonly self: GroupMember;
  readonly k: number;
  readonly m: number;
  readonly clusterId: ClusterId;
  /** See cluster/version-origin.ts. Defaults to 0. */
  readonly versionOrigin?: number | undefined;
  /** The codec for (k, m). */
  readonly codec: ErasureCodec;
  /** The node's queue for that code. Without it, all folds run inline. */
  readonly foldQueue?: FoldQueue | undefined;
  readonly memory: NodeMemory;
  /** The compressor, which knows the compression dictionaries. */
  readonly compressor: ValueCompressor;
  /** The rate limiter for transfers to learners. */
  readonly pace: TransferPace;
  /** Specific to one replica: the data that an earlier incarnation left for its shard position. */
  readonly inherited?: GroupHoldings | undefined;
  /** Specific to one replica: its group's journal. */
  readonly journal?: GroupJournal | undefined;
}

export function newGroupReplica(group: Group, spec: ReplicaSpec, port: GroupPort): Replica {
  const { clusterId, ...parts } = spec;
  assert(shardPositionOf(group, spec.self.nodeId) >= 0, 'a node has a role in every group in which it has a position');
  return new GroupReplica({ ...parts, port, hash: new SipKeyHash(seedOfCluster(clusterId)) }, group);
}
