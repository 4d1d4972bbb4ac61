/**
 * `npm run bench -- width` measures what a wider erasure code costs, on k + m real nodes that hold the same amount each:
 *
 * - the memory and CPU time of an idle node;
 * - the bytes between nodes and the CPU time for a read of one node's keys, after it is killed;
 * - the same for each byte of that node's shards when it returns empty.
 *
 * It counts bytes and CPU time, less those of the idle cluster, because sixteen nodes saturate a small machine. For the
 * same reason it detects failures slowly, and excludes no slow node. Options:
 *
 *   --k=3,8,14       the codes
 *   --m=2
 *   --mib=12         the shards of each node; the cluster holds k times as much in values
 *   --reads=1500     the measured reads of each kind, after as many to warm up
 *   --seconds=6      the time to settle after loading, and the length of the idle measurement
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { partitionOfSlot, slotOf } from '../../src/base/slots.js';
import { runLanes } from '../../src/bench/measure/load.js';
import { cpuSecondsOf, residentBytesOf } from '../../src/bench/measure/proc.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { isFullyRedundant } from '../../src/core/cluster/redundancy.js';
import type { DcacheClient } from '../../src/index.js';
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import { fill, keyOf, valueOf } from './ecc/entries.js';
import { type Code, eccShape } from './ecc/shapes.js';
import { BenchCluster, BULK_WRITES, totalOf } from './shared/bench-cluster.js';
import { MACHINE_LINE, parseFlags, positive, print, refuse } from './shared/command-line.js';

const MIB = 2 ** 20;
const SIZE = { keyBytes: 16, valueBytes: 1_024 };
const LANES = 8;
/** A report costs CPU time on every node, so the resync is polled rarely. */
const POLL_MS = 1_000;
const NODE_FLAGS = {
  compression: 'off',
  'rebuild-delay': 'off',
  'tick-ms': '500',
  'election-ticks': '20',
  'hang-ms': '20000',
  'heartbeat-ms': '1000',
  'lease-ms': '8000',
  'heartbeat-timeout-ms': '10000',
  'link-timeout-ms': '30000',
};

const flags = parseFlags({ k: '3,8,14', m: '2', mib: '12', reads: '1500', seconds: '6' });
const shardBytes = positive('mib', flags.mib) * MIB;
const reads = positive('reads', flags.reads);
const idleMs = 1_000 * positive('seconds', flags.seconds);
const codes = flags.k.split(',').map((k) => ({ k: positive('k', k), m: positive('m', flags.m) }));

/** The totals of all running nodes. */
interface Cost {
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly sentBytes: number;
  readonly rebuilds: number;
}

/** Measures `work`. A node may start during it, but none may stop. */
async function costOf(cluster: BenchCluster, work: () => Promise<unknown>, idle?: Cost): Promise<Cost> {
  const scrape = (): Promise<string> => cluster.metrics(...cluster.founders.filter((id) => cluster.node(id).running));
  const before = await scrape();
  const [startMs, cpuBefore] = [performance.now(), cpuSecondsOf(cluster.pids)];
  await work();
  const [seconds, cpuAfter] = [(performance.now() - startMs) / 1_000, cpuSecondsOf(cluster.pids)];
  const after = await scrape();
  const growthOf = (series: string): number => totalOf(after, series) - totalOf(before, series);
  const idleShare = idle === undefined ? 0 : (seconds / idle.seconds) * (cluster.pids.length / cluster.founders.length);
  return {
    seconds,
    cpuSeconds: cpuAfter - cpuBefore - idleShare * (idle?.cpuSeconds ?? 0),
    sentBytes: growthOf('dcache_data_link_bytes_total{direction="sent"}') - idleShare * (idle?.sentBytes ?? 0),
    rebuilds: growthOf('dcache_rebuilds_total'),
  };
}

/** Returns `count` entries whose primary is `nodeId`, spread evenly over its segments. */
function entriesOf({ map }: ClusterReport, nodeId: string, entries: number, count: number): readonly number[] {
  const own = Array.from({ length: entries }, (_, n) => n).filter((n) => {
    const { group, position } = partitionOfSlot(slotOf(keyOf(SIZE, n)), map?.groups.length ?? 0, map?.k ?? 0);
    return map?.groups[group]?.positions[position]?.primary === nodeId;
  });
  if (own.length < count) throw new Error(`${nodeId} has only ${own.length} keys; raise --mib or lower --reads`);
  return Array.from({ length: count }, (_, i) => own[Math.floor((i * own.length) / count)]!);
}

