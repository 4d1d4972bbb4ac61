/**
 * Kills five nodes with RS(3,2) simultaneously under 32 writers, restarts them, and reports the acknowledged writes
 * that were lost.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { runLanes } from '../../../src/bench/measure/load.js';
import { inBatches } from '../../../src/bench/run/requests.js';
import { plainTable } from '../../../src/cli/tables/tables.js';
import { isFullyRedundant } from '../../../src/core/cluster/redundancy.js';
import { type DcacheClient, DcacheError } from '../../../src/index.js';
import { callNode } from '../../../src/net/grpc/cluster-client.js';
import { fill, keyOf, valueOf } from '../ecc/entries.js';
import { eccShape, RS_3_2 } from '../ecc/shapes.js';
import { BenchCluster } from '../shared/bench-cluster.js';

const SIZE = { keyBytes: 16, valueBytes: 1024 };
const WRITERS = 32;

/** Each entry is overwritten once, in order, with the value of the next one. */
class Trial {
  private readonly cluster: BenchCluster;
  private readonly client: DcacheClient<Buffer>;
  private readonly entries: number;
  private written = 0;

  constructor(cluster: BenchCluster, client: DcacheClient<Buffer>, entries: number) {
    this.cluster = cluster;
    this.client = client;
    this.entries = entries;
  }

  async set(persist: string): Promise<void> {
    await callNode(this.cluster.endpoints[0] ?? '', 'setPersist', { persist }, 10_000);
    await this.untilSaved(persist);
  }

  /** @returns a row of the table */
  async kill(persist: string): Promise<string[]> {
    const { cluster, client } = this;
    const acknowledgedAtMs = new Map<number, number>();
    let killedAtMs = Infinity;
    const until = (): boolean => killedAtMs < Infinity || this.written >= this.entries;
    const writers = runLanes({ lanes: WRITERS, until }, async () => {
      const n = this.written++;
      try {
        await client.set(keyOf(SIZE, n), this.laterValueOf(n), { timeoutMs: 1_000 });
        acknowledgedAtMs.set(n, performance.now());
      } catch (error) {
        if (!(error instanceof DcacheError)) throw error;
      }
    });
    await sleep(2_500 + 1_000 * Math.random());
    killedAtMs = performance.now();
    for (const id of cluster.founders) cluster.node(id).signal('SIGKILL');
    await Promise.all([writers, ...cluster.founders.map((id) => cluster.node(id).exited)]);
    const startedAtMs = performance.now();
    await Promise.all(cluster.founders.map((id) => cluster.start(id)));
    await cluster.untilServing();
    const serving = ((performance.now() - startedAtMs) / 1000).toFixed(1);
    await this.untilSaved(persist);
    const numbers = [...acknowledgedAtMs.keys()];
    const missing = await this.differing(numbers, (n, value) => value.equals(this.laterValueOf(n)));
    const oldestMs = missing.reduce((maximum, n) => Math.max(maximum, killedAtMs - (acknowledgedAtMs.get(n) ?? 0)), 0);
    return [persist, `${numbers.length}`, `${missing.length}`, oldestMs.toFixed(0), serving];
  }

  /** Counts the entries that have neither of their permitted values. */
  async countWrong(): Promise<number> {
    const isValid = (n: number, value: Buffer): boolean =>
      value.equals(valueOf(SIZE, n)) || (n < this.written && value.equals(this.laterValueOf(n)));
    const numbers = Array.from({ length: this.entries }, (_, n) => n);
    return (await this.differing(numbers, isValid)).length;
  }

  private laterValueOf(n: number): Buffer {
    return valueOf(SIZE, n + 1);
  }

  private async differing(all: readonly number[], isValid: (n: number, value: Buffer) => boolean): Promise<number[]> {
    const found: number[] = [];
    await inBatches(all.length, SIZE.keyBytes + SIZE.valueBytes, {}, async (indexes) => {
      const numbers = indexes.map((index) => all[index] ?? 0);
      const values = await this.client.mget(numbers.map((n) => keyOf(SIZE, n)));
      found.push(...numbers.filter((n, i) => !isValid(n, values[i] ?? Buffer.alloc(0))));
    });
    return found;
  }

  private async untilSaved(persist: string): Promise<void> {
    await this.cluster.until(`the cluster is fully redundant, and persisted with ${persist}`, async () => {
      const report = await this.cluster.status('n1');
      const disks = report?.nodes.map(({ ecc }) => ecc?.persistence) ?? [];
      return isFullyRedundant(report) && disks.every((disk) => disk?.persist === persist && disk.unsavedGroups === 0);
    });
  }
}

export async function killAll(times: number, mebibytes: number): Promise<string> {
  const entries = Math.floor((mebibytes * 2 ** 20) / SIZE.valueBytes);
  const cluster = await BenchCluster.start(eccShape(RS_3_2));
  const client = cluster.connect();
  try {
    await fill(client, SIZE, 0, entries);
    const trial = new Trial(cluster, client, entries);
    const rows: string[][] = [];
    for (const persist of ['always', 'everysec']) {
      await trial.set(persist);
      for (let time = 0; time < times; time++) {
        rows.push(await trial.kill(persist));
        process.stderr.write(`${rows.at(-1)?.join(' ')}\n`);
      }
    }
    const head = ['--persist', 'acknowledged', 'missing', 'the oldest of them, ms', 'serving after s'];
    return `${plainTable(head, rows)}\n\n${await trial.countWrong()} of ${entries} values are wrong or gone`;
  } finally {
    await cluster.stop();
  }
}
