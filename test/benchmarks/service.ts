/**
 * `npm run bench -- service` measures the peak memory, CPU time and latency of five default nodes under ordinary traffic, beside Valkey
 * with two replicas. Fifty connections send GETs and SETs of random keys, at a fixed rate and in a closed loop. Sentinel clients all use
 * one node, and cluster clients the primary of each key. Linux only. Options:
 *
 *   --keys=300000
 *   --values=rest       `random` for 415 to 1,245 incompressible bytes; `sessions`, `rest` or `html`; or a file with a JSON array of strings
 *   --writes=0.1        the share of SETs
 *   --rate=2000         requests per second in the laps that measure latency
 *   --rounds=9          laps of a second for each system and load, of which the median counts
 *   --warm-up=40        seconds in which the nodes compile their code
 *   --valkey=PROGRAM    by default $VALKEY_9_SERVER, or valkey-server
 *   --json=MODULE       stores JSON documents instead of strings; the other server loads this module
 *   --program=FILE      the bin/dcache of another build
 *
 * The exit code is 1 if a request failed.
 */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { median } from '../../src/bench/measure/statistics.js';
import { versionOf } from '../../src/bench/rivals/rival.js';
import { untilStopped } from '../../src/bench/run/stop-signals.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { Generator, runBenchmark } from './redis/generator.js';
import type { Lap, LapResult } from './redis/lap.js';
import { asClusterClients, startRedis, type System, systemOf } from './redis/systems.js';
import { withPeak } from './resident/measured-cluster.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { MACHINE_LINE, parseFlags, positive, print } from './shared/command-line.js';

const CONNECTIONS = 50;
const LAP_MS = 1_000;
/** A saturated machine can delay a node for long enough to cause a failover. */
const MAX_REDIRECTED_LAPS = 5;

interface Plan {
  readonly keys: number;
  readonly values: string;
  readonly writes: number;
  readonly rate: number;
  readonly rounds: number;
  readonly warmUpMs: number;
  readonly valkey: string;
  readonly json: string | undefined;
  readonly program: string | undefined;
}

interface Sample extends LapResult {
  readonly peakBytes: number;
  /** The CPU time of the main thread that used most. */
  readonly busiestSeconds: number;
}

interface Target extends System {
  /** Returns the endpoints for the current primaries. Only cluster clients have it. */
  readonly reroute?: () => Promise<System['endpoints']>;
}

type Run = (system: Target, lap: Partial<Lap>) => Promise<Sample>;

function readPlan(): Plan {
  const flags = parseFlags({
    keys: '300000',
    values: 'rest',
    writes: '0.1',
    rate: '2000',
    rounds: '9',
    'warm-up': '40',
    valkey: process.env.VALKEY_9_SERVER ?? 'valkey-server',
    json: undefined,
    program: undefined,
  });
  if (process.platform !== 'linux') throw new RangeError('This benchmark reads /proc, so it runs on Linux only.');
  if (versionOf(flags.valkey) === undefined)
    throw new RangeError(`${flags.valkey} cannot be run; name the server with --valkey=PROGRAM`);
  return {
    keys: Math.ceil(positive('keys', flags.keys)),
    values: flags.values,
    writes: positive('writes', flags.writes),
    rate: positive('rate', flags.rate),
    rounds: Math.ceil(positive('rounds', flags.rounds)),
    warmUpMs: 1_000 * positive('warm-up', flags['warm-up']),
    valkey: flags.valkey,
    json: flags.json,
    program: flags.program === undefined ? undefined : resolve(flags.program),
  };
}

function mainThreadSeconds(pid: number): number {
  return Number(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, 'utf8').split(' ')[0]) / 1e9;
}

function runnerOf({ keys, writes, values, json }: Plan, generator: Generator, signal: AbortSignal): Run {
  const routes = new Map<Target, System['endpoints']>();
  let redirectedLaps = 0;
  return async function run(system, changes): Promise<Sample> {
    const { name, pids, reroute } = system;
    const endpoints = routes.get(system) ?? system.endpoints;
    const lap = {
      endpoints,
      pids,
      shape: { writes, values, isJson: json !== undefined },
      connections: CONNECTIONS,
      depth: 1,
      keys,
    };
    const before = pids.map(mainThreadSeconds);
    const [result, peakBytes] = await withPeak(
      () => pids,
      () => generator.run({ ...lap, random: undefined, ...changes }, signal),
    );
    if (result.failure.includes('MOVED') && reroute !== undefined && ++redirectedLaps <= MAX_REDIRECTED_LAPS) {
      print('a primary has changed, so the lap is repeated');
      routes.set(system, await reroute());
      const repeated = await run(system, changes);
      return { ...repeated, peakBytes: Math.max(peakBytes, repeated.peakBytes) };
    }
    if (result.failed > 0) throw new Error(`${name} failed ${result.failed} requests: ${result.failure}`);
    const busiestSeconds = Math.max(...pids.map((pid, i) => mainThreadSeconds(pid) - before[i]!));
    return { ...result, peakBytes, busiestSeconds };
  };
}

