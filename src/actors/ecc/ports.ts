/** What the data side of ecc mode needs of the world. Adapters implement these on sockets and threads; the simulator on virtual time. */
import type { Incarnation, NodeId } from '../../base/ids.js';
import type { Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import type { GroupMember } from '../../cluster/map/cluster-map.js';
import type { Code } from '../../cluster/code-layout.js';
import type { DataReport } from '../../cluster/leases/heartbeat.js';
import type { ErasureCodec } from '../../erasure/erasure-codec.js';
import type { DataMessage } from '../../replication/messages.js';
import type { SegmentLayout } from '../../store/segments/layout.js';
import type { MemoryRules } from '../../store/reclaim/memory-cap.js';
import type { ScriptEngine } from '../../store/scripts.js';
import type { KeyWatch } from '../../store/watch/key-watch.js';
import type { CompressionOptions } from '../compression/compression.js';
import type { ControlRequests } from '../control/control-options.js';
import type { PublishedGrant } from '../control/ecc/lease-memory.js';
import type { WrittenSnapshot } from '../control/snapshots/snapshot-keeper.js';
import type { Forwarder } from '../data/request-router.js';
import type { SnapshotFiles } from '../data/snapshot-files.js';
import type { PieceSizes } from '../data/piece-sizes.js';
import type { RebuildPriority } from '../recovery/rebuild-scheduler.js';
import type { RebuildPool } from '../recovery/segment-solver.js';
import type { Scheduler } from '../runtime/scheduler.js';
import type { DiskDeps } from './disk/checkpoints.js';
import type { BufferPool } from '../../base/buffer-pool.js';
import type { RestoredImages } from './restored-images.js';
import type { newGroupReplica } from './replica.js';

export interface DataPeer {
  readonly nodeId: NodeId;
  /** host:port */
  readonly dataAddress: string;
}

/**
 * One connection a pair and direction: what this node hears comes over connections that it makes, what it says goes over those that
 * others make. Messages of one connection arrive in order and once; when it breaks, those under way are lost.
 */
export interface DataLinks {
  /** Whom to hear; others are dropped, and not spoken to any more. */
  setPeers(peers: readonly DataPeer[]): void;
  /**
   * Sends with everything else of this turn. Dropped without a connection. Bytes in `message` must not change any more, but for two cases: those of a bulk
   * message are borrowed until this returns, and entries until the link lets the node's buffer pool resume.
   */
  send(to: NodeId, message: DataMessage): void;
  /** Bytes handed over for `to` that its socket has not taken yet. */
  backlogBytes(to: NodeId): number;
  /** The process life that hears what is sent to `nodeId`; undefined while there is none. */
  connectedTo(nodeId: NodeId): Incarnation | undefined;
  close(): Promise<void>;
}

export interface DataLinkHandler {
  /**
   * Messages that arrived together, in order, from the process life that the handshake has proven. Their bytes are borrowed until this
   * returns, unless `isKept` says otherwise.
   */
  onMessages(from: GroupMember, messages: readonly DataMessage[]): void;
  /** `peer` hears this node over a new connection; all that was sent over an earlier one may be lost. */
  onConnected(peer: GroupMember): void;
  onDisconnected(peer: GroupMember): void;
  /** This node hears `peer` over a new connection, or has lost one: what `peer` was sending over the one before may be lost. */
  onIncoming(peer: GroupMember): void;
}

export interface SegmentRebuilder {
  /**
   * Gives the bytes of sealed segments of a partition back to its store; they are there in the turn in which it resolves. Segments
   * that are there or gone by then are none to it. Rejects with a DcacheError when they could not be rebuilt in reasonable time.
   * @param priority urgent if left out.
   */
  rebuild(position: number, numbers: readonly number[], priority?: RebuildPriority): Promise<void>;
}

/** The code of a cluster: the codec in this thread, and whatever runs its larger jobs. */
export interface Coding {
  readonly codec: ErasureCodec;
  readonly pool: RebuildPool;
}

/** What it tells the control thread, and the node. */
export interface ShardStoreEvents {
  /** `onTaken` is called when it has been handled. */
  submit(requests: ControlRequests, onTaken: () => void): void;
  /** What the next heartbeats say. */
  report(report: DataReport): void;
  /** The cut is durable, or could not be written. */
  onSnapshotWritten(written: WrittenSnapshot | undefined): void;
  /** The state cannot be what it should be: the node must not go on. */
  onFailure(error: unknown): void;
}

export interface ShardStoreDeps extends ShardStoreEvents {
  readonly self: GroupMember;
  readonly scheduler: Scheduler;
  /** Wall clock, ms since 1970: what decides on expiry. */
  readonly wallMs: () => number;
  readonly forwarder: Forwarder;
  /** The lease, as the control thread publishes it; on the scheduler's clock. */
  readonly readGrant: () => PublishedGrant;
  /** Processor time that this process has taken so far. */
  readonly processorMs: () => number;
  /** Undefined: values are stored as they are. */
  readonly compression?: CompressionOptions | undefined;
  /** Undefined: scripts are refused. */
  readonly scripts?: ScriptEngine | undefined;
  /** As the leases reckon with it; the default if left out. */
  readonly driftPercent?: number;
  /** Who wants to hear of keys; undefined: nobody ever does. */
  readonly watch?: KeyWatch | undefined;
  readonly files: SnapshotFiles;
  /** What earlier lives have left on the disk; left out: nothing. */
  readonly restoredImages?: RestoredImages;
  /** For log entries. The data links must use the same pool. By default nothing is recycled. */
  readonly buffers?: BufferPool;
  /** Left out: nothing is written while the node runs. */
  readonly disk?: DiskDeps;
  /** Most that this node sends to learners, bytes a second; Infinity: as fast as links take it. */
  readonly recoveryRate: number;
  /** For this node: everything that the data side holds. */
  readonly memoryRules: MemoryRules;
  /** The node's existing share of the cluster does not fit. Returns whether `memoryRules.maxBytes` has been raised. */
  readonly tryRaiseCap?: (neededBytes: number, isRefilling: boolean) => boolean;
  /** That it was started with. */
  readonly code: Code;
  /** How large values are cut; by LIMITS if left out. */
  readonly pieceSizes?: PieceSizes;
  /** Between two scrubs of everything that is here; 0: none by itself. */
  readonly scrubIntervalMs: number;
  /** Segments of a holder that has been away for so long are rebuilt before they are asked for; 0: never. */
  readonly rebuildDelayMs: number;
  /** Reads are confirmed by the other members of the partition; left out: the lease is enough. */
  readonly confirmsReads?: boolean;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Called once, when the groups are known. */
  openCoding(k: number, m: number): Coding;
  /** Sizes of segments, for tests. */
  readonly layout?: SegmentLayout;
  /** Another protocol core, for tests. */
  readonly newReplica?: typeof newGroupReplica;
}
