/**
 * `npm run bench -- sentinel`: ioredis writes through Sentinel discovery while its master is killed with SIGKILL. It reports the longest
 * stall and the acknowledged writes that were lost, for three nodes in each mode and for Redis with one replica and three Sentinels. The
 * systems take turns, and each round starts new processes. `redis-server` must be in PATH.
 *
 *   --rounds=5
 *   --only=ecc,raft,redis
 *   --writers=16             concurrent writers on the one connection; each waits for its reply
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { portOf } from '../../src/base/address.js';
import type { Mode } from '../../src/base/ids.js';
import { makeTempDir, removeTempDir } from '../../src/bench/cluster/temporary-folder.js';
import { runLanes } from '../../src/bench/measure/load.js';
import { median } from '../../src/bench/measure/statistics.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { MASTER_NAME, startSentinel } from '../nemesis/programs/servers.js';
import { until } from '../support/until.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { MACHINE_LINE, refuse, parseFlags } from './shared/command-line.js';

const WARM_UP_MS = 2_000;
/** Sentinels ping once a second, so the time of the kill is spread over that period. */
const KILL_JITTER_MS = 1_000;
/** The writers continue this long after they have all recovered, so that a second stall is measured too. */
const AFTER_RECOVERY_MS = 3_000;
const RETRY_MS = 10;
const READ_BATCH = 1_000;
const VALUE = 'v'.repeat(100);

interface System {
  readonly sentinelPorts: readonly number[];
  /** Kills the server that listens on a port, and resolves when it has exited. */
  kill(port: number): Promise<void>;
  stop(): Promise<void>;
}

interface Round {
  /** The longest time between two acknowledgements of one writer, from the kill on. */
  readonly stallMs: number;
  readonly acknowledged: number;
  readonly lost: number;
  readonly errors: number;
}

async function startDcache(mode: Mode): Promise<System> {
  const cluster = await BenchCluster.start({ mode, nodes: 3 }, { 'sentinel-name': MASTER_NAME });
  const plans = [...cluster.plans.values()];
  await cluster.untilFullyRedundant();
  return {
    sentinelPorts: plans.map(({ sentinel }) => portOf(sentinel)),
    kill: (port) => cluster.node(plans.find(({ redis }) => portOf(redis) === port)?.id ?? `port ${port}`).kill(),
    stop: () => cluster.stop(),
  };
}

async function startRedis(): Promise<System> {
  const logDir = makeTempDir('sentinel-logs');
  const servers = await startSentinel(logDir);
  return {
    sentinelPorts: servers.sentinelPorts,
    kill: (port) => servers.processOf(String(port)).kill(),
    stop: () => servers.stop().finally(() => removeTempDir(logDir)),
  };
}

/** Uses the connection timeouts of docs/guides/client-failover.md. It keeps the resends, which are harmless for its writes. */
function connect({ sentinelPorts }: System): Redis {
  const redis = new Redis({
    name: MASTER_NAME,
    sentinels: sentinelPorts.map((port) => ({ host: '127.0.0.1', port })),
    sentinelCommandTimeout: 1000,
    connectTimeout: 1000,
    socketTimeout: 3000,
  });
  // Refused connections are expected. Commands that fail are counted by the writers.
  return redis.on('error', () => undefined);
}

async function countMissing(redis: Redis, keys: readonly string[]): Promise<number> {
  let missing = 0;
  for (let from = 0; from < keys.length; from += READ_BATCH) {
    const values = await redis.mget(keys.slice(from, from + READ_BATCH));
    missing += values.filter((value) => value !== VALUE).length;
  }
  return missing;
}

async function measure(system: System, writers: number): Promise<Round> {
  const redis = connect(system);
  const acknowledged: string[] = [];
  const recovered = new Set<number>();
  const run = { isOver: false, killedAtMs: Infinity, exitedAtMs: Infinity, stallMs: 0, errors: 0 };

  const lastMs: number[] = [];
  const write = async (writer: number, n: number): Promise<void> => {
    const [key, sentMs] = [`${writer}:${n}`, performance.now()];
    const sinceMs = (lastMs[writer] ??= sentMs);
    try {
      await redis.set(key, VALUE);
    } catch {
      run.errors++;
      return sleep(RETRY_MS);
    }
    const nowMs = performance.now();
    acknowledged.push(key);
    if (nowMs > run.killedAtMs) run.stallMs = Math.max(run.stallMs, nowMs - sinceMs);
    if (sentMs > run.exitedAtMs) recovered.add(writer);
    lastMs[writer] = nowMs;
  };

  try {
    await redis.ping();
    const writing = runLanes({ lanes: writers, until: () => run.isOver }, write);
    await sleep(WARM_UP_MS + Math.random() * KILL_JITTER_MS);
    run.killedAtMs = performance.now();
    await system.kill(redis.stream.remotePort ?? 0);
    run.exitedAtMs = performance.now();
    await until('all writers have recovered', () => recovered.size === writers);
    await sleep(AFTER_RECOVERY_MS);
    run.isOver = true;
    await writing;
    const lost = await countMissing(redis, acknowledged);
    return { stallMs: run.stallMs, acknowledged: acknowledged.length, lost, errors: run.errors };
  } finally {
    run.isOver = true;
    redis.disconnect();
  }
}

function summarize(name: string, rounds: readonly Round[]): string[] {
  const stalls = rounds.map(({ stallMs }) => stallMs / 1000);
  const total = (field: keyof Round): string => String(rounds.reduce((sum, round) => sum + round[field], 0));
  const range = `${Math.min(...stalls).toFixed(2)} to ${Math.max(...stalls).toFixed(2)}`;
  const medianLost = String(median(rounds.map(({ lost }) => lost)));
  return [name, median(stalls).toFixed(2), range, medianLost, total('lost'), total('acknowledged'), total('errors')];
}

const STARTERS = new Map<string, () => Promise<System>>([
  ['ecc', () => startDcache('ecc')],
  ['raft', () => startDcache('raft')],
  ['redis', startRedis],
]);

const flags = parseFlags({ rounds: '5', only: [...STARTERS.keys()].join(','), writers: '16' });
const [roundCount, writerCount, names] = [Number(flags.rounds), Number(flags.writers), flags.only.split(',')];
const isCount = (value: number): boolean => Number.isInteger(value) && value > 0;
if (!isCount(roundCount) || !isCount(writerCount) || !names.every((name) => STARTERS.has(name)))
  refuse('--rounds and --writers take positive integers, and --only takes any of ecc,raft,redis');

const contenders = [...STARTERS]
  .filter(([name]) => names.includes(name))
  .map(([name, start]) => ({ name, start, rounds: new Array<Round>() }));
for (let number = 1; number <= roundCount; number++) {
  for (const { name, start, rounds } of contenders) {
    const system = await start();
    const round = await measure(system, writerCount).finally(() => system.stop());
    rounds.push(round);
    const writes = `${round.lost} of ${round.acknowledged} acknowledged writes lost`;
    console.log(`round ${number}, ${name}: stall ${Math.round(round.stallMs)} ms, ${writes}, ${round.errors} errors`);
  }
}
const head = ['system', 'median stall s', 'range s', 'median lost', 'total lost', 'acknowledged', 'errors'];
const rows = contenders.map(({ name, rounds }) => summarize(name, rounds));
console.log(`\n${plainTable(head, rows)}\n`);
console.log(MACHINE_LINE);
