/**
 * Defines the reports on a cluster and its nodes, as used by `dcache cluster status` and other callers of the Cluster
 * service.
 */
import type { JobReport } from '../../base/scheduling/jobs.js';
import type { ParityDisk } from '../../core/cluster/leases/heartbeat.js';
import type { NodeLatency } from '../../core/cluster/health/node-health.js';
import type { MapReport } from '../../core/cluster/map/map-report.js';
import type { Transfer } from '../../core/recovery/recovery-progress.js';
import type { ContainmentReport, ErrorSummary } from './containment-report.js';

/** The figures of one node. If `up` is false, the node did not respond and only its ids and addresses are known. */
export interface NodeReport {
  readonly nodeId: string;
  readonly raftId: number;
  readonly up: boolean;
  readonly pid: number;
  readonly clientAddress: string;
  readonly controlAddress: string;
  readonly httpAddress: string;
  /** The address for Redis clients, or empty if the port is closed. */
  readonly redisAddress: string;
  /** The Sentinel port. Undefined if the port is closed, or if the node is down. */
  readonly sentinel?: { readonly address: string; readonly masterName: string } | undefined;
  /** Undefined if the node is down, or has not caught up. */
  readonly settings?: SettingsReport | undefined;
  readonly role: string;
  readonly term: number;
  readonly commit: number;
  readonly applied: number;
  readonly keys: number;
  readonly bytes: number;
  readonly uptimeMs: number;
  readonly leader: string;
  readonly version: string;
  readonly clusterId: string;
  readonly mode: string;
  /** The reason why the node is not serving, or empty if it is. */
  readonly notServing: string;
  readonly clusterSize: number;
  readonly needed: number;
  readonly reachable: number;
  /** The breakdown of `bytes` by purpose. */
  readonly bytesFor: Readonly<Record<string, number>>;
  /** The resident memory of the process, including `bytes`. Undefined if the node is down. */
  readonly residentBytes?: number | undefined;
  /**
   * The node's memory limit, the memory still free for writes and, in ecc mode, the reserve that writes cannot use. All
   * are 0 without a limit.
   */
  readonly capBytes: number;
  readonly freeBytes: number;
  readonly reserveBytes: number;
  /** See `WritableMemory`. Undefined without a limit. */
  readonly writableBytes?: number | undefined;
  readonly capacityBytes?: number | undefined;
  /** Undefined in raft mode, and for a node that is down. */
  readonly ecc: EccNodeReport | undefined;
  /** Whether a supervisor starts the node again after a restart request. */
  readonly supervised: boolean;
  /**
   * The totals for the values compressed since the node started: their raw size, their stored size and the time taken.
   */
  readonly packedRawBytes: number;
  readonly packedStoredBytes: number;
  readonly packingMs: number;
  /** Undefined for a node that is down. */
  readonly compression?: CompressionReport | undefined;
  /** Present only while the node is saturated. */
  readonly saturation?: SaturationReport | undefined;
  /** The leader's measurements and verdict, even for a node that is down. Only a cluster report has them. */
  readonly latency?: LatencyReport | undefined;
  readonly suspect?: SuspectReport | undefined;
  /** How often it has restarted without a gap of ten minutes, if it has. */
  readonly recentRestarts?: number | undefined;
  /** The recent round-trip time from the queried node to this one, or 0 for the queried node itself. */
  readonly answerMs: number;
  /** The shortest round-trip time within the last minute, or 0 unless it has been measured for that long. */
  readonly leastAnswerMs: number;
  /**
   * The command that restarts the node from any directory on its machine. For a node that is down, it is the last one
   * reported. Empty if it is unknown.
   */
  readonly startCommand: string;
  /** The machine of an additional worker, even if that is down. Undefined for every other node. */
  readonly workerOf?: string | undefined;
  /** The snapshots that the node is sending to followers. */
  readonly snapshots: readonly SnapshotReport[];
  /** The unfinished background jobs. */
  readonly jobs?: readonly JobReport[];
  /** One clause for each file that the next start needs and may not find. */
  readonly fileProblems?: readonly string[];
  /** Most recent first. */
  readonly internalErrors?: readonly ErrorSummary[];
}

export type LatencyReport = Omit<NodeLatency, 'nodeId'>;

/** Describes a node that is slow or on probation. See HealthRecord. */
export interface SuspectReport {
  readonly cause: string;
  readonly decision: string;
  readonly latencyMs: number;
  readonly usualMs: number;
  readonly incidents: number;
  /** How long its probes must be good without a gap, and for how long they have been. */
  readonly probationMs: number;
  readonly goodMs: number;
}

