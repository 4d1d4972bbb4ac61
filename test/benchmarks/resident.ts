/**
 * `npm run bench -- resident`: the resident memory of a cluster as the operating system counts it, beside Valkey. Each workload runs on a
 * new cluster whose nodes are started by plain `dcache node start`. One Valkey process receives the same commands and is counted two and
 * three times. That favours Valkey, because a real primary also has a replication backlog. Sizes vary (shared/value-sizes.ts), and
 * Valkey has `activedefrag`. Linux only. Options:
 *
 *   --only=kib,small,hashes    the workloads; sessions, rest and html have generated, compressible values
 *   --phases=N                 runs only the first N phases of each workload
 *   --scale=1                  multiplies the number of keys
 *   --code=3+2                 RS(k,m) on k + m nodes
 *   --compression=on|off       passes that flag to the nodes
 *   --values=FILE              writes the strings of a JSON array instead, repeated as often as needed
 *   --as-hashes                writes each compressible value, which must be a JSON object, as a hash
 *   --client-gzip              adds a Valkey whose client compresses the values of SET with gzip
 *   --soak=MINUTES --rate=N    loads, then overwrites N random keys per second (10,000) and prints a line every minute
 *   --failures                 loads, kills m nodes, overwrites a tenth of the keys, and restarts the nodes
 *   --rest=20                  seconds between the last write and the measurement
 *   --pipeline=128             commands that each connection sends at a time
 *   --spread                   one connection to each node, instead of four connections to the first node
 *   --valkey=PROGRAM           by default $VALKEY_9_SERVER, or valkey-server; "none" measures dcache alone
 *   --program=FILE             the bin/dcache of another build
 *   --json                     prints the measurements as JSON instead of tables
 *
 * --soak and --failures use the first workload only, and no Valkey. The exit code is 1 if a command was answered with an error.
 */
import { resolve } from 'node:path';
import { startRedisServers, type RedisServers } from '../../src/bench/rivals/redis.js';
import { versionOf } from '../../src/bench/rivals/rival.js';
import { describeMachine } from '../../src/bench/run/machine.js';
import { untilStopped } from '../../src/bench/run/stop-signals.js';
import { checkCode } from '../../src/core/cluster/code-layout.js';
import { valueSources } from './compression/value-sources.js';
import { eccShape, nameOf, type Code } from './ecc/shapes.js';
import { checkCanDefragment, DEFRAG_FLAGS } from './redis/active-defrag.js';
import { runBenchmark } from './redis/generator.js';
import { MeasuredCluster, type ClusterPlan } from './resident/measured-cluster.js';
import { measureFailures, measurePhases, measureSoak, type Measurement, type Run } from './resident/scenarios.js';
import { cpuTable, errorLines, failureTable, breakdownTable, progressLine, residentTable } from './resident/tables.js';
import { hashWorkload, sampleWorkload, standardWorkloads, type Workload } from './resident/workloads.js';
import { print, parseFlags, positive } from './shared/command-line.js';

type Scenario =
  | { readonly type: 'phases'; readonly valkey: string | undefined; readonly clientGzip: boolean }
  | { readonly type: 'soak'; readonly minutes: number; readonly rate: number }
  | { readonly type: 'failures' };

interface Plan {
  readonly cluster: ClusterPlan;
  readonly workloads: readonly Workload[];
  readonly scenario: Scenario;
  readonly restMs: number;
  readonly pipeline: number;
  readonly json: boolean;
}

function readPlan(): Plan {
  const flags = parseFlags({
    only: undefined,
    phases: undefined,
    scale: '1',
    code: '3+2',
    compression: undefined,
    'as-hashes': false,
    'client-gzip': false,
    values: undefined,
    soak: undefined,
    rate: undefined,
    failures: false,
    rest: '20',
    pipeline: '128',
    spread: false,
    valkey: undefined,
    program: undefined,
    json: false,
  });
  if (process.platform !== 'linux') throw new RangeError('This benchmark reads /proc, so it runs on Linux only.');
  if (flags.soak !== undefined && flags.failures) throw new RangeError('--soak and --failures exclude each other');
  if (flags.soak === undefined && flags.rate !== undefined) throw new RangeError('--rate applies to --soak only');
  const scale = positive('scale', flags.scale);
  const standard = standardWorkloads(scale);
  const samples = valueSources(flags.values).map((source) =>
    (flags['as-hashes'] ? hashWorkload : sampleWorkload)(source, scale),
  );
  const byDefault = flags.values !== undefined ? samples : standard;
  const chosen = flags.only === undefined ? byDefault : choose(flags.only, [...standard, ...samples]);
  const phases = flags.phases === undefined ? Infinity : Math.ceil(positive('phases', flags.phases));
  const workloads = chosen.map((workload) => ({ ...workload, changes: workload.changes.slice(0, phases - 1) }));
  const scenario: Scenario =
    flags.soak !== undefined
      ? { type: 'soak', minutes: positive('soak', flags.soak), rate: positive('rate', flags.rate ?? '10000') }
      : flags.failures
        ? { type: 'failures' }
        : { type: 'phases', valkey: findValkey(flags.valkey), clientGzip: flags['client-gzip'] };
  return {
    cluster: {
      code: parseCode(flags.code),
      flags: flags.compression === undefined ? {} : { compression: flags.compression },
      program: flags.program === undefined ? undefined : resolve(flags.program),
      spread: flags.spread,
    },
    workloads: scenario.type === 'phases' ? workloads : workloads.slice(0, 1),
    scenario,
    restMs: 1000 * positive('rest', flags.rest),
    pipeline: Math.ceil(positive('pipeline', flags.pipeline)),
    json: flags.json,
  };
}

