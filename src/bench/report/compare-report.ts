/** Defines the JSON object that `dcache bench compare` writes. `version` follows the same rules as in run-report.ts. */
import type { SystemName } from '../compare/systems.js';
import type { Machine, WorkloadDescription } from './run-report.js';

export const COMPARE_SCHEMA = 'dcache.bench.compare';
export const COMPARE_SCHEMA_VERSION = 1;

export interface CompareReport {
  readonly schema: typeof COMPARE_SCHEMA;
  readonly version: typeof COMPARE_SCHEMA_VERSION;
  /** The start time in ISO 8601, UTC. */
  readonly startedAt: string;
  readonly command: string;
  readonly dcacheVersion: string;
  readonly machine: Machine;
  readonly workload: WorkloadDescription;
  /** The number of requests in flight in the closed loop. */
  readonly clients: number;
  readonly roundMs: number;
  /** The duration of the unmeasured load on each system before its first round. */
  readonly warmUpMs: number;
  /** A description of when a ratio is reported. */
  readonly rule: string;
  /** The systems in the order in which they were started. Ratios are relative to the first. */
  readonly systems: readonly ComparedSystem[];
}

export interface ComparedSystem {
  readonly system: SystemName;
  readonly name: string;
  readonly version: string;
  /** The number of nodes that may fail simultaneously without loss of acknowledged writes. */
  readonly tolerates: number;
  readonly processes: number;
  readonly rounds: readonly ComparedRound[];
  /** The memory per entry across all processes after loading, by the system's own accounting. */
  readonly bytesPerEntry: number;
  /** The growth per entry of the resident memory of all processes during loading. */
  readonly residentGrowthPerEntry: number;
  /** Absent in reports of earlier releases. */
  readonly memoryAfter?: ComparedMemory;
}

/** The memory of all processes of a system after the last round, which includes the effect of the workload's writes. */
export interface ComparedMemory {
  /** The data held, by the system's own accounting. */
  readonly heldBytes: number;
  /**
   * The resident memory, including the fixed cost of the processes. Null if the operating system does not report it.
   */
  readonly residentBytes: number | null;
}

export interface ComparedRound {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The CPU time per operation of all processes of the system, excluding the client. */
  readonly cpuMicrosPerOperation: number;
}