/** The load on a node's main thread during the last few seconds. Shares range from 0 to 1. */
export interface SaturationReport {
  /** The share of the time during which client work waited. */
  readonly share: number;
  /** The command or other kind of work that took the most time, and its share of all client work. */
  readonly command: string;
  readonly commandShare: number;
}

export interface CompressionReport {
  /** The Zstandard codec: `native`, or the fallbacks `node` and `wasm`. */
  readonly codec: string;
  /** By how much compression shrinks the values that the node serves, estimated from a sample. */
  readonly savedBytes: number;
  /** The failed attempts to decompress a record since the node started. */
  readonly undecodable: number;
  /** The key prefixes that the node does not compress. */
  readonly exceptPrefixes: string[];
}

/** A snapshot in transit to a follower. Invariant: done <= total. */
export interface SnapshotReport {
  readonly nodeId: string;
  readonly totalBytes: number;
  readonly doneBytes: number;
  readonly bytesPerSecond: number;
}

export interface EccNodeReport {
  readonly incarnation: number;
  /** The Raft index up to which the node has applied the map. */
  readonly mapIndex: number;
  /** The time left on the node's lease, or 0 if it has none. */
  readonly leaseLeftMs: number;
  /** The numbers of data and parity positions per group with which the node was started. The map has the cluster's. */
  readonly k: number;
  readonly m: number;
  /** The groups that have lost more nodes than the code tolerates, as the leader last reported to this node. */
  readonly lostGroups: readonly number[];
  /** The progress of the learners that this node is resyncing. */
  readonly transfers: readonly Transfer[];
  readonly candidateBytes: number;
  /** If the node's share did not fit under its memory limit, the time in ms until it retries. Otherwise 0. */
  readonly refillPauseMs: number;
  /** The number of shard positions that fit under the node's memory limit, including those that it holds. */
  readonly mostPlaces: number;
  /** See `DataReport.roomBytes`. */
  readonly roomBytes?: number | undefined;
  /** See `DataReport.parityDisk`. */
  readonly parityDisk?: ParityDisk | undefined;
  /** The parity shards that are on disk, and so not part of the node's `bytes`. Nodes of 0.11.0 omit it. */
  readonly parityDiskBytes?: number | undefined;
  /** The node's `--replace-after`, where 0 means never. */
  readonly replaceAfterMs?: number | undefined;
  /** The node's failure domain: its `--zone`, or its machine. */
  readonly zone: string;
  readonly persistence?: PersistenceReport | undefined;
  /** The node's part in the running migration of a reshape, if there is one: one of MIGRATION_STATES. */
  readonly migration?: string | undefined;
}

export interface PersistenceReport {
  /** The persistence mode: `off`, `stop`, `everysec` or `always`. */
  readonly persist: string;
  /**
   * The disk space needed: the node's memory limit or, without one, what it holds. It is more with a journal, and 0
   * with `off`.
   */
  readonly neededBytes: number;
  readonly freeBytes: number;
  /**
   * With `everysec` and `always`, the number of groups in which the node is in sync but that are not yet on its disk.
   */
  readonly unsavedGroups: number;
  /** The reason why the node cannot write to its disk, or empty if it can. */
  readonly failure: string;
  /** Nodes with the same value share a file system. It is empty while the node starts. */
  readonly disk: string;
  /** The memory limit that the size of the disk sets, or 0 if it sets none. */
  readonly limitBytes: number;
  /** Whether the node gets a journal once all disks have room for it. `neededBytes` is then for that journal. */
  readonly awaitsJournal: boolean;
}

export interface ClusterReport {
  readonly clusterId: string;
  readonly mode: string;
  readonly needed: number;
  readonly up: number;
  readonly nodes: readonly NodeReport[];
  /** The cluster version, which determines the formats that the nodes write, and the members that keep it from rising. */
  readonly clusterVersion: number;
  /** Set if the reporting node has not caught up (I65), so that the version may be higher. */
  readonly catchingUp?: boolean;
  readonly heldBackBy: readonly string[];
  /** The newest map that any running node has applied, or undefined in raft mode. */
  readonly map: MapReport | undefined;
  readonly containment?: ContainmentReport | undefined;
}

export interface SettingsReport {
  /** The live settings in force on the node, as CONFIG GET reports them. */
  readonly values: Readonly<Record<string, string>>;
  /** The values that have been set for the cluster. */
  readonly overrides: Readonly<Record<string, string>>;
  /** The addresses, by kind, of the Redis ports that admit only users while there are none. */
  readonly lockedPorts: Readonly<Record<string, string>>;
}
