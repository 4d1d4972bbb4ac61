/**
 * Runs a second cluster, with the same node names and mode, next to the cluster under test. It is either founded at an
 * address that nodes of the first cluster still connect to, or has been running for a while when its nodes move there.
 * Each cluster must stay isolated and keep serving.
 */
import type { Logger } from '../../src/base/log.js';
import { NO_LIMIT } from '../../src/core/store/reclaim/memory-limiter.js';
import { SimCluster } from './cluster.js';
import type { ScheduledFault } from './scenario/fault-parameters.js';
import type { Parameters } from './scenario/parameters.js';
import { Trace } from './trace.js';
import { World } from './world.js';

/** A new cluster is founded when a node of the first has moved away, but not before this time. */
const FOUNDED_FROM_MS = 800;
const POLL_INTERVAL_MS = 50;
/** How often one of its nodes is restarted, and moves. */
const RESTART_EVERY_MS = 500;
const NAME = 'its neighbour';
/** This makes its clients write other values than those of the first cluster. */
const FIRST_CLIENT = 101;
const CLIENTS = 2;
const KEYS = 4;

export interface NeighbourDeps {
  readonly seed: number;
  readonly print: ((line: string) => void) | undefined;
  readonly logger: Logger | undefined;
  /** Starts the cluster. */
  onStarted(neighbour: SimCluster): void;
}

/** Schedules the neighbour of `first`, if the run has one. */
export function scheduleNeighbour(first: World, deps: NeighbourDeps): void {
  const { time, machines, parameters } = first;
  const begin = (): void => {
    const print = deps.print && ((line: string): void => deps.print?.(`    ${line}`));
    const trace = new Trace(print);
    const world = new World(deps.seed, parametersOf(parameters), {
      trace,
      logger: deps.logger,
      name: NAME,
      sibling: first,
    });
    const neighbour = new SimCluster(world, FIRST_CLIENT);
    deps.onStarted(neighbour);
    neighbour.start();
  };
  const check = (): void => {
    if (time.nowMs >= parameters.safetyMs) return;
    if (machines.hasForeignVacancy(NAME)) begin();
    else time.after(POLL_INTERVAL_MS, check);
  };
  if (parameters.addresses.neighbour === 'moves in') begin();
  if (parameters.addresses.neighbour === 'founded') time.at(FOUNDED_FROM_MS, check);
}

/** The neighbour is small and has no faults, except that its nodes restart in turn and move to vacated machines. */
function parametersOf(parameters: Parameters): Parameters {
  const { workload, ecc, safetyMs, nodes, addresses } = parameters;
  const schedule: ScheduledFault[] = [];
  for (let atMs = RESTART_EVERY_MS; addresses.neighbour === 'moves in' && atMs < safetyMs; atMs += RESTART_EVERY_MS) {
    schedule.push({ atMs, fault: 'planned restart', victim: schedule.length % nodes, seed: schedule.length });
  }
  return {
    ...parameters,
    schedule,
    addresses: { movingPercent: 100, neighbour: 'none' },
    memoryRules: [NO_LIMIT],
    workload: {
      ...workload,
      clients: CLIENTS,
      keys: Math.min(workload.keys, KEYS),
      preloads: false,
      maxValueBytes: 20,
      maxThinkMs: 60,
      names: ['history'],
    },
    ecc: ecc && { ...ecc, loss: undefined, joiners: undefined },
  };
}
