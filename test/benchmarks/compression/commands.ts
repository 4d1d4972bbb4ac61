/**
 * Measures the CPU time of commands in a cluster that compresses and in one that does not. They run at the same time,
 * because pauses between turns would start idle cleaning.
 */
import { randomFillSync } from 'node:crypto';
import { Prng } from '../../../src/base/prng.js';
import { cpuSecondsOf } from '../../../src/bench/measure/proc.js';
import { median } from '../../../src/bench/measure/statistics.js';
import { pause } from '../../../src/bench/run/stop-signals.js';
import { eccShape, RS_2_1 } from '../ecc/shapes.js';
import { send } from '../resident/send.js';
import type { Command } from '../resident/workloads.js';
import { BenchCluster } from '../shared/bench-cluster.js';
import { SyntheticValues } from './synthetic-values.js';

export interface CommandPlan {
  readonly mode: 'ecc' | 'raft';
  readonly match: string;
  readonly pipeline: number;
  readonly rounds: number;
}

export interface CommandRow {
  readonly name: string;
  /** Microseconds per command. */
  readonly off: number;
  readonly on: number;
  readonly ratio: number;
}

const CONNECTIONS = 8;
const SMALL_KEYS = 10_000;
const LARGE_KEYS = 6;
const ELEMENTS = 2_000;
const ROUND_MS = 1_000;
const WARM_UP_ROUNDS = 3;
/** The time for the first dictionary, and for the second trial that a load causes. */
const TRAINING_MS = 25_000;

const prng = new Prng(1);
const made = new SyntheticValues(1);
const SESSIONS = Array.from({ length: 5_000 }, () => made.next('sessions'));
const LARGE_STRING = Buffer.from(SESSIONS.join());
const session = (): string => prng.pick(SESSIONS);
const small = (name: string, number = prng.below(SMALL_KEYS)): string => `${name}:${number}`;
const large = (name: string): string => `${name}:${prng.below(LARGE_KEYS)}`;
const element = (): string => String(prng.below(ELEMENTS));
const member = (number: string): string => `https://shop.example.org/catalog/products/${number}`;
const offset = (): number => prng.below(LARGE_STRING.length - 100);
const fieldsOf = (json: string): readonly string[] =>
  Object.entries(JSON.parse(json) as object).flatMap(([name, value]) => [name, JSON.stringify(value)]);
const FIELDS = SESSIONS.map(fieldsOf);
let pushes = 0;

const COMMANDS: Readonly<Record<string, () => Command>> = {
  'SET, random KiB': () => ['SET', small('random'), randomFillSync(Buffer.allocUnsafe(1024))],
  'SET, session': () => ['SET', small('string'), session()],
  'GET, session': () => ['GET', small('string')],
  'HSET, whole small hash': () => ['HSET', small('hash'), ...prng.pick(FIELDS)],
  'HINCRBY, small hash': () => ['HINCRBY', small('hash'), 'hits', '1'],
  'HGET, small hash': () => ['HGET', small('hash'), 'cookie'],
  'HGETALL, small hash': () => ['HGETALL', small('hash')],
  'HSET, large hash': () => ['HSET', large('table'), element(), session()],
  'HGET, large hash': () => ['HGET', large('table'), element()],
  'LPUSH and RPOP': () => (pushes++ % 2 === 0 ? ['LPUSH', large('list'), session()] : ['RPOP', large('list')]),
  'LRANGE of 10': () => ['LRANGE', large('list'), '500', '509'],
  'XADD, capped': () => ['XADD', large('stream'), 'MAXLEN', '~', String(ELEMENTS), '*', 'event', session()],
  ZADD: () => ['ZADD', large('zset'), element(), member(element())],
  'ZRANGE of 10': (from = prng.below(ELEMENTS - 10)) => ['ZRANGE', large('zset'), String(from), String(from + 9)],
  'GETRANGE, large string': (from = offset()) => ['GETRANGE', large('large'), String(from), String(from + 99)],
  'SETBIT, large string': () => ['SETBIT', large('large'), String(8 * offset() + 7), '1'],
  'SET, 100 KiB': (from = prng.below(2e6)) => [
    'SET',
    small('page', prng.below(300)),
    LARGE_STRING.subarray(from, from + 102_400),
  ],
  'GET, 100 KiB': () => ['GET', small('page', prng.below(300))],
};

function* fill(): Generator<Command, undefined> {
  for (let i = 0; i < SMALL_KEYS; i++) {
    yield ['SET', small('string', i), session()];
    yield ['HSET', small('hash', i), ...prng.pick(FIELDS)];
  }
  for (let i = 0; i < LARGE_KEYS; i++) {
    yield ['SET', `large:${i}`, LARGE_STRING];
    for (let number = 0; number < ELEMENTS; number++) {
      yield ['HSET', `table:${i}`, String(number), session()];
      yield ['LPUSH', `list:${i}`, session()];
      yield ['XADD', `stream:${i}`, '*', 'event', session()];
      yield ['ZADD', `zset:${i}`, String(number), member(String(number))];
    }
  }
}

export async function measureCommands(plan: CommandPlan, signal: AbortSignal): Promise<readonly CommandRow[]> {
  const { mode, pipeline } = plan;
  const clusters: BenchCluster[] = [];
  const run = async (cluster: BenchCluster, next: () => Command, limit: object): Promise<number> => {
    const ids = Array.from({ length: CONNECTIONS }, (_, i) => cluster.founders[i % cluster.founders.length] ?? '');
    const addresses = ids.map((id) => cluster.planOf(id).redis);
    const { count, firstError } = await send(addresses, next, { pipeline, ...limit }, signal);
    if (firstError !== undefined) throw new Error(firstError);
    return count;
  };
  try {
    for (const compression of ['off', 'on']) {
      const shape = mode === 'ecc' ? eccShape(RS_2_1) : ({ mode, nodes: 3 } as const);
      clusters.push(await BenchCluster.start(shape, { compression }));
    }
    for (const cluster of clusters) {
      const commands = [...fill()];
      await run(cluster, () => commands.pop() ?? ['PING'], { count: commands.length });
    }
    await pause(TRAINING_MS, signal);
    const rows: CommandRow[] = [];
    for (const [name, next] of Object.entries(COMMANDS).filter(([each]) => each.includes(plan.match))) {
      const [off, on]: [number[], number[]] = [[], []];
      for (let round = -WARM_UP_ROUNDS; round < plan.rounds; round++) {
        const before = clusters.map(({ pids }) => cpuSecondsOf(pids));
        const counts = await Promise.all(clusters.map((cluster) => run(cluster, next, { durationMs: ROUND_MS })));
        const [plain = 0, compressed = 0] = clusters.map(
          ({ pids }, i) => (1e6 * (cpuSecondsOf(pids) - before[i]!)) / counts[i]!,
        );
        if (round < 0) continue;
        off.push(plain);
        on.push(compressed);
      }
      rows.push({ name, off: median(off), on: median(on), ratio: median(on.map((micros, i) => micros / off[i]!)) });
    }
    return rows;
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
}
