/**
 * `npm run bench -- workloads` compares five default ecc nodes with Valkey 9 and two replicas, by the CPU time of all
 * server processes per request. Fifty connections use one node's plain port. Any error reply fails the run. It needs Linux.
 *
 *   --only=REGEX                selects workloads by name
 *   --warm-up=20                seconds before the rounds; its first three give the cold figure
 *   --rounds=3 --seconds=2      the systems take turns
 *   --valkey=valkey-server      the program, by default $VALKEY_9_SERVER
 *   --json=MODULE               runs the JSON workloads instead; the other server loads this module
 *   --program=PATH              the `bin/dcache` of another build
 */
import { Redis } from 'ioredis';
import { runLanes } from '../../src/bench/measure/load.js';
import { cpuSecondsOf } from '../../src/bench/measure/proc.js';
import { median } from '../../src/bench/measure/statistics.js';
import { versionOf } from '../../src/bench/rivals/rival.js';
import { eccShape, RS_3_2 } from './ecc/shapes.js';
import { startRedis, type System, systemOf } from './redis/systems.js';
import { JSON_WORKLOADS, type Words, type Workload, WORKLOADS } from './redis/workload-definitions.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { MACHINE_LINE, parseFlags, positive, refuse } from './shared/command-line.js';

const CONNECTIONS = 50;
const COLD_SECONDS = 3;

const valkey = process.env.VALKEY_9_SERVER ?? 'valkey-server';
const flags = parseFlags({
  only: '',
  'warm-up': '20',
  rounds: '3',
  seconds: '2',
  valkey,
  json: undefined,
  program: undefined,
});
const warmUp = positive('warm-up', flags['warm-up']);
const [rounds, seconds] = [positive('rounds', flags.rounds), positive('seconds', flags.seconds)];
const workloads = flags.json === undefined ? WORKLOADS : JSON_WORKLOADS;
const chosen = Object.entries(workloads).filter(([name]) => new RegExp(flags.only, 'i').test(name));
if (chosen.length === 0) refuse(`--only matches none of these: ${Object.keys(workloads).join('; ')}`);
if (versionOf(flags.valkey) === undefined) refuse(`${flags.valkey} cannot be run; name Valkey 9 with --valkey`);

class Driver {
  private readonly system: System;
  private readonly clients: readonly Redis[];

  constructor(system: System) {
    this.system = system;
    this.clients = Array.from({ length: CONNECTIONS }, () => new Redis(system.endpoints[0]?.port ?? 0, '127.0.0.1'));
  }

  async send(commands: readonly Words[], lane = 0): Promise<void> {
    const pipeline = this.clients[lane]!.pipeline();
    for (const words of commands) pipeline.callBuffer(...words);
    for (const [error] of (await pipeline.exec()) ?? []) if (error !== null) throw error;
  }

  /** Returns the microseconds of CPU time per request. */
  async run({ next }: Workload, duration: number): Promise<number> {
    const [before, endMs] = [cpuSecondsOf(this.system.pids), performance.now() + 1_000 * duration];
    let requests = 0;
    await runLanes({ lanes: CONNECTIONS, until: (sent) => sent > 0 && performance.now() >= endMs }, (lane) => {
      const commands = next();
      requests += commands.length;
      return this.send(commands, lane);
    });
    return (1e6 * (cpuSecondsOf(this.system.pids) - before)) / requests;
  }

  stop(): Promise<void> {
    for (const client of this.clients) client.disconnect();
    return this.system.stop();
  }
}

async function compare(ours: Driver, theirs: Driver): Promise<void> {
  console.log('| Workload | dcache, µs | Valkey, µs | Ratio | Cold ratio |\n| --- | --- | --- | --- | --- |');
  let logSum = 0;
  for (const [name, workload] of chosen) {
    for (const driver of [ours, theirs]) await driver.send([['flushall'], ...workload.fill()]);
    const cold = await ours.run(workload, Math.min(warmUp, COLD_SECONDS));
    await ours.run(workload, warmUp - COLD_SECONDS);
    const samples: (readonly [number, number])[] = [];
    // Valkey answers more requests in a quarter of the time.
    while (samples.length < rounds)
      samples.push([await ours.run(workload, seconds), await theirs.run(workload, seconds / 4)]);
    const [own, rival] = [median(samples.map(([first]) => first)), median(samples.map(([, second]) => second))];
    logSum += Math.log(own / rival);
    console.log(`| ${[name, ...[own, rival, own / rival, cold / rival].map(Math.round)].join(' | ')} |`);
  }
  console.log(`Geometric mean: ${Math.exp(logSum / chosen.length).toFixed(1)}. ${MACHINE_LINE}`);
}

const theirs = new Driver(await startRedis(flags.valkey, 2, new AbortController().signal, undefined, [], flags.json));
try {
  const ours = new Driver(
    systemOf('dcache', await BenchCluster.start({ ...eccShape(RS_3_2), program: flags.program })),
  );
  await compare(ours, theirs).finally(() => ours.stop());
} finally {
  await theirs.stop();
}
