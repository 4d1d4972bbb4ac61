/**
 * Defines the I/O interfaces of the data side in ecc mode. Adapters implement them with sockets and threads, and the
 * simulator implements them on virtual time.
 */
import type { BufferPool } from '../../base/buffer-pool.js';
import type { Incarnation, NodeId } from '../../base/ids.js';
import type { Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { Code } from '../../core/cluster/code-layout.js';
import type { DataReport } from '../../core/cluster/leases/heartbeat.js';
import type { GroupMember } from '../../core/cluster/map/cluster-map.js';
import type { ErasureCodec } from '../../core/erasure/erasure-codec.js';
import type { FoldPool } from '../../core/replication/fold-queue.js';
import type { DataMessage, Unsendable } from '../../core/replication/messages.js';
import type { newGroupReplica } from '../../core/replication/replica.js';
import type { MemoryRules } from '../../core/store/reclaim/memory-limiter.js';
import type { ScriptEngine } from '../../core/store/scripts.js';
import type { SegmentLayout } from '../../core/store/segments/layout.js';
import type { KeyWatch } from '../../core/store/watch/key-watch.js';
import type { CompressionOptions } from '../compression/compression.js';
import type { ControlRequests } from '../control/control-options.js';
import type { PublishedLease } from '../control/ecc/lease-memory.js';
import type { PieceSizes } from '../data/piece-sizes.js';
import type { Forwarder } from '../data/request-router.js';
import type { WorkingMemory } from '../../service/working-memory.js';
import type { IssuerDeps } from '../data/writes-in-doubt.js';
import type { RebuildPool } from '../recovery/segment-solver.js';
import type { WrittenSnapshot, SnapshotFiles } from '../snapshots/snapshot-files.js';
import type { DiskDeps } from './disk/disk-deps.js';
import type { RestoredImages } from './restored-images.js';
import type { Containment } from '../../service/containment/containment.js';
import type { DataPeer } from '../../core/cluster/view.js';

/**
 * The data links, with one connection per node pair and direction. This node receives on the connections that it opens,
 * and sends on those that its peers open. A connection delivers messages in order and once. If it breaks, the messages
 * in flight are lost.
 */
export interface DataLinks {
  /** Sets the peers to receive from. All others are disconnected and are no longer sent to. */
  setPeers(peers: readonly DataPeer[]): void;
  /**
   * Sends the message with all others of this event-loop iteration, or drops it if there is no connection. The bytes in
   * `message` must never change afterwards, with two exceptions: those of a `BorrowedMessage` are borrowed until this call
   * returns, and entries are borrowed until the link lets the node's buffer pool resume.
   */
  send(to: NodeId, message: DataMessage): void;
  /** Returns the bytes queued for `to` that its socket has not accepted yet. */
  unsentBytes(to: NodeId): number;
  /** Returns the incarnation that receives the messages sent to `nodeId`, or undefined if none is connected. */
  connectedTo(nodeId: NodeId): Incarnation | undefined;
  /** Returns whether both directions are connected and the peer answers keepalives, also while the links are idle. */
  isResponsive(nodeId: NodeId): boolean;
  close(): Promise<void>;
}

export interface DataLinkHandler {
  /**
   * Handles messages that arrived together, in order, from the incarnation verified by the handshake. Their bytes are
   * borrowed until this call returns, unless `isKept` says otherwise.
   */
  onMessages(from: GroupMember, messages: readonly DataMessage[]): void;
  /**
   * Called when `peer` starts receiving from this node on a new connection. Anything sent on an earlier connection may
   * be lost.
   */
  onConnected(peer: GroupMember): void;
  onDisconnected(peer: GroupMember): void;
  /** Called when an internal error has kept a message from being encoded here, or read by `to`. It is not repeated. */
  onUnsendable(to: GroupMember, message: Unsendable, error: unknown): void;
  /**
   * Called when the connection on which this node receives from `peer` is replaced or lost. Anything that `peer` was
   * sending on the previous one may be lost.
   */
  onIncoming(peer: GroupMember): void;
}

/** A cluster's erasure code: the codec on this thread, and the pool that runs its larger jobs. */
export interface Coding {
  readonly codec: ErasureCodec;
  readonly pool: RebuildPool;
  /** Without it, all folds run inline. */
  readonly foldPool?: FoldPool | undefined;
}

/** The shard store's outputs to the control thread and the node. */
export interface ShardStoreEvents {
  /** Submits requests to the control thread. `onHandled` is called once it has handled them. */
  submit(requests: ControlRequests, onHandled: () => void): void;
  /** Sets the content of the next heartbeats. */
  report(report: DataReport): void;
  /** Reports that the snapshot is durable, or could not be written. */
  onSnapshotWritten(written: WrittenSnapshot | undefined): void;
  /** Reports an inconsistent state, after which the node must stop. */
  onFailure(error: unknown): void;
}

export interface ShardStoreDeps extends ShardStoreEvents {
  readonly self: GroupMember;
  readonly scheduler: Scheduler;
  /** Returns the wall-clock time in ms since 1970, which decides expiry. */
  readonly wallMs: () => number;
  readonly forwarder: Forwarder;
  readonly containment: Containment;
  readonly issuer?: IssuerDeps | undefined;
  /** Reads the lease that the control thread publishes. Its times are on the scheduler's clock. */
  readonly readLease: () => PublishedLease;
  /** Returns the CPU time that this process has used so far. */
  readonly cpuTimeMs: () => number;
  /** If undefined, values are stored uncompressed. */
  readonly compression?: CompressionOptions | undefined;
  /** If undefined, scripts are refused. */
  readonly scripts?: ScriptEngine | undefined;
  /** The clock drift that leases allow for. If omitted, the default applies. */
  readonly driftPercent?: number;
  /** The table of key watchers, or undefined if there never are any. */
  readonly watch?: KeyWatch | undefined;
  readonly files: SnapshotFiles;
  /** The images that earlier incarnations left on disk. Defaults to none. */
  readonly restoredImages?: RestoredImages;
  /** The pool for log entries. The data links must use the same pool. By default nothing is recycled. */
  readonly buffers?: BufferPool;
  /** If omitted, nothing is written to disk while the node runs. */
  readonly disk?: DiskDeps;
  /**
   * The maximum rate at which this node sends to learners, in bytes per second. Infinity means as fast as the links
   * allow.
   */
  readonly recoveryRate: number;
  /** This node's memory rules, which cover everything that the data side holds. */
  readonly memoryRules: MemoryRules;
  /** Returns the setting `min-replicas-to-write`, which defaults to 0. */
  readonly minReplicas?: () => number;
  /** Returns the start of the pause of expiry, if there is one. */
  readonly pausedSinceMs?: () => number | undefined;
  /**
   * Called when the node's existing share of the cluster does not fit. Returns whether `memoryRules.maxBytes` has been
   * raised.
   */
  readonly tryRaiseLimit?: (neededBytes: number, isResyncing: boolean) => boolean;
  /**
   * Is called with the memory that the node's initial data needs, until that data is fully loaded. Returns whether it has
   * raised the memory limit, so that none of that data is evicted.
   */
  readonly keepLoaded?: (neededBytes: number, isComplete: boolean) => boolean;
  /** The erasure code that the node was started with. */
  readonly code: Code;
  /** How large values are split. Defaults to the values in LIMITS. */
  readonly pieceSizes?: PieceSizes;
  readonly workingMemory: WorkingMemory;
  /** The interval between full scrubs of this node's data. 0 disables automatic scrubs. */
  readonly scrubIntervalMs: number;
  /** After a holder has been down this long, its segments are rebuilt proactively. 0 means never. */
  readonly rebuildDelayMs: number;
  /** Whether reads are confirmed by the other members of the partition. By default the lease suffices. */
  readonly confirmsReads?: boolean;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Called once, when the groups are known. */
  openCoding(k: number, m: number): Coding;
  /** Overrides the segment sizes, for tests. */
  readonly layout?: SegmentLayout;
  /** Substitutes another protocol core, for tests. */
  readonly newReplica?: typeof newGroupReplica;
}
