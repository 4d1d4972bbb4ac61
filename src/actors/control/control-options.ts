/** What a control actor is given: its settings, the parts that connect it with the world, and its work from the main thread. */
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/log.js';
import type { EccTimings } from '../../cluster/leases/ecc-timings.js';
import type { SavedIncarnation } from '../../cluster/leases/heartbeat.js';
import type { LeaseGrant } from '../../cluster/leases/lease-holder.js';
import type { LossPolicy } from '../../cluster/loss/losses.js';
import type { Founder, NodeIdentity } from '../../cluster/membership/node-identity.js';
import type { RaftLog } from '../../raft/log-store.js';
import type { SnapshotFiles } from '../data/snapshot-files.js';
import { HANDED_OVER_BYTES, handOver } from '../runtime/hand-over.js';
import type { Scheduler } from '../runtime/scheduler.js';
import type { PeerTransport } from './ports.js';
import type { SnapshotPolicy } from './snapshots/snapshot-keeper.js';

export interface ControlTimings {
  readonly tickMs: number;
  readonly heartbeatTicks: number;
  readonly electionTicks: number;
  /** A main thread that has not run for so long is taken for hung. Longer than an election takes. */
  readonly hangMs: number;
}

/** What is under way at a time; see RaftConfig for each. */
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

/** Plain data. */
export interface EccOptions {
  /** Data and parity positions of a group. */
  readonly k: number;
  readonly m: number;
  readonly timings: EccTimings;
  /** For each node of a new cluster so many; GROUPS_PER_NODE if left out. */
  readonly groupsPerNode?: number;
  /** What this node does about a lost group while it leads; `wait` if left out. */
  readonly onLoss?: LossPolicy;
  /** How long a node is away until this node, while it leads, gives its places to others and takes its vote; 0 or left out: for ever. */
  readonly replaceAfterMs?: number;
  /** What fails together with this node (cluster/placement/zones.ts); empty if left out. */
  readonly zone?: string;
  /** What heartbeats say of them until the main thread reports: a life that names none may lead to a cold start. */
  readonly resumes?: readonly SavedIncarnation[];
}

/** Plain data. */
export interface ControlOptions {
  /** This node's addresses and names; raft id and cluster id are filled in from the log. */
  readonly speaker: NodeIdentity;
  /** First members. */
  readonly founders: readonly Founder[];
  /** Whether it is to take the place of the node of its name though it comes from another address; false if left out. */
  readonly replaces?: boolean;
  readonly timings: ControlTimings;
  /** Those of LIMITS if left out. */
  readonly flow?: FlowLimits;
  readonly seed: number;
  readonly snapshots: SnapshotPolicy;
  /** In ecc mode only. */
  readonly ecc?: EccOptions;
}

export interface ControlDeps {
  readonly log: RaftLog;
  /** Where the thread that writes the log publishes what it does (log-watch.ts). Left out if the control thread writes it. */
  readonly logActivity?: SharedArrayBuffer;
  readonly transport: PeerTransport;
  readonly files: SnapshotFiles;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  /** 32 fresh hexadecimal digits; called at most once per election won before there is a cluster. */
  readonly newClusterId: () => string;
  /** Changes several times within `timings.hangMs` as long as the main thread runs. */
  readonly mainLiveness: () => number;
  /** In ecc mode: shows the main thread until when this node may answer by itself. */
  readonly publishLease: (grant: LeaseGrant) => void;
  /** Releases log and transport; called last. */
  readonly close: () => Promise<void>;
}

/** One turn's worth of work from the main thread. */
export interface ControlRequests {
  readonly proposals: readonly { readonly ticket: number; readonly data: Uint8Array<ArrayBuffer> }[];
  /** Each ticket stands for all reads of one turn. */
  readonly reads: readonly number[];
  /** The state machine has applied up to here. */
  readonly applied: number;
}

/** Bytes that a batch of work holds in the control actor's mailbox. */
export function weighRequests({ proposals }: ControlRequests): number {
  return proposals.reduce((sum, { data }) => sum + data.byteLength, 0);
}

/** Large entries change owner. */
export function forAnotherThread(requests: ControlRequests): ControlRequests {
  if (weighRequests(requests) < HANDED_OVER_BYTES) return requests;
  return handOver(
    requests,
    requests.proposals.map(({ data }) => data.buffer),
  );
}
