/**
 * `npm run bench -- near` reads 100,000 keys of 100 bytes from this process, with a Zipf (0.99) distribution and 50
 * reads in flight. For every 99 reads, another process writes a key from the same distribution. It alternates between
 * near caches on three nodes in ecc mode and node-redis with `clientSideCache` on one Valkey, and then measures what
 * near caches cost writers. Only dcache's reads are linearizable: Valkey answers a write without waiting for its
 * invalidations. Options:
 *
 *   --rounds=5 --seconds=5   shorter runs measure the nodes' JIT compiler instead
 *   --valkey=PROGRAM         by default $VALKEY_9_SERVER, or valkey-server
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Redis } from 'ioredis';
import { BasicClientSideCache, createClient } from 'redis6';
import { median } from '../../src/bench/measure/statistics.js';
import { versionOf } from '../../src/bench/rivals/rival.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { DcacheClient } from '../../src/client/client.js';
import { startDcache, startRedis } from './redis/systems.js';
import { MACHINE_LINE, parseFlags, refuse } from './shared/command-line.js';

const flags = parseFlags({
  rounds: '5',
  seconds: '5',
  valkey: process.env.VALKEY_9_SERVER ?? 'valkey-server',
  serve: undefined,
});
const KEYS = Array.from({ length: 100_000 }, (_, i) => `key:${String(i).padStart(6, '0')}`);
const VALUE = 'x'.repeat(100);
const LANES = 50;
/** Writes are requested in batches. The reader waits when this many are in flight. */
const [BATCH, MAX_BATCHES] = [50, 8];
const HELD = KEYS.slice(0, 500);

interface Cache {
  get(key: string): Promise<unknown>;
  set(key: string, value: string): Promise<unknown>;
}

/** The keys are drawn in advance, because drawing takes longer than reading. */
const draw = ((): (() => string) => {
  let sum = 0;
  const sums = KEYS.map((_, i) => (sum += (i + 1) ** -0.99));
  const ranks = Int32Array.from({ length: 2 ** 21 }, () => {
    const draw = Math.random() * sum;
    let low = 0;
    for (let step = 2 ** 16; step > 0; step >>= 1) if ((sums[low + step - 1] ?? Infinity) < draw) low += step;
    return low;
  });
  let at = 0;
  return () => KEYS[ranks[at++ % ranks.length] ?? 0] ?? '';
})();

async function forAll(keys: readonly string[], work: (key: string) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < keys.length; at += 500) await Promise.all(keys.slice(at, at + 500).map(work));
}

/** Runs in the other process, which writes a batch or caches some keys on request. */
function serve(target: string): void {
  const isRedis = target.startsWith('redis:');
  const writer: Cache = isRedis ? new Redis(target) : new DcacheClient({ endpoints: [target] });
  const holder: Cache = isRedis ? writer : new DcacheClient({ endpoints: [target], nearCache: '1mb' });
  process.on('disconnect', () => process.exit());
  process.on('message', (order) => {
    const keys = order === 'hold' ? HELD : Array.from({ length: BATCH }, draw);
    void forAll(keys, (key) => (order === 'hold' ? holder.get(key) : writer.set(key, VALUE))).then(() =>
      process.send?.('done'),
    );
  });
}

/** Measures gets per second, until the last write has finished too. */
async function lap(cache: Pick<Cache, 'get'>, writer: ChildProcess | undefined): Promise<number> {
  const startMs = performance.now();
  let [gets, batches, isOver] = [0, 0, false];
  const onDone = (): number => batches--;
  writer?.on('message', onDone);
  const lane = async (): Promise<void> => {
    while (!isOver) {
      if ((await cache.get(draw())) !== VALUE) throw new Error('a value is not what was written');
      if (++gets % (99 * BATCH) === 0) {
        isOver = performance.now() - startMs > 1000 * Number(flags.seconds);
        if (writer !== undefined) batches++;
        writer?.send('write');
      }
      while (batches > (isOver ? 0 : MAX_BATCHES)) await pause(1);
    }
  };
  await Promise.all(Array.from({ length: LANES }, lane));
  writer?.off('message', onDone);
  return (1000 * gets) / (performance.now() - startMs);
}

/** A client for one lap. */
interface Reader {
  readonly cache: Pick<Cache, 'get'>;
  statistics(): { readonly hits: number; readonly misses: number };
  close(): unknown;
}

interface Contender {
  readonly name: string;
  /** @param share The share of the keys that its cache can hold. */
  open(share: number): Promise<Reader>;
  readonly writer: ChildProcess;
}

const CASES = [
  { name: 'all keys near, nobody writes', share: 1, writes: false },
  { name: 'all keys near', share: 1, writes: true },
  { name: 'a tenth near', share: 0.1, writes: true },
  { name: 'no near cache', share: 0, writes: true },
] as const;
const NO_HITS = { hits: 0, misses: 0 };

async function prepareDcache(endpoints: readonly string[], writer: ChildProcess): Promise<Contender> {
  const fullyCached = new DcacheClient({ endpoints, nearCache: '64mb' });
  await forAll(KEYS, (key) => fullyCached.set(key, VALUE));
  await forAll(KEYS, (key) => fullyCached.get(key));
  const { bytes = 0, keys = 1 } = fullyCached.nearStatistics() ?? {};
  await fullyCached.close();
  const open = (share: number): Promise<Reader> => {
    const nearCache = share === 1 ? '64mb' : Math.round((bytes / keys) * KEYS.length * share);
    const cache = new DcacheClient({ endpoints, nearCache });
    return Promise.resolve({ cache, statistics: () => cache.nearStatistics() ?? NO_HITS, close: () => cache.close() });
  };
  return { name: 'dcache', open, writer };
}

