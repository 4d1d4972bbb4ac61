/**
 * Implements `dcache bench compare`, which runs the same workload against several systems in short alternating rounds.
 * All systems stay up throughout and are idle outside their rounds. The clients run on the same machine.
 */
import { resolveShape } from '../cluster/shape.js';
import { residentBytesOf } from '../measure/proc.js';
import { figuresOf, measureRounds, type RoundsPlan, type Sample, sampleClients } from '../measure/rounds.js';
import { OVERLAP_RULE } from '../measure/statistics.js';
import {
  type CompareReport,
  type ComparedMemory,
  type ComparedSystem,
  COMPARE_SCHEMA,
  COMPARE_SCHEMA_VERSION,
} from '../report/compare-report.js';
import { startDcache } from '../rivals/dcache.js';
import { EtcdCluster, etcdVersion } from '../rivals/etcd.js';
import { memcachedVersion, startMemcached } from '../rivals/memcached.js';
import { redisVersion, startRedis } from '../rivals/redis.js';
import type { BenchSystem } from '../rivals/rival.js';
import { describeMachine } from '../run/machine.js';
import { execute, inBatches } from '../run/requests.js';
import { pause } from '../run/stop-signals.js';
import { KEY_BYTES, keyOf, Values } from '../workload/entries.js';
import { KeySpace, RequestStream } from '../workload/request-stream.js';
import type { Workload } from '../workload/workloads.js';
import type { SystemName } from './systems.js';

export interface ComparePlan extends RoundsPlan {
  readonly workload: Workload;
  readonly k: number;
  readonly m: number;
  readonly clients: number;
  readonly seed: number;
  readonly systems: readonly SystemName[];
  readonly command: string;
  readonly dcacheVersion: string;
}

export interface CompareEvents {
  readonly print: (line: string) => void;
  readonly onProgress: (done: number, total: number, note: string) => void;
}

/** The time allowed for a system to settle after loading. */
const SETTLE_MS = 2_000;

/** Returns the given systems whose executables are not installed on this machine. */
export function notInstalled(systems: readonly SystemName[]): SystemName[] {
  const isInstalled: Readonly<Record<SystemName, () => boolean>> = {
    ecc: () => true,
    raft: () => true,
    redis: () => redisVersion() !== undefined,
    'redis-wait': () => redisVersion() !== undefined,
    'redis-wait-each': () => redisVersion() !== undefined,
    memcached: () => memcachedVersion() !== undefined,
    etcd: () => etcdVersion() !== undefined,
  };
  return systems.filter((name) => !isInstalled[name]());
}

/**
 * Runs the comparison. Rejects with the error of any system that cannot be started or used. Everything is stopped and
 * removed in either case.
 */
export async function compare(plan: ComparePlan, events: CompareEvents, signal: AbortSignal): Promise<CompareReport> {
  const startedAt = new Date().toISOString();
  const machine = describeMachine(true);
  const contenders: BenchSystem[] = [];
  try {
    const values = new Values(plan.workload.valueBytes);
    const loaded: Loaded[] = [];
    for (const system of plan.systems) {
      events.print(`starting ${system}`);
      const contender = await start(system, plan, signal);
      contenders.push(contender);
      const emptyResident = residentBytesOf(contender.pids);
      events.print(`loading ${plan.workload.keys} keys into ${contender.name}`);
      await load(contender, plan.workload, values, signal);
      await pause(SETTLE_MS, signal);
      const held = await contender.heldBytes();
      const grown = residentBytesOf(contender.pids) - emptyResident;
      loaded.push({ contender, system, heldBytes: held, grownBytes: grown, send: senderOf(contender, plan, values) });
    }
    events.print(`warming up for ${plan.warmUpMs / 1000} s each`);
    let turn = 0;
    const results = await measureRounds(loaded, plan, signal, ({ contender, send }, round, ms) => {
      const note = `round ${round} of ${plan.rounds}: ${contender.name}`;
      if (round > 0) events.onProgress(turn++, plan.rounds * loaded.length, note);
      return sampleClients(contender.pids, { lanes: plan.clients, depth: 1, ms, signal }, send);
    });
    await pause(SETTLE_MS, signal);
    const systems: ComparedSystem[] = [];
    for (const each of results)
      systems.push({ ...describe(each, each.samples, plan), memoryAfter: await memoryOf(each.contender) });
    const { name, mix, distribution, keys, valueBytes } = plan.workload;
    return {
      schema: COMPARE_SCHEMA,
      version: COMPARE_SCHEMA_VERSION,
      startedAt,
      command: plan.command,
      dcacheVersion: plan.dcacheVersion,
      machine,
      workload: { name, mix, distribution, keys, keyBytes: KEY_BYTES, valueBytes, seed: plan.seed },
      clients: plan.clients,
      roundMs: plan.roundMs,
      warmUpMs: plan.warmUpMs,
      rule: OVERLAP_RULE,
      systems,
    };
  } finally {
    await Promise.all(contenders.map((contender) => contender.close()));
  }
}

interface Loaded {
  readonly contender: BenchSystem;
  readonly system: SystemName;
  readonly heldBytes: number;
  readonly grownBytes: number;
  readonly send: () => Promise<unknown>;
}

function start(
  system: SystemName,
  { k, m, clients, dcacheVersion }: ComparePlan,
  signal: AbortSignal,
): Promise<BenchSystem> {
  switch (system) {
    case 'ecc':
      return startDcache(resolveShape({ mode: 'ecc', k, m }), dcacheVersion, signal);
    case 'raft':
      return startDcache(resolveShape({ mode: 'raft', nodes: 2 * m + 1 }), dcacheVersion, signal);
    case 'redis':
      return startRedis(0, 0, signal);
    case 'redis-wait':
      return startRedis(m, 0, signal);
    case 'redis-wait-each':
      return startRedis(m, clients, signal);
    case 'memcached':
      return startMemcached(signal);
    case 'etcd':
      return EtcdCluster.start(2 * m + 1, signal);
  }
}

async function load(
  contender: BenchSystem,
  { keys, valueBytes }: Workload,
  values: Values,
  signal: AbortSignal,
): Promise<void> {
  await inBatches(keys, KEY_BYTES + valueBytes, { signal }, (numbers) =>
    Promise.all(numbers.map((n) => contender.set(keyOf(n), values.of(n)))),
  );
}

/** Returns a function that sends the next request. Every system gets the same requests in the same order. */
function senderOf(contender: BenchSystem, { workload, seed }: ComparePlan, values: Values): Loaded['send'] {
  const keys = new KeySpace(workload.keys);
  const stream = new RequestStream(workload, keys, seed);
  return () => execute(contender, stream.next(), values, keys);
}

async function memoryOf(contender: BenchSystem): Promise<ComparedMemory> {
  const residentBytes = residentBytesOf(contender.pids);
  // A system's accounting is relative to its empty state, so it can be slightly negative with very few keys.
  const heldBytes = Math.max(0, await contender.heldBytes());
  return { heldBytes, residentBytes: residentBytes === 0 ? null : residentBytes };
}

function describe(
  { contender, system, heldBytes, grownBytes }: Loaded,
  samples: readonly Sample[],
  plan: ComparePlan,
): ComparedSystem {
  const { name, version, tolerates, processes } = contender;
  return {
    system,
    name,
    version,
    tolerates,
    processes,
    rounds: samples.map(figuresOf),
    bytesPerEntry: heldBytes / plan.workload.keys,
    residentGrowthPerEntry: grownBytes / plan.workload.keys,
  };
}
