/**
 * Defines the inputs of the control actor: its settings, its I/O dependencies, and the requests from the main thread.
 */
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/log.js';
import type { Liveness } from '../../base/progress.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { EccTimings } from '../../core/cluster/leases/ecc-timings.js';
import type { SavedIncarnation } from '../../core/cluster/leases/heartbeat.js';
import type { HeldLease } from '../../core/cluster/leases/lease-holder.js';
import type { LossPolicy } from '../../core/cluster/loss/losses.js';
import type { Founder, NodeIdentity } from '../../core/cluster/membership/node-identity.js';
import type { UsableBytes } from '../../core/cluster/placement/layout.js';
import type { RaftLog } from '../../core/raft/log-store.js';
import { MIN_TRANSFER_BYTES, handOver } from '../runtime/hand-over.js';
import type { SnapshotFile, SnapshotFiles } from '../snapshots/snapshot-files.js';
import type { PeerTransport } from './ports.js';
import type { SnapshotPolicy } from './snapshots/snapshot-store.js';

export interface ControlTimings {
  readonly tickMs: number;
  readonly heartbeatTicks: number;
  readonly electionTicks: number;
  /** The main thread counts as hung if it has not run for this long. The value is longer than an election takes. */
  readonly hangMs: number;
}

/** Limits on the data in flight. RaftConfig documents each field. */
export interface FlowLimits {
  readonly maxAppendBytes: number;
  readonly maxInflightAppends: number;
  readonly maxInflightBytes: number;
  readonly maxUncommittedBytes: number;
  readonly maxCommittedBytesPerReady: number;
}

export const DEFAULT_FLOW: FlowLimits = {
  maxAppendBytes: LIMITS.maxAppendBytes,
  maxInflightAppends: LIMITS.maxInflightAppends,
  maxInflightBytes: LIMITS.maxInflightAppendBytes,
  maxUncommittedBytes: LIMITS.maxUncommittedBytes,
  maxCommittedBytesPerReady: LIMITS.maxCommittedBytesPerReady,
};

/** The options of ecc mode, as plain data. */
export interface EccOptions {
  /** The numbers of data (`k`) and parity (`m`) positions in a group. */
  readonly k: number;
  readonly m: number;
  /** Whether a new cluster may get another code that survives a zone. Defaults to false. */
  readonly isCodeDefault?: boolean;
  readonly timings: EccTimings;
  /** The number of groups per node in a new cluster. Defaults to GROUPS_PER_NODE. */
  readonly groupsPerNode?: number;
  /** The simulator sets it, because its segments are smaller. */
  readonly usableBytes?: UsableBytes;
  /** How long the size of a shard position must last to move others. Only simulations shorten it. */
  readonly sizesLastMs?: number;
  /** How this node handles a lost group while it is leader. Defaults to `wait`. */
  readonly onLoss?: LossPolicy;
  /**
   * How long a node may be down before this node, as leader, reassigns its shard positions and revokes its vote. 0 or
   * omitted means never.
   */
  readonly replaceAfterMs?: number;
  /** This node's failure domain (cluster/placement/zones.ts). Defaults to empty. */
  readonly zone?: string;
  /**
   * The saved incarnations that heartbeats report until the main thread's first report. An incarnation that names none
   * may cause a cold start.
   */
  readonly resumes?: readonly SavedIncarnation[];
}

/** The settings of the control actor, as plain data. */
export interface ControlOptions {
  /** This node's addresses and names. The raft id and cluster id are filled in from the log. */
  readonly nodeIdentity: NodeIdentity;
  /** The founding members. */
  readonly founders: readonly Founder[];
  /** Whether this node replaces the member of the same name even though its address differs. Defaults to false. */
  readonly replaces?: boolean;
  readonly timings: ControlTimings;
  /** Defaults to the values in LIMITS. */
  readonly flow?: FlowLimits;
  readonly seed: number;
  readonly snapshots: SnapshotPolicy;
  /** Set only in ecc mode. */
  readonly ecc?: EccOptions;
}

export interface ControlDeps {
  readonly log: RaftLog;
  /**
   * Shared memory in which the log-writing thread publishes its activity (log-watch.ts). Omitted if the control thread
   * writes the log itself.
   */
  readonly logActivity?: SharedArrayBuffer;
  /** Returns the fastest write to the log since the last call, in raft mode, where clients wait for those. */
  readonly takeFlushMs?: (() => number | undefined) | undefined;
  /** Checks that the files of the log, and this snapshot, are still in place. A simulated disk has no such check. */
  readonly checkFiles?: (snapshot: SnapshotFile | undefined) => Promise<LogFaults>;
  readonly transport: PeerTransport;
  readonly files: SnapshotFiles;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  /** Returns 32 fresh hexadecimal digits. Called at most once per election won before the cluster exists. */
  readonly newClusterId: () => string;
  /** Returns counters that change several times within `timings.hangMs` as long as the main thread is running. */
  readonly mainLiveness: () => Liveness;
  /** Returns whether the main thread runs or waits for a CPU. */
  readonly isMainRunnable?: (() => boolean) | undefined;
  /** Publishes to the main thread the lease under which this node may reply from local state (ecc mode). */
  readonly publishLease: (lease: HeldLease) => void;
  /** Closes the log and the transport. Called last. */
  readonly close: () => Promise<void>;
}

/** The main thread's requests from one event-loop iteration. */
export interface ControlRequests {
  readonly proposals: readonly { readonly ticket: number; readonly data: Uint8Array<ArrayBuffer> }[];
  /** Read tickets. Each covers all reads of one event-loop iteration. */
  readonly reads: readonly number[];
  /** The index up to which the state machine has applied the log. */
  readonly applied: number;
  readonly replay?: ReplayRequest;
  /** Asks a leader to hand over to one of these voters, because its store is suspect. */
  readonly handOverTo?: readonly number[];
}

/** Asks for a part of the committed log again. It is answered by `replay-start` or `replay`. */
export interface ReplayRequest {
  readonly ticket: number;
  /** The first entry that is wanted, or 0 for the snapshot. */
  readonly fromIndex: number;
}

/** Returns the bytes that a batch of requests occupies in the control actor's mailbox. */
export function requestsBytes({ proposals }: ControlRequests): number {
  return proposals.reduce((sum, { data }) => sum + data.byteLength, 0);
}

/** Marks the proposal buffers of a large batch for transfer, so that they change owner instead of being copied. */
export function markForTransfer(requests: ControlRequests): ControlRequests {
  if (requestsBytes(requests) < MIN_TRANSFER_BYTES) return requests;
  return handOver(
    requests,
    requests.proposals.map(({ data }) => data.buffer),
  );
}

/** Describes a file that the next start needs and may not find. */
export interface FileFault {
  readonly path: string;
  /** Completes a sentence that begins with the path. */
  readonly problem: string;
  /** False if only the check has failed. */
  readonly isLost: boolean;
}

export interface LogFaults {
  readonly log: readonly FileFault[];
  readonly snapshot: FileFault | undefined;
}

export interface FileCheck {
  readonly faults: readonly FileFault[];
  /** Whether a snapshot is being written that replaces a lost one. */
  readonly isRewriting: boolean;
}
