/**
 * `npm run bench -- near` reads 100,000 keys of 100 bytes from this process, with a Zipf (0.99) distribution and 50
 * reads in flight. For every 99 reads, another process writes a key from the same distribution. It alternates between
 * near caches on three nodes in ecc mode and ioredis on Redis, and then measures what near caches cost writers.
 * Options: --rounds=5 --seconds=5; shorter runs measure the nodes' JIT compiler instead.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import Table from 'cli-table3';
import { Redis } from 'ioredis';
import { median } from '../../src/bench/measure/statistics.js';
import { DcacheClient } from '../../src/client/client.js';
import { isInstalled, startSystem, startDcache } from './redis/systems.js';
import { parseFlags } from './shared/command-line.js';

const flags = parseFlags({ rounds: '5', seconds: '5', serve: undefined });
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
async function lap(cache: Cache, writer: ChildProcess | undefined): Promise<number> {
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

async function compare(
  endpoints: readonly string[],
  writer: ChildProcess,
  redis: (() => Promise<number>) | undefined,
): Promise<void> {
  const fullyCached = new DcacheClient({ endpoints, nearCache: '64mb' });
  await forAll(KEYS, (key) => fullyCached.set(key, VALUE));
  await forAll(KEYS, (key) => fullyCached.get(key));
  const { bytes = 0, keys = 1 } = fullyCached.nearStatistics() ?? {};
  await fullyCached.close();
  const cases = [
    { name: 'all keys near, nobody writes', nearCache: '64mb', writer: undefined },
    { name: 'all keys near', nearCache: '64mb', writer },
    { name: 'a tenth near', nearCache: Math.round(((bytes / keys) * KEYS.length) / 10), writer },
    { name: 'no near cache', nearCache: 0, writer },
  ].map((one) => ({ ...one, rates: new Array<number>(), shares: new Array<number>() }));
  const ofRedis: number[] = [];
  for (let round = 0; round < Number(flags.rounds); round++) {
    if (redis !== undefined) ofRedis.push(await redis());
    for (const one of cases) {
      const client = new DcacheClient({ endpoints, nearCache: one.nearCache });
      await forAll(one.nearCache === '64mb' ? KEYS : KEYS.map(draw), (key) => client.get(key));
      const before = client.nearStatistics() ?? { hits: 0, misses: 0 };
      one.rates.push(await lap(client, one.writer));
      const { hits, misses } = client.nearStatistics() ?? { hits: 0, misses: 1 };
      one.shares.push((hits - before.hits) / (hits - before.hits + misses - before.misses));
      await client.close();
    }
  }
  const table = new Table({
    head: ['', 'gets a second', 'near', 'times ioredis, round by round'],
    style: { head: [], border: [] },
  });
  const formatRate = (rates: number[]): string => Math.round(median(rates)).toLocaleString('en');
  for (const { name, rates, shares } of cases) {
    const ratios = ofRedis.map((rate, i) => ((rates[i] ?? NaN) / rate).toFixed(1));
    table.push([name, formatRate(rates), `${(100 * median(shares)).toFixed(1)} %`, ratios.join(' ')]);
  }
  if (redis !== undefined) table.push(['ioredis on Redis', formatRate(ofRedis), '', '']);
  console.log(table.toString());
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
  const prepareRedis = async (): Promise<() => Promise<number>> => {
    const system = await startSystem('redis', 'ecc', new AbortController().signal);
    const address = `redis://127.0.0.1:${system.endpoints[0]?.port}`;
    const client = new Redis(address);
    cleanups.push(
      () => system.stop(),
      () => client.disconnect(),
    );
    const writer = another(address);
    await forAll(KEYS, (key) => client.set(key, VALUE));
    return () => lap(client, writer);
  };
  try {
    const { cluster } = await startDcache('ecc');
    cleanups.push(() => cluster.stop());
    const other = another(cluster.endpoints[0] ?? '');
    await compare(cluster.endpoints, other, isInstalled('redis') ? await prepareRedis() : undefined);
    await costToWriters(cluster.endpoints, other);
  } finally {
    for (const cleanup of cleanups.reverse()) await cleanup();
  }
}

if (flags.serve === undefined) await main();
else serve(flags.serve);
