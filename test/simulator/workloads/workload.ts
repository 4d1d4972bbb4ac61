/** Defines a workload: something that clients or operators do during a run, with its own check. */
import type { Draw } from '../scenario/draw.js';
import type { Parameters } from '../scenario/parameters.js';
import type { Kind } from '../kinds.js';
import type { Condition } from './conditions.js';
import type { WorkloadRun } from './workload-run.js';

/** Runs once all faults have healed and the workload's loops have ended. It fails through `WorkloadRun.fail`. */
export type Check = () => Promise<void>;

export interface Workload {
  readonly name: string;
  /** How often it is drawn, relative to the default of 1. */
  readonly weight?: number;
  /** It is left out of runs with any of these. Prefer `World.disturbances`, which keeps it in. */
  readonly cannotBear: readonly Condition[];
  /** What it adds to a run, for the sake of the workloads that cannot bear that. */
  readonly causes?: readonly Condition[];
  /** The workloads whose keys it shares or whose data it moves. Each joins two of three runs that have this one. */
  readonly partners?: readonly string[];
  /** The kinds of requests and log commands that it reaches. A test verifies that all kinds are listed. */
  readonly covers: readonly Kind[];
  /** Changes the drawn parameters, for example to add a node that will join. */
  prepare?(parameters: Parameters, draw: Draw): Parameters;
  /** Is called before the nodes start. */
  start(run: WorkloadRun): Check | undefined;
}