function parseCode(text: string): Code {
  const [, k, m] = (/^([1-9]\d*)\+([1-9]\d*)$/.exec(text) ?? []).map(Number);
  if (k === undefined || m === undefined) throw new RangeError(`--code is "${text}"; it must be k+m, such as 3+2`);
  const refusal = checkCode(k, m, k + m);
  if (refusal !== undefined) throw refusal;
  return { k, m };
}

function choose(names: string, all: readonly Workload[]): Workload[] {
  return names.split(',').map((name) => {
    const workload = all.find((each) => each.name === name);
    if (workload !== undefined) return workload;
    throw new RangeError(`--only takes ${all.map((each) => each.name).join(', ')}, but not "${name}"`);
  });
}

function findValkey(given: string | undefined): string | undefined {
  if (given === 'none') return undefined;
  const program = given ?? process.env.VALKEY_9_SERVER ?? 'valkey-server';
  checkCanDefragment(program);
  return program;
}

function measurementsOf(
  { scenario, cluster }: Plan,
  run: Run,
  workload: Workload,
  [valkey, gzipValkey]: readonly RedisServers[],
): AsyncGenerator<Measurement> {
  switch (scenario.type) {
    case 'phases':
      return measurePhases(run, workload, valkey, gzipValkey);
    case 'soak':
      return measureSoak(run, workload, scenario.minutes, scenario.rate);
    case 'failures':
      return measureFailures(run, workload, cluster.code.m);
  }
}

async function runWorkload(plan: Plan, workload: Workload, signal: AbortSignal): Promise<Measurement[]> {
  const { scenario, restMs, pipeline } = plan;
  const cluster = new MeasuredCluster(plan.cluster);
  const rows: Measurement[] = [];
  const valkeys: RedisServers[] = [];
  try {
    await cluster.start(signal);
    if (scenario.type === 'phases' && scenario.valkey !== undefined) {
      while (valkeys.length < (scenario.clientGzip ? 2 : 1))
        valkeys.push(await startRedisServers(0, signal, undefined, DEFRAG_FLAGS, scenario.valkey));
    }
    for await (const row of measurementsOf(plan, { cluster, restMs, pipeline, signal }, workload, valkeys)) {
      for (const line of [progressLine(row), ...errorLines(row)]) print(line);
      rows.push(row);
    }
    return rows;
  } catch (error) {
    signal.throwIfAborted(); // Ctrl-C also stops the nodes, so their errors are not the cause.
    throw error;
  } finally {
    await Promise.all([cluster.processes.stop(), ...valkeys.map((valkey) => valkey.stop())]);
  }
}

function describeRun({ cluster, scenario, restMs }: Plan): string {
  const { cpus, cpuModel, node, loadAverage } = describeMachine(true);
  const valkey = scenario.type === 'phases' && scenario.valkey !== undefined ? versionOf(scenario.valkey) : undefined;
  return [
    `${nameOf(eccShape(cluster.code))}, compression ${cluster.flags['compression'] ?? 'by default'}, ${restMs / 1000} s of rest.`,
    `${cpus} cores (${cpuModel}), load ${loadAverage.toFixed(1)}, Node ${node}.`,
    ...(valkey === undefined ? [] : [`${valkey.replace(/ sha=\S+| bits=.*/g, '')}, with activedefrag.`]),
  ].join(' ');
}

async function main(plan: Plan): Promise<void> {
  // The nodes inherit this environment, and the benchmark measures what a node configures by itself.
  delete process.env['GLIBC_TUNABLES'];
  const rows: Measurement[] = [];
  await untilStopped(async (signal) => {
    for (const workload of plan.workloads) rows.push(...(await runWorkload(plan, workload, signal)));
  });
  const tables = {
    phases: [residentTable, breakdownTable, cpuTable],
    soak: [cpuTable],
    failures: [failureTable, breakdownTable],
  }[plan.scenario.type];
  const description = describeRun(plan);
  const output = plan.json
    ? JSON.stringify({ description, measurements: rows })
    : ['', ...tables.map((table) => `${table(rows)}\n`), description].join('\n');
  process.stdout.write(`${output}\n`);
  if (rows.flatMap(errorLines).length > 0) process.exitCode = 1;
}

await runBenchmark(readPlan, main);
