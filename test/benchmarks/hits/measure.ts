/** Measures one shape: dcache first, then Valkey with limits that match dcache's resident memory and its number of keys. */
import { pause } from '../../../src/bench/run/stop-signals.js';
import type { EntrySize } from '../../../src/bench/workload/entries.js';
import { RS_3_2 } from '../ecc/shapes.js';
import { type Cache, startDcache, startValkey } from './caches.js';
import { ROUND_KEYS } from './filling-client.js';
import { type Workload, ZipfTrace } from './trace.js';

const SAMPLES = 20;
/**
 * Valkey's LRU clock counts whole seconds. In one second it gets at most this many reads for each key that it holds, so that an unused key stays
 * for about ten ticks at the default key space.
 */
const READS_PER_KEY_AND_SECOND = 0.4;
const POLICIES = ['allkeys-lru', 'allkeys-lfu'] as const;

export interface Plan {
  readonly size: EntrySize;
  /** The limit of each dcache node. */
  readonly maxMemoryBytes: number;
  /** The number of keys, as a multiple of what would fit the limits without any overhead. */
  readonly keySpace: number;
  readonly exponent: number;
  readonly reads: number;
  /** Replaces the Zipf reads, which the three fields above describe. */
  readonly trace?: Workload | undefined;
  /** Undefined: dcache is measured alone. */
  readonly valkey: string | undefined;
  readonly program: string | undefined;
}

/** Means over the measured reads. */
export interface Result {
  readonly residentBytes: number;
  readonly keys: number;
  readonly missRatio: number;
}

export interface Row extends Result {
  readonly system: string;
}

interface Limit {
  readonly name: string;
  readonly maxMemoryBytes: number;
  readonly keys: number;
}

export async function measureShape(plan: Plan, print: (line: string) => void, signal: AbortSignal): Promise<Row[]> {
  const { size, valkey } = plan;
  const maxKeys = Math.ceil((RS_3_2.k * plan.maxMemoryBytes) / (size.keyBytes + size.valueBytes));
  const trace = plan.trace ?? new ZipfTrace(Math.ceil(maxKeys * plan.keySpace), plan.exponent, plan.reads);
  print('dcache');
  const dcache = await using(startDcache(size, plan.maxMemoryBytes, plan.program), async (cache) => {
    await prefill(cache, trace.recentKeys(maxKeys), signal);
    print('dcache is full');
    return replay(cache, trace, Infinity, signal);
  });
  const rows: Row[] = [{ system: 'dcache lru', ...dcache }];
  if (valkey === undefined) return rows;

  print('Valkey');
  const limits = await using(startValkey(size, valkey, [], signal), (cache) => findLimits(cache, dcache, signal));
  const runs = limits.flatMap(({ name, maxMemoryBytes, keys }) =>
    POLICIES.map(async (policy): Promise<Row> => {
      const flags = ['--maxmemory', String(maxMemoryBytes), '--maxmemory-policy', policy];
      const result = await using(startValkey(size, valkey, flags, signal), async (cache) => {
        await prefill(cache, trace.recentKeys(keys), signal);
        return replay(cache, trace, keys * READS_PER_KEY_AND_SECOND, signal);
      });
      return { system: `Valkey ${policy}, ${name}`, ...result };
    }),
  );
  // Every server has to be stopped before a failure is reported.
  await Promise.allSettled(runs);
  return [...rows, ...(await Promise.all(runs))];
}

async function using<T>(starting: Promise<Cache>, work: (cache: Cache) => Promise<T>): Promise<T> {
  const cache = await starting;
  try {
    return await work(cache);
  } finally {
    await cache.stop();
  }
}

/** Fills a Valkey without a limit, and notes its `used_memory` when it reaches the resident memory and the keys of `target`. */
async function findLimits(cache: Cache, target: Result, signal: AbortSignal): Promise<Limit[]> {
  let equalMemory: Limit | undefined;
  let equalKeys: Limit | undefined;
  const step = Math.min(ROUND_KEYS, Math.ceil(target.keys / 1000));
  for (let keys = step; equalMemory === undefined || equalKeys === undefined; keys += step) {
    signal.throwIfAborted();
    await cache.client.write(Array.from({ length: step }, (_, i) => keys - step + i));
    const maxMemoryBytes = Number(/used_memory:(\d+)/.exec(await cache.admin.info('memory'))?.[1]);
    if (cache.residentBytes() >= target.residentBytes) equalMemory ??= { name: 'equal memory', maxMemoryBytes, keys };
    if (keys >= target.keys) equalKeys ??= { name: 'equal keys', maxMemoryBytes, keys };
  }
  return [equalMemory, equalKeys];
}

async function prefill({ client }: Cache, keys: Int32Array, signal: AbortSignal): Promise<void> {
  for (let from = 0; from < keys.length; from += ROUND_KEYS) {
    signal.throwIfAborted();
    await client.write(keys.subarray(from, from + ROUND_KEYS));
  }
}

async function replay(cache: Cache, trace: Workload, maxReadsPerSecond: number, signal: AbortSignal): Promise<Result> {
  const next = trace.requests();
  const { reads, roundKeys, measuredShare } = trace;
  const rounds = Math.ceil(reads / roundKeys);
  const measuredRounds = Math.ceil(rounds * measuredShare);
  const roundsPerSample = Math.ceil(measuredRounds / SAMPLES);
  const sums = { reads: 0, misses: 0, keys: 0, residentBytes: 0, samples: 0 };
  const startMs = performance.now();
  for (let round = 0; round < rounds; round++) {
    signal.throwIfAborted();
    const aheadMs = startMs + (1000 * round * roundKeys) / maxReadsPerSecond - performance.now();
    if (aheadMs > 0) await pause(aheadMs, signal);
    const length = Math.min(roundKeys, reads - round * roundKeys);
    const misses = await cache.client.read(Array.from({ length }, next));
    const roundsLeft = rounds - 1 - round;
    if (roundsLeft >= measuredRounds) continue;
    sums.reads += length;
    sums.misses += misses;
    if (roundsLeft % roundsPerSample !== 0) continue;
    sums.keys += await cache.admin.dbsize();
    sums.residentBytes += cache.residentBytes();
    sums.samples++;
  }
  return {
    residentBytes: sums.residentBytes / sums.samples,
    keys: sums.keys / sums.samples,
    missRatio: sums.misses / sums.reads,
  };
}
