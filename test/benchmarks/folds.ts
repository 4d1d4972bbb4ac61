/**
 * `npm run bench -- folds` measures what overwrites of 128 KiB cost the main threads of five default ecc nodes, and the
 * latency of small reads beside them. It needs Linux.
 *
 *   --mib=250                 the size of all values
 *   --rounds=3 --seconds=5    each round follows two seconds of the same load
 *   --against=PATH            the `bin/dcache` of another build, which takes turns with this one
 */
import { randomBytes, randomInt } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Redis } from 'ioredis';
import { runLanes } from '../../src/bench/measure/load.js';
import { cpuSecondsOf } from '../../src/bench/measure/proc.js';
import { eccShape, RS_3_2 } from './ecc/shapes.js';
import { BenchCluster, totalOf } from './shared/bench-cluster.js';
import { probeDuring, statusBytes } from './shared/bystander.js';
import { MACHINE_LINE, parseFlags, positive } from './shared/command-line.js';

const MIB = 1024 ** 2;
const VALUE = randomBytes(MIB / 8);
const LANES = 8;

const flags = parseFlags({ mib: '250', rounds: '3', seconds: '5', against: undefined });
const keys = Math.ceil((positive('mib', flags.mib) * MIB) / VALUE.length);
const [rounds, seconds] = [positive('rounds', flags.rounds), positive('seconds', flags.seconds)];

/** Returns the CPU time of the main threads and that of all threads, in ms. */
function cpuMsOf(pids: readonly number[]): readonly [number, number] {
  const mainNs = pids.map((pid) => Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, 'utf8')));
  return [mainNs.reduce((sum, ns) => sum + ns) / 1e6, 1_000 * cpuSecondsOf(pids)];
}

/** Returns the MiB written. */
async function overwrite(writer: Redis, duration: number): Promise<number> {
  const endMs = performance.now() + 1_000 * duration;
  let bytes = 0;
  await runLanes({ lanes: LANES, until: () => performance.now() >= endMs }, async () => {
    await writer.set(`key:${randomInt(keys)}`, VALUE);
    bytes += VALUE.length;
  });
  return bytes / MIB;
}

async function measure(cluster: BenchCluster, isFirst: boolean): Promise<readonly number[]> {
  const { pids } = cluster;
  const [writer, reader] = [new Redis(cluster.planOf('n1').redis), new Redis(cluster.planOf('n2').redis)];
  try {
    const fill = (lane: number, sent: number): Promise<unknown> => writer.set(`key:${lane + LANES * sent}`, VALUE);
    if (isFirst) await runLanes({ lanes: LANES, until: (sent) => LANES * sent >= keys }, fill);
    await overwrite(writer, 2);
    const before = cpuMsOf(pids);
    const [mib, latenciesMs] = await probeDuring(reader, 1, overwrite(writer, seconds));
    const cpuMs = cpuMsOf(pids).map((ms, i) => (ms - before[i]!) / mib);
    const peakMib = pids.reduce((sum, pid) => sum + statusBytes(pid, 'VmHWM'), 0) / MIB;
    const metrics = await cluster.metrics(...cluster.founders);
    const folds = 'dcache_codec_run_seconds_count{type="fold"';
    const pooled = (100 * totalOf(metrics, `${folds},place="pool"`)) / totalOf(metrics, folds);
    return [pooled, mib / seconds, ...cpuMs, latenciesMs[Math.floor(0.99 * latenciesMs.length)] ?? NaN, peakMib];
  } finally {
    for (const client of [writer, reader]) client.disconnect();
  }
}

const clusters = new Map<string, BenchCluster>();
try {
  for (const program of new Set([undefined, flags.against]))
    clusters.set(program === undefined ? 'this' : 'other', await BenchCluster.start({ ...eccShape(RS_3_2), program }));
  console.log(
    '| Build | Folds in the pool, % | MiB/s | Main threads, ms per MiB | All threads | p99 of `GET`, ms | Peak MiB |',
  );
  console.log(`${'| --- '.repeat(7)}|`);
  for (let round = 0; round < rounds; round++) {
    for (const [name, cluster] of clusters) {
      const figures = await measure(cluster, round === 0);
      console.log(`| ${[name, ...figures.map((figure) => figure.toFixed(1))].join(' | ')} |`);
    }
  }
} finally {
  for (const cluster of clusters.values()) await cluster.stop();
}
console.log(MACHINE_LINE);
