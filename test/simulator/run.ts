/**
 * Performs one run. A cluster is founded, and clients work while faults are injected (safety phase). Then all faults
 * heal, and the cluster must recover and converge (liveness phase). Finally the clients' history is checked. The seed
 * determines everything.
 */
import { assert } from '../../src/base/assert.js';
import type { Mode } from '../../src/base/ids.js';
import type { Logger } from '../../src/base/log.js';
import type { KvInput, KvResult } from '../checker/kv-model.js';
import type { HistoryEvent } from '../checker/recorder.js';
import { SimCluster, type Verdict } from './cluster.js';
import type { FaultCounts } from './fault-counts.js';
import { scheduleNeighbour } from './neighbour.js';
import { drawParameters, type Parameters } from './scenario/parameters.js';
import { useThresholds } from './thresholds.js';
import { Trace } from './trace.js';
import { useVirtualGlobals } from './virtual-globals.js';
import { promisesSettled } from './virtual-time.js';
import { World } from './world.js';
import { removePlantedBugs } from './ecc/planted-bugs.js';

export interface RunReport {
  readonly seed: number;
  readonly mode: Mode;
  readonly verdict: Verdict;
  readonly parameters: Parameters;
  readonly traceHash: string;
  readonly virtualMs: number;
  readonly events: number;
  readonly operations: number;
  readonly unknownOutcomes: number;
  readonly notDone: number;
  readonly committedEntries: number;
  readonly leaders: number;
  /** The numbers of snapshots that were recorded in a log, and that were sent to a peer. */
  readonly snapshots: number;
  readonly snapshotsSent: number;
  readonly faults: FaultCounts;
  /** Describes the loss beyond the fault tolerance that ended the run early. */
  readonly beyondTolerance: string | undefined;
  /** The counts of actions and checks, with the same names in every run of a mode. */
  readonly counts: Readonly<Record<string, number>>;
  /** The kinds of requests and log commands that have occurred (kinds.ts). */
  readonly kinds: ReadonlySet<string>;
  /** False when the checker gave up on some key. */
  readonly historyDecided: boolean;
  readonly history: readonly HistoryEvent<KvInput, KvResult>[];
}

export interface RunOptions {
  /** Receives each event of the run as a line. */
  readonly print?: (line: string) => void;
  /** Receives the logs of the simulated nodes. */
  readonly logger?: Logger;
  /** Inspects the world after every event, in addition to the mode's checks. */
  readonly check?: (world: World) => void;
  /** Runs a directed scenario, with which the safety phase ends. */
  readonly direct?: (world: World) => Promise<void>;
}

/** @param mode drawn from the seed when it is undefined */
export function run(seed: number, mode: Mode | undefined, options: RunOptions = {}): Promise<RunReport> {
  return runWith(seed, drawParameters(seed, mode), options);
}

/** A run with other parameters than the seed has. */
export async function runWith(seed: number, parameters: Parameters, options: RunOptions = {}): Promise<RunReport> {
  const restoreThresholds = useThresholds(parameters);
  try {
    return await runWorld(seed, parameters, options);
  } finally {
    restoreThresholds();
    removePlantedBugs();
  }
}

async function runWorld(seed: number, parameters: Parameters, options: RunOptions): Promise<RunReport> {
  const { print, logger } = options;
  const world = new World(seed, parameters, { name: 'the cluster', trace: new Trace(print), logger });
  const onRejection = (error: unknown): void => world.onDefect('some node', error);
  process.on('unhandledRejection', onRejection);
  // Streams call their listeners outside any simulated thread.
  process.on('uncaughtException', onRejection);
  const restoreGlobals = useVirtualGlobals(world.time, seed, onRejection);
  try {
    const cluster = new SimCluster(world, 1);
    const clusters = [cluster];
    scheduleNeighbour(world, { seed, print, logger, onStarted: (neighbour) => clusters.push(neighbour) });
    cluster.start();
    let isDirected = false;
    void options.direct?.(world).then(() => (isDirected = true), onRejection);
    const isTimeToHeal = (): boolean => {
      const isLate = world.time.nextMs > parameters.safetyMs;
      if (isLate && options.direct !== undefined) world.invariants.fail('the scenario ends', 'a step still waits');
      return isLate || isDirected;
    };
    await play(clusters, isTimeToHeal, () => options.check?.(world)).finally(restoreGlobals);
    await rejectionsReported();
    return report(seed, cluster, clusters);
  } finally {
    restoreGlobals();
    process.off('unhandledRejection', onRejection);
    process.off('uncaughtException', onRejection);
  }
}

/** @param clusters Another one may be added during the safety phase. */
async function play(clusters: readonly SimCluster[], isTimeToHeal: () => boolean, check: () => void): Promise<void> {
  const time = clusters[0]?.world.time;
  assert(time !== undefined, 'there is a cluster');
  const isOver = (): boolean => clusters.some((cluster) => cluster.isOver);
  const stepUntil = async (done: () => boolean): Promise<void> => {
    await promisesSettled();
    while (!done() && !isOver()) {
      time.step();
      await promisesSettled();
      for (const { world } of clusters) world.mode.check();
      check();
    }
  };
  await stepUntil(isTimeToHeal);
  if (isOver()) return;
  for (const cluster of clusters) cluster.heal();
  await stepUntil(() => clusters.every(({ isDone }) => isDone));
}

/** Node reports an unhandled rejection only when it becomes idle. */
function rejectionsReported(): Promise<void> {
  return new Promise((resolve) => void setImmediate(resolve));
}

/** The report covers `cluster`, except for the verdict, which covers all clusters. */
function report(seed: number, cluster: SimCluster, clusters: readonly SimCluster[]): RunReport {
  const { world, clients } = cluster;
  const { parameters, trace, time, faults, invariants, history } = world;
  const check = cluster.checkHistory();
  const sum = (outcome: 'unknown' | 'not-done'): number =>
    clients.reduce((total, client) => total + client.counts[outcome], 0);
  let verdict = cluster.problem(check);
  for (const neighbour of clusters.filter((other) => other !== cluster)) {
    verdict ??= neighbour.problem(neighbour.checkHistory());
    trace.record(time.nowMs, neighbour.world.name, 'ends', neighbour.world.trace.hash);
  }
  return {
    seed,
    mode: parameters.mode,
    verdict: verdict ?? { type: 'passed' },
    parameters,
    traceHash: trace.hash,
    virtualMs: time.nowMs,
    events: time.events,
    operations: check.operationCount,
    unknownOutcomes: sum('unknown'),
    notDone: sum('not-done'),
    committedEntries: invariants.commitIndex,
    leaders: invariants.terms,
    snapshots: invariants.snapshots,
    snapshotsSent: world.snapshotsSent,
    faults,
    beyondTolerance: clusters.map(({ world: { mode } }) => mode.earlyEndReason).find((reason) => reason !== undefined),
    counts: { ...world.mode.counts(), ...world.reach.counts() },
    kinds: new Set([...world.kinds.all, ...world.kinds.effects]),
    historyDecided: check.verdict !== 'undecided',
    history: history.events(),
  };
}
