/**
 * Runs seeds until one fails. This is the program into which bin/mutants.mjs builds an injected bug.
 *
 * The arguments are the seeds, separated by commas, and the modes. A mode is one of the cluster simulator's,
 * `group` (one group under random interleavings), `near` (ecc mode with near readers), `scripts` (raft mode with
 * scripts that write nothing), `transactions`, `mixed` (ecc mode with older releases), `memory` (only working memory) or the name of a directed scenario. The
 * last line of the output is the outcome as JSON.
 */
import { isMode } from '../../../src/base/ids.js';
import { WorkingMemorySimulation } from '../../service/working-memory-simulation.js';
import { runDelayedAck } from '../../core/replication/delayed-ack.js';
import { simulateGroup } from '../../core/replication/group-play.js';
import { runScenario } from '../directed/director.js';
import { SCENARIOS } from '../directed/scenarios.js';
import { drawMixedReleases } from '../mixed-releases.js';
import { type RunReport, runWith } from '../run.js';
import { Draw } from '../scenario/draw.js';
import { drawParameters, type Parameters } from '../scenario/parameters.js';
import { drawRaftParameters } from '../scenario/raft-parameters.js';
import { failureIn, firstLineOf } from './failures.js';

export interface MutantOutcome {
  readonly caught: boolean;
  /** The number of runs until the bug was detected, or of all runs. */
  readonly seeds: number;
  /** The seed that detected it. */
  readonly seed: number | undefined;
  /** The violated invariant, or another sign of the bug. */
  readonly how: string;
}

const CODES = [
  [2, 1],
  [3, 2],
  [3, 1],
  [4, 2],
] as const;

/** Returns how the run of a seed failed, or undefined if it passed. */
async function failureOf(mode: string, seed: number): Promise<string | undefined> {
  const [k, m] = CODES[seed % CODES.length] ?? CODES[0];
  if (mode === 'group') {
    return thrown(() => {
      runDelayedAck();
      simulateGroup(seed, k, m);
    });
  }
  if (mode === 'memory') return new WorkingMemorySimulation(seed).run().then(() => undefined, firstLineOf);
  return failureIn(await runCluster(mode, seed));
}

function runCluster(mode: string, seed: number): Promise<RunReport> {
  const scenario = SCENARIOS.get(mode);
  if (scenario !== undefined) return runScenario(scenario, seed);
  if (mode === 'mixed') return runMixed(seed);
  if (mode === 'near') return runNear(seed);
  if (mode === 'transactions') return runTransactions(seed);
  if (mode === 'scripts') return runScripts(seed);
  if (!isMode(mode)) throw new Error(`${mode} is no mode`);
  return runWith(seed, drawParameters(seed, mode));
}

function runScripts(seed: number): Promise<RunReport> {
  const drawn = drawRaftParameters(new Draw(seed), true);
  return runWith(seed, {
    ...drawn,
    workload: { ...drawn.workload, names: ['history', 'expiring keys', 'computed values'] },
  });
}

/** Older releases have their own bugs, and would only make the search for the others slower. */
function drawFocused(seed: number, ...workloads: readonly string[]): Parameters {
  return { ...drawParameters(seed, 'ecc', workloads), mixedReleases: undefined };
}

function runMixed(seed: number): Promise<RunReport> {
  const drawn = drawFocused(seed, 'history', 'pipelines', 'TTLs');
  return runWith(seed, { ...drawn, mixedReleases: drawMixedReleases(new Draw(seed), drawn.nodes, drawn.safetyMs) });
}

/** Runs many transactions and little else. */
function runTransactions(seed: number): Promise<RunReport> {
  const drawn = drawFocused(seed, 'transactions');
  return runWith(seed, { ...drawn, workload: { ...drawn.workload, clients: 2, transactionClients: 8 } });
}

/** Uses few keys, which are all cached, and written seldom enough for their copies to survive faults. */
function runNear(seed: number): Promise<RunReport> {
  const drawn = drawFocused(seed, 'history', 'near caches');
  const keys = Math.min(drawn.workload.keys, 12);
  const few = { keys, keyNames: drawn.workload.keyNames.slice(0, keys), maxThinkMs: 60, maxValueBytes: 20 };
  const workload = { ...drawn.workload, ...few };
  return runWith(seed, { ...drawn, workload, ecc: drawn.ecc && { ...drawn.ecc, clocksPause: false } });
}

/** Returns the truncated error of `play`. */
function thrown(run: () => void): string | undefined {
  try {
    run();
    return undefined;
  } catch (error) {
    return firstLineOf(error);
  }
}

async function detectMutant(modes: readonly string[], seeds: readonly number[]): Promise<MutantOutcome> {
  const runs = modes.flatMap((mode) => seeds.map((seed) => ({ mode, seed })));
  for (const [i, { mode, seed }] of runs.entries()) {
    // A checker throws if it cannot decode what a node has stored.
    const how = await failureOf(mode, seed).catch(firstLineOf);
    if (how !== undefined) return { caught: true, seeds: i + 1, seed, how };
  }
  return { caught: false, seeds: runs.length, seed: undefined, how: '' };
}

// Only the first line of an error is reported, and simulated nodes create many.
Error.stackTraceLimit = 0;
const [seeds = '1', ...modes] = process.argv.slice(2);
console.log(JSON.stringify(await detectMutant(modes, seeds.split(',').map(Number))));
