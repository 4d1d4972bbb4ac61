/**
 * `npm run bench -- compression` measures the CPU time that compression costs: for one value in each library, and for
 * commands in two clusters of three nodes, of which one compresses. The values are generated sessions. It needs Linux.
 * `npm run bench -- resident` measures the memory that compression saves. Options:
 *
 *   --only=codec|commands
 *   --mode=ecc|raft
 *   --match=TEXT      only the commands whose description contains the text
 *   --pipeline=64     commands that each of eight connections sends at a time
 *   --rounds=5
 */
import { describeMachine } from '../../src/bench/run/machine.js';
import { untilStopped } from '../../src/bench/run/stop-signals.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { ZSTANDARD } from '../support/compression.js';
import { type CommandPlan, measureCommands } from './compression/commands.js';
import { measureCost } from './compression/cost.js';
import { SyntheticValues } from './compression/synthetic-values.js';
import { runBenchmark } from './redis/generator.js';
import { parseFlags } from './shared/command-line.js';

interface Plan extends CommandPlan {
  readonly only: string | undefined;
}

function readPlan(): Plan {
  const flags = parseFlags({ only: undefined, mode: 'ecc', match: '', pipeline: '64', rounds: '5' });
  const { only, mode, match } = flags;
  if (mode !== 'ecc' && mode !== 'raft') throw new RangeError(`--mode takes ecc or raft, but not "${mode}"`);
  if (only !== undefined && only !== 'codec' && only !== 'commands')
    throw new RangeError(`--only takes codec or commands, but not "${only}"`);
  const count = (flag: 'pipeline' | 'rounds'): number => {
    if (/^[1-9]\d*$/.test(flags[flag])) return Number(flags[flag]);
    throw new RangeError(`--${flag} is "${flags[flag]}"; it must be a whole number above 0`);
  };
  return { only, mode, match, pipeline: count('pipeline'), rounds: count('rounds') };
}

function codecTable(rounds: number): string {
  const made = new SyntheticValues(2);
  const sessions = Array.from({ length: 20_000 }, () => new TextEncoder().encode(made.next('sessions')));
  const cells = [300, 1_000].map((length) => {
    const near = sessions.filter((value) => value.length > length * 0.8 && value.length < length * 1.2);
    const { valueBytes, set, get } = measureCost(ZSTANDARD, near, rounds);
    return [Math.round(valueBytes), set.toFixed(1), get.toFixed(1)];
  });
  return plainTable(['Bytes', 'Compress, µs', 'Decompress, µs'], cells);
}

async function commandTable(plan: Plan, signal: AbortSignal): Promise<string> {
  const cells = (await measureCommands(plan, signal)).map(({ name, off, on, ratio }) => [
    name,
    off.toFixed(1),
    on.toFixed(1),
    ratio.toFixed(2),
  ]);
  return plainTable(['CPU time of all nodes', 'Off, µs', 'On, µs', 'Median ratio'], cells);
}

await runBenchmark(readPlan, (plan) =>
  untilStopped(async (signal) => {
    const { cpus, cpuModel, node, loadAverage } = describeMachine(true);
    const tables = [`${cpus} cores (${cpuModel}), load ${loadAverage.toFixed(1)}, Node ${node}`];
    if (plan.only !== 'commands') tables.push(codecTable(plan.rounds));
    if (plan.only !== 'codec') tables.push(await commandTable(plan, signal));
    process.stdout.write(`${tables.join('\n\n')}\n`);
  }),
);