/** Returns the figures of a system by their titles. */
function figuresOf(fill: Sample, paced: readonly Sample[], closed: readonly Sample[]): Record<string, number> {
  return {
    'Peak MiB while loading': fill.peakBytes / 2 ** 20,
    'Peak MiB while serving': Math.max(...[...paced, ...closed].map(({ peakBytes }) => peakBytes)) / 2 ** 20,
    'Requests/s': median(closed.map(({ answered, seconds }) => answered / seconds)),
    'CPU time per request, µs': median(closed.map((lap) => (1e6 * lap.systemCpuSeconds) / lap.answered)),
    'Of the busiest thread, µs': median(closed.map((lap) => (1e6 * lap.busiestSeconds) / lap.answered)),
    'p50 at the fixed rate, ms': median(paced.map(({ p50Ms }) => p50Ms)),
    'p99 at the fixed rate, ms': median(paced.map(({ p99Ms }) => p99Ms)),
  };
}

async function compare(plan: Plan, run: Run, systems: readonly [Target, Target, Target]): Promise<string> {
  const [valkey, routed, oneNode] = systems;
  const fill = (system: Target): Promise<Sample> => {
    print(`filling ${system.name}`);
    return run(system, {
      shape: { writes: 1, values: plan.values, isJson: plan.json !== undefined },
      connections: 10,
      depth: 32,
    });
  };
  const [valkeyFill, dcacheFill] = [await fill(valkey), await fill(routed)];
  print('warming up');
  for (const system of [routed, oneNode]) await run(system, { random: { seed: 0, ms: plan.warmUpMs / 2 } });
  const laps = systems.map((system) => ({ system, paced: [] as Sample[], closed: [] as Sample[] }));
  // The laps are so short that dcache is never idle for long enough to shrink its heaps.
  for (let round = 1; round <= plan.rounds; round++) {
    print(`round ${round} of ${plan.rounds}`);
    for (const { system, paced, closed } of laps) {
      paced.push(await run(system, { random: { seed: 2 * round, ms: LAP_MS }, rate: plan.rate }));
      closed.push(await run(system, { random: { seed: 2 * round + 1, ms: LAP_MS } }));
    }
  }
  const [base = {}, ...others] = laps.map(({ system, paced, closed }) =>
    figuresOf(system === valkey ? valkeyFill : dcacheFill, paced, closed),
  );
  const shown = (figure: number): string => figure.toFixed(figure < 10 ? 2 : 0);
  const rows = Object.entries(base).map(([title, figure]) => [
    title,
    shown(figure),
    ...others.flatMap((other) => [shown(other[title]!), (other[title]! / figure).toFixed(2)]),
  ]);
  return plainTable(['', 'Valkey', 'Cluster clients', 'ratio', 'Sentinel clients', 'ratio'], rows);
}

async function main(plan: Plan): Promise<void> {
  const generator = new Generator(process.argv[1] ?? '');
  const started: { stop(): Promise<void> }[] = [generator];
  await untilStopped(async (signal) => {
    try {
      const valkey = {
        ...(await startRedis(plan.valkey, 2, signal, undefined, [], plan.json)),
        name: 'Valkey',
      };
      started.push(valkey);
      const cluster = await BenchCluster.start({ mode: 'ecc', nodes: 5, code: { k: 3, m: 2 }, program: plan.program });
      started.push(cluster);
      await cluster.untilFullyRedundant();
      const dcache = systemOf('dcache', cluster);
      const oneNode = { ...dcache, endpoints: dcache.endpoints.slice(0, 1) };
      const reroute = async (): Promise<System['endpoints']> => {
        await cluster.untilFullyRedundant();
        return (await asClusterClients(dcache, plan.keys)).endpoints;
      };
      const routed = { ...(await asClusterClients(dcache, plan.keys)), reroute };
      console.log(await compare(plan, runnerOf(plan, generator, signal), [valkey, routed, oneNode]));
      console.log(`${plan.keys} keys (${plan.values}), fixed rate ${plan.rate}/s. ${MACHINE_LINE}.`);
    } finally {
      await Promise.all(started.map((each) => each.stop()));
    }
  });
}

await runBenchmark(readPlan, main);
