/**
 * `npm run bench -- jobs` runs BullMQ alternately on three nodes in Raft mode and on Redis with `appendfsync always`.
 * BullMQ is resolved through NODE_PATH.
 *
 *   --jobs=10000 --rounds=3    added in batches of 1,000, and then processed by 50 workers at all nodes
 *   --remove                   instead: `drain` and `clean` of that many jobs, while another client asks for another key
 *   --mode=ecc --database=8    in database 0, each script is a cross-partition transaction
 *   --tag                      gives the queue a hash tag
 *   --beside=PATH              compares with the `bin/dcache` of another build instead of Redis
 */
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { cpuSecondsOf } from '../../src/bench/measure/proc.js';
import { median } from '../../src/bench/measure/statistics.js';
import { type DcacheSystem, startDcache, startSystem, type System } from './redis/systems.js';
import { totalOf } from './shared/bench-cluster.js';
import { MACHINE_LINE, parseFlags, positive } from './shared/command-line.js';

interface Options {
  readonly connection: { readonly port: number; readonly db: number };
}

/** The part of BullMQ's interface that is used here. */
interface BullMq {
  readonly Queue: new (
    name: string,
    options: Options,
  ) => {
    addBulk(jobs: readonly object[]): Promise<unknown>;
    drain(): Promise<void>;
    clean(graceMs: number, limit: number, state: string): Promise<unknown>;
    count(): Promise<number>;
    close(): Promise<void>;
  };
  readonly Worker: new (
    name: string,
    work: () => Promise<void>,
    options: Options,
  ) => {
    on(event: 'completed', listener: () => void): unknown;
    close(): Promise<void>;
  };
}

const flags = parseFlags({
  jobs: '10000',
  rounds: '3',
  remove: false,
  mode: 'raft',
  database: '8',
  tag: false,
  beside: undefined,
});
const [jobs, rounds] = [positive('jobs', flags.jobs), positive('rounds', flags.rounds)];
const mode = flags.mode === 'ecc' ? 'ecc' : 'raft';
const { Queue, Worker } = createRequire(import.meta.url)('bullmq') as BullMq;
const WORKERS = 50;
const BULK = 1_000;
/** The jobs per second of each round. */
const rates = new Map<System, number[]>();

const at = ({ endpoints }: System, endpoint = 0): Options => ({
  connection: {
    port: endpoints[endpoint % endpoints.length]?.port ?? 0,
    db: mode === 'ecc' ? Number(flags.database) : 0,
  },
});

const STEPS = ['attempt', 'round', 'run'] as const;

/** Returns the counts of `STEPS` over all nodes, or nothing for Redis. */
async function countSteps(system: System | DcacheSystem): Promise<readonly number[]> {
  if (!('cluster' in system) || mode !== 'ecc') return [];
  const metrics = await system.cluster.metrics(...system.cluster.founders);
  return STEPS.map((step) => totalOf(metrics, `dcache_cross_partition_steps_total{step="${step}"`));
}

async function measure(system: System, what: string, work: () => Promise<unknown>): Promise<void> {
  const other = new Redis(at(system).connection);
  await other.ping();
  const stepsBefore = await countSteps(system);
  const pids = [...system.pids, process.pid];
  const [before, startMs] = [pids.map((pid) => cpuSecondsOf([pid])), performance.now()];
  const seconds = work().then(() => (performance.now() - startMs) / 1000);
  let maxMs = 0;
  while ((await Promise.race([seconds, sleep(20)])) === undefined) {
    const askedMs = performance.now();
    await other.get('another key');
    maxMs = Math.max(maxMs, performance.now() - askedMs);
  }
  other.disconnect();
  const micros = pids.map((pid, i) => Math.round((1e6 * (cpuSecondsOf([pid]) - (before[i] ?? 0))) / jobs));
  const times = `µs for each: ${micros.slice(0, -1).join(' + ')} of servers, ${micros.at(-1)} of BullMQ`;
  const steps = (await countSteps(system)).map(
    (count, i) => `; ${((count - (stepsBefore[i] ?? 0)) / jobs).toFixed(2)} ${STEPS[i]}s`,
  );
  if (what === 'work') rates.set(system, [...(rates.get(system) ?? []), jobs / (await seconds)]);
  console.log(
    `${system.name}, ${what}: ${Math.round(jobs / (await seconds))} jobs/s; ${times}${steps.join('')}; longest GET ${Math.round(maxMs)} ms`,
  );
}

async function workAll(system: System, name: string): Promise<void> {
  const workers: InstanceType<BullMq['Worker']>[] = [];
  let done = 0;
  await measure(
    system,
    'work',
    () =>
      new Promise<void>((resolve) => {
        for (let i = 0; i < WORKERS; i++) workers.push(new Worker(name, () => Promise.resolve(), at(system, i)));
        for (const worker of workers) worker.on('completed', () => (++done === jobs ? resolve() : undefined));
      }),
  );
  await Promise.all(workers.map((worker) => worker.close()));
}

async function runRound(system: System, name: string): Promise<void> {
  const queue = new Queue(name, at(system));
  for (const what of flags.remove ? ['drain', 'clean'] : ['work']) {
    await measure(system, 'add', async () => {
      for (let from = 0; from < jobs; from += BULK) {
        await queue.addBulk(
          Array.from({ length: Math.min(BULK, jobs - from) }, (_, i) => ({ name: 'mail', data: { to: from + i } })),
        );
      }
    });
    if (what === 'work') await workAll(system, name);
    else await measure(system, what, () => (what === 'drain' ? queue.drain() : queue.clean(0, 0, 'wait')));
    if ((await queue.count()) > 0) throw new Error(`jobs are left after ${what}`);
  }
  await queue.close();
}

const systems: System[] = [];
try {
  systems.push(await startDcache(mode));
  if (flags.beside !== undefined) {
    systems.push({ ...(await startDcache(mode, undefined, flags.beside)), name: 'other build' });
  } else if (!flags.remove) {
    const system = await startSystem('redis', mode, new AbortController().signal);
    systems.push(system);
    const redis = new Redis(at(system).connection);
    await redis.config('SET', 'appendonly', 'yes', 'appendfsync', 'always');
    redis.disconnect();
  }
  for (let round = 0; round < rounds; round++)
    for (const system of systems) await runRound(system, flags.tag ? `{q${round}}` : `q${round}`);
} finally {
  await Promise.all(systems.map((system) => system.stop()));
}
// The first round warms up the JIT compiler.
const [own = [], rival = []] = [...rates.values()].map((all) => all.slice(1));
if (rival.length > 0) {
  const shares = own.map((rate, i) => rate / (rival[i] ?? NaN));
  const spread = `${Math.min(...shares).toFixed(2)} to ${Math.max(...shares).toFixed(2)}`;
  console.log(
    `jobs/s worked after the first round: ${Math.round(median(own))} beside ${Math.round(median(rival))}; share ${median(shares).toFixed(2)} (${spread})`,
  );
}
console.log(MACHINE_LINE);
