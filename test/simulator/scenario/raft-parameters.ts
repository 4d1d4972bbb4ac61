/** Draws the parameters of a run in Raft mode. */
import { NO_LIMIT, type MemoryRules } from '../../../src/core/store/reclaim/memory-limiter.js';
import { scheduledKindsOf } from '../fault-counts.js';
import { drawAddresses } from './address-parameters.js';
import type { Draw } from './draw.js';
import { drawFaults, drawSchedule, type FaultParameters } from './fault-parameters.js';
import { drawNetwork } from './network-parameters.js';
import { drawDisk, drawFlow, drawHopMs, drawSnapshots } from './node-parameters.js';
import type { Parameters, StoreKind } from './parameters.js';
import { drawWorkload, type WorkloadParameters } from './workload-parameters.js';

/** A limit that is reached, so that writes are refused. */
const LOW_LIMIT: MemoryRules = { maxBytes: 300_000, policy: 'noeviction' };
/** A limit that is never reached, but makes read marks go through the log. */
const HIGH_LIMIT: MemoryRules = { maxBytes: 2 ** 26, policy: 'lru' };

const SIZES = [1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 5, 7] as const;

/** Faults that leave a deposed leader serving clients, with a clock that disagrees with its successor's. */
const STALE_LEADERS: Partial<FaultParameters> = {
  minIntervalMs: 200,
  maxIntervalMs: 1_000,
  maxDurationMs: 2_500,
  leaderPercent: 90,
  kinds: [
    { fault: 'control thread paused', weight: 2 },
    { fault: 'node cut off', weight: 1 },
    { fault: 'leader moved on request', weight: 1 },
    { fault: 'clock jumped', weight: 1 },
  ],
};

/** Impatient clients that mostly send scripts which write nothing (I39). */
const UNLOGGED_SCRIPTS: Partial<WorkloadParameters> = {
  clients: 8,
  keys: 2,
  maxThinkMs: 20,
  maxValueBytes: 20,
  timeoutMs: 300,
  maxRetries: 1,
  readPercent: 80,
  scriptsPercent: 70,
};

/** @param focusesOnScripts Whether the run sends scripts that write nothing to leaders with stale state. */
export function drawRaftParameters(
  draw: Draw,
  focusesOnScripts = draw.percent('scripts under stale leaders', 15),
): Parameters {
  const nodes = draw.percent('many nodes', 4) ? draw.one('how many', 8, 9) : draw.one('nodes', ...SIZES);
  const safetyMs = draw.one('safety phase', 3_000, 5_000, 8_000);
  const faults = { ...drawFaults(draw, scheduledKindsOf('raft')), ...(focusesOnScripts && STALE_LEADERS) };
  const store = draw.one<StoreKind>('store', 'segments', 'segments', 'segments', 'map');
  return {
    mode: 'raft',
    salt: 0,
    nodes,
    timings: {
      tickMs: draw.one('tick', 30, 50),
      heartbeatTicks: draw.one('heartbeat ticks', 1, 2),
      electionTicks: draw.one('election ticks', 5, 6, 10),
      hangMs: draw.one('patience with main', 1_500, 2_500),
    },
    flow: drawFlow(draw),
    snapshots: drawSnapshots(draw),
    safetyMs,
    network: drawNetwork(draw),
    addresses: drawAddresses(draw),
    disk: drawDisk(draw),
    workload: {
      ...drawWorkload(draw),
      scriptsPercent: draw.one('scripts', 0, 0, 40, 80),
      ...(focusesOnScripts && UNLOGGED_SCRIPTS),
      ...(store === 'map' && { stagingHost: undefined }),
    },
    faults,
    schedule: drawSchedule(draw, faults, nodes, { fromMs: 0, untilMs: safetyMs }),
    maxHopMs: drawHopMs(draw),
    programMs: draw.percent('programs take time', 10) ? draw.between('program time', 1, 8) : 0,
    ecc: undefined,
    memoryRules: draw.one('memory rules', [NO_LIMIT], [NO_LIMIT], [HIGH_LIMIT], [NO_LIMIT, LOW_LIMIT, HIGH_LIMIT]),
    store,
    // The Map store cannot read them.
    compresses: store === 'segments' && draw.percent('compression', 40),
  };
}
