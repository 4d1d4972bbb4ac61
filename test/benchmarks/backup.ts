/**
 * `npm run bench -- backup` fills five nodes with RS(3,2), and backs them up under a fixed rate of reads and overwrites.
 * It reports the time, the peak of the nodes' extra resident memory, and the clients' latency before and during the backup.
 *
 *   --mib=2048         bytes of values in the cluster
 *   --value-bytes=1024
 *   --rate=2000        requests per second, half of them writes
 *   --save             SAVE on a node instead of `dcache backup`
 *   --raft             three nodes in raft mode instead
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { formatBytes } from '../../src/base/amounts.js';
import { Latencies } from '../../src/bench/measure/latencies.js';
import { openLoop } from '../../src/bench/measure/load.js';
import { residentBytesOf } from '../../src/bench/measure/proc.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { RedisSocket } from '../support/redis-socket.js';
import { fill, keyOf, valueOf } from './ecc/entries.js';
import { eccShape, RS_3_2 } from './ecc/shapes.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { refuse, parseFlags } from './shared/command-line.js';

const BASELINE_MS = 10_000;

const flags = parseFlags({ mib: '2048', 'value-bytes': '1024', rate: '2000', save: false, raft: false });
const size = { keyBytes: 16, valueBytes: Number(flags['value-bytes']) };
const entries = Math.floor((Number(flags.mib) * 1024 * 1024) / size.valueBytes);
if (![entries, Number(flags.rate)].every((number) => number > 0 && number < Infinity))
  refuse('--mib, --value-bytes and --rate take numbers above 0');

const cluster = await BenchCluster.start(flags.raft ? { mode: 'raft', nodes: 3 } : eccShape(RS_3_2));
const client = cluster.connect();
const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);
const resident = (): number[] => cluster.pids.map((pid) => residentBytesOf([pid]));

/** Applies the load while `work` runs. A latency counts from the time at which its request was due. */
async function measure(name: string, work: () => Promise<unknown>): Promise<string[]> {
  const latencies = new Latencies();
  const before = resident();
  const startedAtMs = performance.now();
  let [peaks, sent, errors] = [before, 0, 0];
  const sampler = setInterval(() => (peaks = resident().map((bytes, i) => Math.max(bytes, peaks[i] ?? 0))), 100);
  const controller = new AbortController();
  const load = openLoop(Number(flags.rate), startedAtMs, { endsAtMs: Infinity, signal: controller.signal }, (dueMs) => {
    const n = Math.floor(Math.random() * entries);
    const request = sent++ % 2 === 0 ? client.get(keyOf(size, n)) : client.set(keyOf(size, n), valueOf(size, n));
    return request.then(
      () => latencies.record(performance.now() - dueMs),
      () => void errors++,
    );
  });
  await work().finally(() => {
    clearInterval(sampler);
    controller.abort();
  });
  const seconds = (performance.now() - startedAtMs) / 1000;
  await load;
  const worst = Math.max(...peaks.map((bytes, i) => bytes / (before[i] ?? bytes) - 1));
  const times = [seconds, ...[50, 99, 100].map((percentile) => latencies.at(percentile))].map((each) =>
    each.toFixed(1),
  );
  const memory = [formatBytes(sum(before)), formatBytes(sum(peaks) - sum(before)), `${(100 * worst).toFixed(1)}%`];
  return [name, ...times, String(errors), ...memory];
}

async function backUp(): Promise<void> {
  const command = cluster.spawn('backup', ['backup', 'bench.rdb', '--endpoints', cluster.endpoints.join(',')]);
  let peak = 0;
  for (; command.running; await sleep(100)) peak = Math.max(peak, residentBytesOf([command.pid]));
  if ((await command.exited).exitCode !== 0) throw new Error(command.output);
  process.stdout.write(`${command.output}The command took ${formatBytes(peak)} of resident memory.\n\n`);
}

async function save(): Promise<void> {
  const socket = await RedisSocket.open(cluster.planOf('n1').redis);
  const reply = await socket.ask('SAVE').finally(() => socket.close());
  if (reply !== '+OK\r\n') throw new Error(reply);
}

try {
  await fill(client, size, 0, entries);
  await measure('warm-up', () => sleep(BASELINE_MS));
  const rows = [
    await measure('no backup', () => sleep(BASELINE_MS)),
    await (flags.save ? measure('SAVE', save) : measure('dcache backup', backUp)),
  ];
  const head = ['', 's', 'p50 ms', 'p99 ms', 'max ms', 'errors', 'nodes before', 'extra', 'worst node'];
  process.stdout.write(`${plainTable(head, rows)}\n`);
} finally {
  await cluster.stop();
}