function readAll(client: DcacheClient<Buffer>, numbers: readonly number[]): Promise<void> {
  let next = 0;
  return runLanes({ lanes: LANES, until: () => next >= numbers.length }, async () => {
    const n = numbers[next++]!;
    if (!(await client.get(keyOf(SIZE, n)))?.equals(valueOf(SIZE, n))) throw new Error(`entry ${n} is wrong`);
  });
}

async function measure(cluster: BenchCluster, { k, m }: Code): Promise<Record<string, string>> {
  const client = cluster.connect(BULK_WRITES);
  const entries = Math.floor((k * shardBytes) / SIZE.valueBytes);
  const [redis] = cluster.connectRedis(1);
  await redis?.config('SET', 'remove-slow-nodes', 'no');
  await cluster.untilFullyRedundant();
  await fill(client, SIZE, 0, entries);
  const report = await cluster.untilFullyRedundant();
  await sleep(idleMs);
  const idle = await costOf(cluster, () => sleep(idleMs));
  const storeBytes = totalOf(await cluster.metrics(...cluster.founders), 'dcache_store_bytes{');
  const overheadBytes = residentBytesOf(cluster.pids) - storeBytes;

  // The failure of the leader would add an election.
  const victim = (await cluster.leader()) === 'n2' ? 'n3' : 'n2';
  const numbers = entriesOf(report, victim, entries, 2 * reads);
  const [warmUp = [], measured = []] = [0, 1].map((half) => numbers.filter((_, i) => i % 2 === half));
  const costOfReads = async (): Promise<Cost> => {
    await readAll(client, warmUp);
    return costOf(cluster, () => readAll(client, measured), idle);
  };
  // This warms up the code that healthy and degraded reads share.
  await costOfReads();
  await cluster.node(victim).kill();
  const degraded = await costOfReads();
  let startCpuSeconds = 0;
  const resync = await costOf(
    cluster,
    async () => {
      startCpuSeconds = cpuSecondsOf([(await cluster.start(victim)).pid]);
      await cluster.until(`${victim} is in sync`, () =>
        sleep(POLL_MS).then(async () => isFullyRedundant(await cluster.status('n1'))),
      );
    },
    idle,
  );

  return {
    'store, bytes per byte of values': (storeBytes / (k * shardBytes)).toFixed(2),
    'resident beyond the store, MiB per node': (overheadBytes / (k + m) / MIB).toFixed(0),
    'idle CPU time, ms per second and node': ((1_000 * idle.cpuSeconds) / idle.seconds / (k + m)).toFixed(0),
    'degraded read, µs of CPU time': ((1e6 * degraded.cpuSeconds) / reads).toFixed(0),
    'degraded read, KiB between nodes': (degraded.sentBytes / reads / 1_024).toFixed(1),
    'segments rebuilt by those reads': String(degraded.rebuilds),
    'resync, bytes sent per byte restored': (resync.sentBytes / shardBytes).toFixed(1),
    'resync, ms of CPU time per MiB restored': (
      (1_000 * (resync.cpuSeconds - startCpuSeconds) * MIB) /
      shardBytes
    ).toFixed(0),
  };
}

if (codes.some(({ k, m }) => k <= m)) refuse('each --k must exceed --m');
const columns: Record<string, string>[] = [];
for (const code of codes) {
  const cluster = await BenchCluster.start(eccShape(code), NODE_FLAGS);
  columns.push(await measure(cluster, code).finally(() => cluster.stop()));
  print(`RS(${code.k},${code.m}): ${Object.values(columns.at(-1) ?? {}).join(' ')}`);
}
const rows = Object.keys(columns[0] ?? {}).map((name) => [name, ...columns.map((column) => column[name] ?? '')]);
console.log(`${MACHINE_LINE}\n${plainTable(['', ...codes.map(({ k, m }) => `RS(${k},${m})`)], rows)}`);
