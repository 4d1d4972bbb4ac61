/**
 * Defines everything that distinguishes one run from another, as plain values that are drawn from the seed and
 * determine the run. Some groups of parameters have their own files; the mode-specific ones are in raft-parameters.ts
 * and ecc-parameters.ts.
 */
import type { ControlTimings, FlowLimits } from '../../../src/actors/control/control-options.js';
import type { SnapshotPolicy } from '../../../src/actors/control/snapshots/snapshot-store.js';
import type { Mode } from '../../../src/base/ids.js';
import type { MemoryRules } from '../../../src/core/store/reclaim/memory-limiter.js';
import { drawMixedReleases, type MixedReleases } from '../mixed-releases.js';
import { workloadNamed } from '../workloads/catalog.js';
import { drawWorkloads, withWorkloads } from '../workloads/draw-workloads.js';
import type { AddressParameters } from './address-parameters.js';
import { Draw } from './draw.js';
import { drawEccParameters, type EccParameters } from './ecc-parameters.js';
import type { FaultParameters, ScheduledFault } from './fault-parameters.js';
import type { NetworkParameters } from './network-parameters.js';
import { drawRaftParameters } from './raft-parameters.js';
import { drawThresholds, type Thresholds, withoutEarlyStaging } from './threshold-parameters.js';
import type { WorkloadParameters } from './workload-parameters.js';

export interface DiskParameters {
  readonly minWriteMs: number;
  readonly maxWriteMs: number;
  /** Longest step of reading or writing a snapshot file. */
  readonly maxFileStepMs: number;
}

/** The store of the run's state machines. */
export type StoreKind = 'segments' | 'map';

export interface Parameters {
  readonly mode: Mode;
  /** Varies the random numbers that are drawn during the run. It is 0 except in a minimized run. */
  readonly salt: number;
  readonly nodes: number;
  readonly store: StoreKind;
  /** Nodes compress values. */
  readonly compresses: boolean;
  /** The records that a step of recompression examines. By default each process draws a number. */
  readonly recompressionVisits?: number;
  /** The memory settings of each process. In raft mode the leader's are in force, and none allows eviction. */
  readonly memoryRules: readonly MemoryRules[];
  /** A scenario may set those of single hosts, also between two of their starts. */
  readonly memoryRulesOf?: Record<string, MemoryRules>;
  readonly timings: ControlTimings;
  readonly flow: FlowLimits;
  readonly snapshots: SnapshotPolicy;
  /** Length of the phase with faults. */
  readonly safetyMs: number;
  readonly network: NetworkParameters;
  readonly addresses: AddressParameters;
  readonly disk: DiskParameters;
  readonly workload: WorkloadParameters;
  readonly faults: FaultParameters;
  /** The faults in time order. */
  readonly schedule: readonly ScheduledFault[];
  /** The delay between the threads of a process. */
  readonly maxHopMs: number;
  /** See `SimThread`. */
  readonly programMs?: number;
  readonly iterationMs?: number | undefined;
  /** Whether nodes probe each other, which multiplies the events of a run. */
  readonly detectsSlowNodes?: boolean;
  /** Whether nodes report no requests, and so probe at the low rate. Otherwise they always report some. */
  readonly isIdle?: boolean;
  /** Set if some nodes start with an older release. */
  readonly mixedReleases?: MixedReleases | undefined;
  /** The internal thresholds that differ from those of production. */
  readonly thresholds?: Thresholds;
  /** The parameters of ecc mode, or undefined in raft mode. */
  readonly ecc: EccParameters | undefined;
}

/** The mode and the workloads are drawn like everything else unless they are given. */
export function drawParameters(seed: number, mode?: Mode, names?: readonly string[]): Parameters {
  const draw = new Draw(seed);
  const isRaft = (mode ?? draw.one<Mode>('mode', 'raft', 'ecc')) === 'raft';
  const drawn = isRaft ? drawRaftParameters(draw) : drawEccParameters(draw);
  const mixedReleases = seed % 5 === 0 ? drawMixedReleases(draw, drawn.nodes, drawn.safetyMs) : undefined;
  const iterationMs = draw.one('duration of an iteration', undefined, undefined, 0.3, 1);
  const all = {
    ...drawn,
    iterationMs,
    detectsSlowNodes: seed % 9 === 0,
    mixedReleases,
    thresholds: drawThresholds(draw),
  };
  const parameters = drawn.store === 'map' ? withoutEarlyStaging(all) : all;
  return names === undefined
    ? drawWorkloads(parameters, draw)
    : withWorkloads(parameters, names.map(workloadNamed), draw);
}
