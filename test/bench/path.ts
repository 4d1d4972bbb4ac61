/**
 * `npm run bench -- path` measures the resource use of dcache, compared with standalone Redis and Redis with a replica
 * that each set waits for. On three nodes with RS(2,1) it measures idle CPU time, memory overhead, and sets and gets of
 * 100 bytes over the Redis protocol, singly and in pipelines of 16, from standalone and Redis Cluster clients. It also
 * measures three processes that only relay the messages, which is the lower bound for Node. Without redis-server, only
 * dcache and those processes are measured. Linux only. Options:
 *
 *   --quick                    short turns, and 5 idle seconds instead of 20
 *   --rounds=5                 of each system with each kind of load
 *   --idle                     nothing but the idle nodes
 */
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { describeMachine } from '../../src/bench/run/machine.js';
import { untilStopped } from '../../src/bench/run/stop-signals.js';
import {
  measureIdle,
  SETTLING_TIMES,
  storedBytes,
  whileWatched,
  type BusyMemory,
  type NodeFootprint,
} from './path/footprint.js';
import { maybeServeBareNode, startBareNodes } from './path/bare-nodes.js';
import { Generator, runBenchmark } from './redis/generator.js';
import { measure, type Plan, type Row } from './redis/measure.js';
import { asClusterClients, isInstalled, startDcache, startSystem, SYSTEMS, type System } from './redis/systems.js';
import { remarks, resultTable } from './redis/table.js';

const say = (line: string): void => void process.stderr.write(`${line}\n`);

interface Flags {
  readonly plan: Plan;
  readonly idleMs: number;
  readonly idleOnly: boolean;
}

interface Result {
  readonly idle: readonly NodeFootprint[];
  readonly busy: { readonly rows: readonly Row[]; readonly memory: BusyMemory; readonly stored: number } | undefined;
}

function readFlags(): Flags {
  const { values: flags } = parseArgs({
    options: {
      quick: { type: 'boolean', default: false },
      rounds: { type: 'string', default: '5' },
      idle: { type: 'boolean', default: false },
    },
  });
  const rounds = Number(flags.rounds);
  if (!(Number.isInteger(rounds) && rounds > 0)) {
    throw new RangeError(`--rounds is "${flags.rounds}"; it must be an integer from 1`);
  }
  return {
    plan: { rounds, lapMs: flags.quick ? 500 : 2_000, connections: 50, keys: 10_000, valueBytes: 100 },
    idleMs: flags.quick ? 5_000 : 20_000,
    idleOnly: flags.idle,
  };
}

async function run({ plan, idleMs, idleOnly }: Flags, signal: AbortSignal): Promise<Result> {
  const program = fileURLToPath(import.meta.url);
  const generator = new Generator(program);
  const systems: System[] = [];
  try {
    say('starting dcache');
    const dcache = await startDcache('ecc');
    systems.push(dcache);
    const { cluster } = dcache;
    say(`nothing happens for ${((SETTLING_TIMES + 1) * idleMs) / 1000} s, the last ${idleMs / 1000} of which count`);
    const idle = await measureIdle(cluster, idleMs, signal);
    if (idleOnly) return { idle, busy: undefined };
    systems.push(await asClusterClients(dcache, plan.keys));
    for (const key of SYSTEMS) {
      if (key === 'dcache' || !isInstalled(key)) continue;
      say(`starting ${key}`);
      systems.push(await startSystem(key, 'ecc', signal));
    }
    systems.push(await startBareNodes(program, plan.valueBytes));
    const load = (): Promise<Row[]> => measure(systems, plan, generator, say, signal);
    const [rows, memory] = await whileWatched(cluster.pids, load);
    return { idle, busy: { rows, memory, stored: await storedBytes(cluster) } };
  } catch (error) {
    signal.throwIfAborted(); // Ctrl-C ends nodes as well: what they say then is not the reason
    throw error;
  } finally {
    await Promise.all([generator, ...systems].map((started) => started.stop()));
  }
}

function describeIdle({ nodeId, leads, idleShare, idleBytes }: NodeFootprint): string {
  const share = (idleShare * 100).toFixed(1);
  return `${nodeId}, ${leads ? 'leader' : 'follower'}, idle: ${share}% of a processor, ${mebibytes(idleBytes)}`;
}

function mebibytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(0)} MiB`;
}

async function main(flags: Flags): Promise<void> {
  const { idle, busy } = await untilStopped((signal) => run(flags, signal));
  const lines = ['', ...idle.map(describeIdle)];
  if (busy !== undefined) {
    const { rows, memory, stored } = busy;
    const { medianBytes, mostBytes } = memory;
    lines.push(
      `Under load a node takes ${mebibytes(medianBytes)}, at most ${mebibytes(mostBytes)}; ${mebibytes(stored)} of that are its store.`,
      '',
      resultTable(rows),
      '',
      ...remarks(rows),
      `Medians of ${flags.plan.rounds} rounds of ${flags.plan.lapMs / 1000} s; 50 connections, 10,000 keys, values of 100 bytes.`,
    );
  }
  const { cpus, cpuModel, node, loadAverage } = describeMachine(true);
  lines.push(
    'Memory is that of a process alone and its part of what it shares (PSS).',
    `${cpus} cores (${cpuModel}), load ${loadAverage.toFixed(1)}, Node ${node}.`,
  );
  process.stdout.write(`${lines.join('\n')}\n`);
}

if (!maybeServeBareNode()) await runBenchmark(readFlags, main);
