/** The protocol core as the data side uses it: replication/group-replica.ts and replication/primary.ts, or fakes in tests. */
import { assert } from '../../base/assert.js';
import type { ClusterId } from '../../base/ids.js';
import { type Group, type GroupMember, shardPositionOf } from '../../cluster/map/cluster-map.js';
import type { ValuePacker } from '../../compression/value-packer.js';
import type { ErasureCodec } from '../../erasure/erasure-codec.js';
import type { GroupHoldings } from '../../replication/group-image.js';
import type { GroupJournal } from '../../replication/group-journal.js';
import { GroupReplica } from '../../replication/group-replica.js';
import type { GroupPort } from '../../replication/messages.js';
import type { NodeMemory, Pressure } from '../../replication/node-memory.js';
import type { TransferPace } from '../../replication/transfer-pace.js';
import { seedOfCluster, SipKeyHash } from '../../store/index/key-hash.js';
import type { SegmentStore } from '../../store/segments/segment-store.js';

/** A partition as its primary has it. */
export interface LedPartition {
  /** The newest state, uncommitted changes included. Changed inside `change` only, and there only while serving. */
  readonly store: SegmentStore;
  /** Whether requests may be decided and answered now. */
  readonly serving: boolean;
  /** There is no other member: what is acknowledged needs the lease. */
  readonly isAlone: boolean;
  readonly lastIndex: number;
  readonly commitIndex: number;
  /** No power cut undoes the entries up to here, where there are journals; else the commit index. */
  readonly durableIndex: number;
  /** So much is uncommitted that no writes should be taken now. */
  readonly isFull: boolean;
  /**
   * Lets `work` decide and change the store, and logs what it did. `index`: what the answer waits for; 0 when nothing has changed.
   * Only while serving. @param isOneStep other members get all of it or nothing, whatever fails; for changes of at most
   * LIMITS.maxTransactionBytes
   */
  change<Result>(work: () => Result, isOneStep?: boolean): { readonly result: Result; readonly index: number };
  /** Ends all keys by one entry, whatever there is; what they leave is cleared away by upkeep. The answer waits for `index`. Only while serving. */
  endAllKeys(): { readonly removed: number; readonly index: number };
  /** Logs the store's time and clock offset, and nothing else. Only while serving. */
  logTime(): void;
  /** The version that a new value of a key with this tag takes, larger than all that it has had. */
  nextVersion(tag: number): number;
  /** Index of the last uncommitted change of something with this tag, 0 if there is none. */
  uncommittedIndexOf(tag: number): number;
  readonly memory: PartitionMemory;
}

/** Memory for the writes of a partition, at all of its members (replication/primary-memory.ts). */
export interface PartitionMemory {
  /** What a change may cost now. Infinity where nobody has a cap. */
  readonly allowanceBytes: number;
  /** Of the member that is worst off. */
  readonly pressure: Pressure;
  /** By how much consumers may make the partition grow while other writes are refused. */
  readonly consumerReserveBytes: number;
  /** Whether values may grow by a change that costs so much. */
  hasSpaceFor(bytes: number): boolean;
  /** What was set off to free memory is still under way. */
  readonly isReleasing: boolean;
  /** Bytes that come free here when it is over. */
  readonly releasingBytes: number;
  /** Memory that cleaning was denied for a larger segment than there is a reserve for; 0: none. */
  readonly deniedBytes: number;
  /** A member is full and has nothing to make room with itself: this partition has to. */
  readonly isCalledOn: boolean;
  /** A member is short, and may come to that. */
  readonly mayBeCalledOn: boolean;
  /** It has, or had nothing to make room with either. */
  onHelped(hasGained: boolean): void;
  /** Every member has told how it stands since `sinceMs`. */
  isKnownSince(sinceMs: number): boolean;
  /** A change that costs `bytes` waits: all members are asked how they stand. Whether any was asked now. */
  ask(bytes: number, nowMs: number): boolean;
}

/** This node's part in one group. */
export interface Replica extends Omit<Pick<GroupReplica, keyof GroupReplica>, 'primary'> {
  primary(position: number): LedPartition | undefined;
}

/** What the replicas of a node have in common. */
export interface ReplicaSpec {
  readonly self: GroupMember;
  readonly k: number;
  readonly m: number;
  readonly clusterId: ClusterId;
  /** Of (k, m). */
  readonly codec: ErasureCodec;
  readonly memory: NodeMemory;
  /** Knows with what values are packed. */
  readonly packer: ValuePacker;
  /** Of what is sent to learners. */
  readonly pace: TransferPace;
  /** Of one replica: what an earlier life has left of its place. */
  readonly inherited?: GroupHoldings | undefined;
  /** Of one replica. */
  readonly journal?: GroupJournal | undefined;
}

export function newGroupReplica(group: Group, spec: ReplicaSpec, port: GroupPort): Replica {
  const { clusterId, ...parts } = spec;
  assert(shardPositionOf(group, spec.self.nodeId) >= 0, 'a node has a part in groups in which it has a place');
  return new GroupReplica({ ...parts, port, hash: new SipKeyHash(seedOfCluster(clusterId)) }, group);
}