/** The default policy, LRU, has more hits, but each takes several times as long as under FIFO. */
async function prepareValkey(url: string, writer: ChildProcess): Promise<Contender[]> {
  const loader = new Redis(url);
  await forAll(KEYS, (key) => loader.set(key, VALUE)).finally(() => loader.disconnect());
  const open = async (evictPolicy: 'LRU' | 'FIFO', share: number): Promise<Reader> => {
    const near = new BasicClientSideCache({ maxEntries: share === 1 ? 0 : KEYS.length * share, evictPolicy });
    const cache = await createClient({ url, RESP: 3, ...(share > 0 && { clientSideCache: near }) }).connect();
    const statistics = (): ReturnType<Reader['statistics']> => {
      const { hitCount, missCount } = near.stats();
      return { hits: hitCount, misses: missCount };
    };
    return { cache, statistics, close: () => cache.close() };
  };
  return (['LRU', 'FIFO'] as const).map((policy) => ({
    name: `node-redis, ${policy}`,
    open: (share) => open(policy, share),
    writer,
  }));
}

interface Sample {
  readonly rate: number;
  readonly hitRatio: number;
}

async function sample(contender: Contender, { share, writes }: (typeof CASES)[number]): Promise<Sample> {
  const reader = await contender.open(share);
  try {
    await forAll(share === 1 ? KEYS : KEYS.map(draw), (key) => reader.cache.get(key));
    const before = reader.statistics();
    const rate = await lap(reader.cache, writes ? contender.writer : undefined);
    const after = reader.statistics();
    const [hits, misses] = [after.hits - before.hits, after.misses - before.misses];
    return { rate, hitRatio: hits / Math.max(1, hits + misses) };
  } finally {
    await reader.close();
  }
}

/** The ratio is against the rival with the higher median in that case. */
async function compare(dcache: Contender, rivals: readonly Contender[]): Promise<void> {
  const contenders = [dcache, ...rivals];
  const cases = CASES.map((each) => ({ ...each, samples: contenders.map((): Sample[] => []) }));
  for (let round = 0; round < Number(flags.rounds); round++) {
    for (const each of cases)
      for (const [i, contender] of contenders.entries()) each.samples[i]?.push(await sample(contender, each));
  }
  const rateOf = (samples: readonly Sample[]): number => median(samples.map(({ rate }) => rate));
  const cellsOf = (samples: readonly Sample[]): string[] => [
    Math.round(rateOf(samples)).toLocaleString('en'),
    `${(100 * median(samples.map(({ hitRatio }) => hitRatio))).toFixed(1)}%`,
  ];
  const rows = cases.map(({ name, samples }) => {
    const [ours = [], ...theirs] = samples;
    const [fastest = []] = theirs.toSorted((a, b) => rateOf(b) - rateOf(a));
    const ratios = ours.map(({ rate }, i) => rate / (fastest[i]?.rate ?? NaN));
    const byRound = ratios.map((ratio) => ratio.toFixed(2)).join(' ');
    return [name, ...samples.flatMap(cellsOf), median(ratios).toFixed(2), byRound];
  });
  const head = ['Gets a second', ...contenders.flatMap(({ name }) => [name, 'hits']), 'median ratio', 'by round'];
  console.log(plainTable(head, rows));
}

async function costToWriters(endpoints: readonly string[], holder: ChildProcess): Promise<void> {
  const client = new DcacheClient({ endpoints });
  const write = async (what: string): Promise<void> => {
    const times: number[] = [];
    for (const key of HELD) {
      const startMs = performance.now();
      await client.set(key, VALUE);
      times.push(performance.now() - startMs);
    }
    const longest = times
      .toSorted((a, b) => b - a)
      .slice(0, 2)
      .map((ms) => ms.toFixed(0));
    console.log(`a set, ${what}: median ${median(times).toFixed(2)} ms, the longest two ${longest.join(' and ')} ms`);
  };
  // The first reads discover the nodes, and the next ones open the links.
  const hold = async (): Promise<void> => {
    for (let i = 0; i < 5; i++)
      await Promise.all([once(holder, 'message'), Promise.resolve(holder.send('hold')), pause(20)]);
  };
  for (const key of KEYS.slice(0, 5_000)) await client.set(key, VALUE);
  await write('no client caches its key');
  await hold();
  await write('another process holds it');
  await hold();
  holder.kill('SIGSTOP');
  await write('that process is stopped');
  await client.close();
}

async function main(): Promise<void> {
  const cleanups: (() => unknown)[] = [];
  const another = (target: string): ChildProcess => {
    const child = fork(fileURLToPath(import.meta.url), ['--serve', target]);
    cleanups.push(() => child.kill('SIGKILL'));
    return child;
  };
  if (versionOf(flags.valkey) === undefined) refuse(`${flags.valkey} cannot be run; name Valkey 9 with --valkey`);
  try {
    const { cluster } = await startDcache('ecc');
    cleanups.push(() => cluster.stop());
    const valkey = await startRedis(flags.valkey, 0, new AbortController().signal);
    cleanups.push(() => valkey.stop());
    const url = `redis://127.0.0.1:${valkey.endpoints[0]?.port}`;
    const other = another(cluster.endpoints[0] ?? '');
    await compare(await prepareDcache(cluster.endpoints, other), await prepareValkey(url, another(url)));
    console.log(`${valkey.name}, ${MACHINE_LINE}`);
    await costToWriters(cluster.endpoints, other);
  } finally {
    for (const cleanup of cleanups.reverse()) await cleanup();
  }
}

if (flags.serve === undefined) await main();
else serve(flags.serve);
