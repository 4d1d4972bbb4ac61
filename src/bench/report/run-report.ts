/**
 * Defines the JSON object that `dcache bench run` writes. `version` increases when a field changes its meaning or is
 * removed; fields may be added within a version. Times named atMs are relative to the start of the measured phase.
 * Durations are in ms and sizes in bytes.
 */
import type { Distribution } from '../workload/key-chooser.js';
import type { OperationType } from '../workload/workloads.js';

export const RUN_SCHEMA = 'dcache.bench.run';
export const RUN_SCHEMA_VERSION = 1;

export interface RunReport {
  readonly schema: typeof RUN_SCHEMA;
  readonly version: typeof RUN_SCHEMA_VERSION;
  /** The start time in ISO 8601, UTC. */
  readonly startedAt: string;
  /** The command-line arguments after `dcache`. */
  readonly command: string;
  readonly dcacheVersion: string;
  readonly machine: Machine;
  readonly target: TargetDescription;
  readonly workload: WorkloadDescription;
  readonly load: LoadDescription;
  readonly warmUpMs: number;
  readonly durationMs: number;
  /** The duration of one element of `timeline`. */
  readonly windowMs: number;
  /** The figures for all requests that were due in the measured phase, across operation types. */
  readonly total: OperationStats;
  readonly byOperation: Readonly<Partial<Record<OperationType, OperationStats>>>;
  /** The longest interval without a reply, including the interval from the last reply to the end. */
  readonly longestStallMs: number;
  /** The start of the longest stall. */
  readonly longestStallAtMs: number;
  readonly timeline: readonly TimelineWindow[];
  readonly nodes: readonly NodeSeries[];
  /** The samples of the load generator process. */
  readonly driver: { readonly samples: readonly ProcessSample[] };
  readonly faults: readonly FaultRecord[];
  readonly recoveries: readonly Recovery[];
  /** The memory after loading and settling, before the first measured request. */
  readonly memory: MemoryStats;
  /** The memory after the last measured request. */
  readonly memoryAfter: MemoryStats;
}

export interface Machine {
  readonly cpus: number;
  readonly cpuModel: string;
  readonly memoryBytes: number;
  readonly platform: string;
  readonly node: string;
  /** The one-minute load average at the start of the run, which shows the machine's other load. */
  readonly loadAverage: number;
  /** Whether the load generator runs on a machine that also runs nodes. */
  readonly sharedWithNodes: boolean;
}

export interface TargetDescription {
  /** `spawned` means that the cluster was started for this run and stopped afterwards. */
  readonly kind: 'spawned' | 'running';
  readonly mode: 'ecc' | 'raft';
  readonly nodes: number;
  /** The erasure code's parameters, in ecc mode only. */
  readonly k?: number;
  readonly m?: number;
  /** The number of nodes that may fail without loss of data or availability. */
  readonly tolerates: number;
  /** Whether all traffic goes through proxies, which `--cut` requires and which adds latency. */
  readonly proxied: boolean;
}

export interface WorkloadDescription {
  readonly name: string;
  /** The share of each operation type, in percent. */
  readonly mix: Readonly<Partial<Record<OperationType, number>>>;
  readonly distribution: Distribution;
  readonly keys: number;
  readonly keyBytes: number;
  readonly valueBytes: number;
  readonly seed: number;
}

/**
 * The load model. In the open loop, latency is measured from when a request was due, which corrects for coordinated
 * omission.
 */
export type LoadDescription =
  | { readonly type: 'closed'; readonly clients: number }
  | { readonly type: 'open'; readonly perSecond: number };

export interface LatencySummary {
  readonly count: number;
  readonly meanMs: number;
  readonly p50Ms: number;
  readonly p90Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
  /** Pairs of [percentile, ms] in ascending order. */
  readonly curve: readonly (readonly [number, number])[];
}

export interface OperationStats {
  readonly answered: number;
  /** The replies per second within the measured phase. */
  readonly perSecond: number;
  /** The number of gets and scans that missed a key that had been written. */
  readonly missing: number;
  /** The number of failed requests by error code. They are excluded from the latencies. */
  readonly failed: Readonly<Record<string, number>>;
  readonly latency: LatencySummary;
}

export interface TimelineWindow {
  /** The start of the window. */
  readonly atMs: number;
  readonly answered: number;
  readonly failed: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
}

export interface ProcessSample {
  readonly atMs: number;
  /** The CPU usage since the previous sample, where 1 is one fully busy core. */
  readonly cpus: number;
  readonly residentBytes: number;
}

export interface NodeSeries {
  readonly nodeId: string;
  readonly samples: readonly NodeSample[];
}

/**
 * One sample of a node. Unknown values are null: the CPU and memory of processes on other machines, and the store of a
 * node that does not respond.
 */
export interface NodeSample {
  readonly atMs: number;
  readonly up: boolean;
  readonly cpus: number | null;
  readonly residentBytes: number | null;
  /** The bytes held by the store, by the node's own accounting: in total and by purpose. */
  readonly storeBytes: number | null;
  readonly storeBytesFor: Readonly<Record<string, number>> | null;
  /**
   * The bytes per second since the previous sample, over all sockets and to other nodes only (null behind proxies). All
   * are null if `ss` (iproute2) is unavailable.
   */
  readonly sentPerSecond: number | null;
  readonly receivedPerSecond: number | null;
  readonly sentToNodesPerSecond: number | null;
}

export interface FaultRecord {
  readonly type: 'kill' | 'restart' | 'pause' | 'resume' | 'cut' | 'mend';
  readonly nodes: readonly string[];
  readonly plannedAtMs: number;
  readonly atMs: number;
}

/** The interval from a node's restart until every node was serving and the cluster was fully redundant again. */
export interface Recovery {
  readonly nodeId: string;
  readonly restartedAtMs: number;
  /** When the cluster was fully redundant again, or null if the run ended first. */
  readonly wholeAtMs: number | null;
}

export interface MemoryStats {
  readonly entries: number;
  /** The size of one copy of these entries' keys and values. */
  readonly payloadBytes: number;
  /**
   * The theoretical minimum for any code with these parameters: n/k × payload in ecc mode, less the parity that is on
   * disk, and n × payload in raft mode.
   */
  readonly floorBytes: number;
  /** The memory that full replication would need to tolerate as many failures: (tolerates + 1) × payload. */
  readonly replicationBytes: number;
  readonly storeBytes: number;
  readonly storeBytesFor: Readonly<Record<string, number>>;
  /** The resident memory of all node processes, or null if they are on other machines. */
  readonly residentBytes: number | null;
}
