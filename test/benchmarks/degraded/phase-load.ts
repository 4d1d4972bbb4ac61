/** The clients of the `degraded` benchmark, and what they and the nodes' metrics show during one phase. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Redis } from 'ioredis';
import { runLanes } from '../../../src/bench/measure/load.js';
import { totalOf, type BenchCluster } from '../shared/bench-cluster.js';

export const VALUE_BYTES = 1_024;
const CLIENTS = 48;
/** Values are cut from more random bytes than a compression dictionary holds. */
const NOISE_BYTES = 2 ** 26;
const COUNTERS = {
  evicted: 'dcache_evictions_total',
  rebuilds: 'dcache_rebuilds_total',
  'range failures': 'dcache_range_read_failures_total',
};

export interface Traffic {
  readonly keys: number;
  readonly writes: number;
  readonly zipf: number;
  /** Requests per second, or 0 for no limit. */
  readonly rate: number;
}

interface Tally {
  readonly latenciesMs: number[];
  readonly errors: string[];
  reads: number;
  misses: number;
}

const keyOf = (i: number): string => `user:${String(i).padStart(11, '0')}`;
const numberIn = (file: string, pattern: RegExp): number => Number(pattern.exec(readFileSync(file, 'utf8'))?.[1]);
const loopbackBytes = (): number => numberIn('/proc/net/dev', /lo:\s*(\d+)/);

export class PhaseLoad {
  private readonly cluster: BenchCluster;
  private readonly traffic: Traffic;
  private readonly noise = randomBytes(NOISE_BYTES + VALUE_BYTES);
  private clients: Redis[] = [];
  private healthyRate: number | undefined;

  constructor(cluster: BenchCluster, traffic: Traffic) {
    this.cluster = cluster;
    this.traffic = traffic;
  }

  connectExcept(ids: readonly string[]): void {
    const others = this.cluster.founders.filter((id) => !ids.includes(id));
    for (const client of this.clients) client.disconnect();
    this.clients = this.cluster.connectRedis(CLIENTS, others);
  }

  async fill(): Promise<void> {
    const { keys } = this.traffic;
    let next = 0;
    await runLanes({ lanes: 4, until: () => next >= keys }, async (lane) => {
      const batch = this.clients[lane]!.pipeline();
      for (const end = Math.min(keys, next + 128); next < end; next++) batch.set(keyOf(next), this.valueOf(next));
      for (const [error] of (await batch.exec()) ?? []) if (error !== null) throw error;
    });
  }

  /** Sends requests until `phase` settles. */
  async run(phase: Promise<void>): Promise<Tally> {
    const tally: Tally = { latenciesMs: [], errors: [], reads: 0, misses: 0 };
    const { rate } = this.traffic;
    const beganMs = performance.now();
    let isOver = false;
    const running = runLanes({ lanes: CLIENTS, until: () => isOver }, async (lane, sent) => {
      const client = this.clients[lane]!;
      if (rate > 0) await sleep(Math.max(0, beganMs + (1_000 * CLIENTS * (sent + 1)) / rate - performance.now()));
      const [i, startMs] = [this.pick(), performance.now()];
      const isWrite = Math.random() < this.traffic.writes;
      const request = isWrite ? client.set(keyOf(i), this.valueOf(i)) : client.getBuffer(keyOf(i));
      const reply = await request.catch((error: unknown) => void tally.errors.push(String(error)));
      tally.latenciesMs.push(performance.now() - startMs);
      if (!isWrite) tally.reads++;
      if (reply === null) tally.misses++;
      if (reply instanceof Buffer && !reply.equals(this.valueOf(i))) throw new Error(`${keyOf(i)} has a wrong value`);
    });
    await Promise.all([phase.finally(() => (isOver = true)), running]);
    return tally;
  }

  /** Runs a phase and prints its line. Shares refer to the first phase. */
  async measure(name: string, phase: () => Promise<void>): Promise<void> {
    const before = await this.scrape();
    const [startMs, bytesBefore] = [performance.now(), loopbackBytes()];
    const { latenciesMs, errors, reads, misses } = await this.run(phase());
    const seconds = (performance.now() - startMs) / 1_000;
    const kib = (loopbackBytes() - bytesBefore) / latenciesMs.length / 1_024;
    const rate = (latenciesMs.length - errors.length) / seconds;
    this.healthyRate ??= rate;
    const after = [...(await this.scrape())];
    const growthOf = (metric: string): number =>
      after.reduce((sum, [pid, text]) => sum + totalOf(text, metric) - totalOf(before.get(pid) ?? '', metric), 0);
    const residentKib = this.cluster.pids.map((pid) => numberIn(`/proc/${pid}/status`, /RssAnon:\s+(\d+)/));
    const figures = [
      name.padEnd(12),
      `share ${(rate / this.healthyRate).toFixed(2)}`,
      `${rate.toFixed(0)}/s`,
      `p99 ${Float64Array.from(latenciesMs).sort()[Math.floor(0.99 * latenciesMs.length)]?.toFixed(0)} ms`,
      `${kib.toFixed(1)} KiB/request`,
      `${((1e6 * growthOf('process_cpu_seconds_total')) / latenciesMs.length).toFixed(0)} µs of CPU time`,
      `misses ${((100 * misses) / reads).toFixed(1)}%`,
      `keys ${await this.clients[0]?.dbsize()}`,
      ...Object.entries(COUNTERS).map(([label, metric]) => `${label} ${growthOf(metric)}`),
      `largest node ${(Math.max(...residentKib) / 1_024).toFixed(0)} MiB`,
      `${seconds.toFixed(0)} s`,
      `errors ${errors.length}`,
      ...errors.slice(0, 1),
    ];
    console.log(figures.join('  '));
  }

  /** Returns the metrics of the running nodes by process ID, since counters restart with the process. */
  private async scrape(): Promise<Map<number, string>> {
    const { cluster } = this;
    const texts = new Map<number, string>();
    for (const id of cluster.founders) {
      const { pid } = cluster.node(id);
      if (!cluster.pids.includes(pid)) continue;
      texts.set(pid, await cluster.metrics(id));
    }
    return texts;
  }

  private pick(): number {
    const { keys, zipf } = this.traffic;
    const rank = Math.floor(((keys ** (1 - zipf) - 1) * Math.random() + 1) ** (1 / (1 - zipf))) - 1;
    // Popular keys must not be neighbours in the order of loading.
    return (rank * 1_000_003) % keys;
  }

  private valueOf(i: number): Buffer {
    const at = (i * 1_031) % NOISE_BYTES;
    return this.noise.subarray(at, at + VALUE_BYTES);
  }
}
