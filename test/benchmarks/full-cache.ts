/**
 * `npm run bench -- full-cache` runs three nodes at their memory limits with `--eviction lru`. Redis clients write and
 * read strings, hashes, large values, counters in scripts and keys with TTLs, several times more than fits. Once a
 * minute it prints the data that each node is primary for, and its peak memory beyond the limit. It fails if that exceeds
 * what the manual allows, or if, at the end, a node is primary for a tenth more or less than the others. Options:
 *
 *   --minutes=60  --mode=ecc|raft  --max-memory=200mb  --clients=24
 *   --rate=N      requests per second, instead of a closed loop
 *   --restart     kills n3 halfway and starts it again; the clients use the other nodes
 *   --json        one JSON object at the end instead of lines
 */
import { parseBytes } from '../../src/base/amounts.js';
import { isMode } from '../../src/base/ids.js';
import { PEAK_OVERHEAD_BYTES } from '../../src/node/memory/memory-limit.js';
import { FullCacheLoad } from './full-cache/load.js';
import { NodeSampler, type NodeSample } from './full-cache/samples.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { parseFlags, positive } from './shared/command-line.js';

const SAMPLE_INTERVAL_MS = 60_000;
const MIB = 2 ** 20;
/** The number of keys per byte of the memory limit. It gives about four times what three nodes hold. */
const KEYS_PER_MIB = 6_000;
const MAX_IMBALANCE = 0.1;

const flags = parseFlags({
  minutes: '60',
  mode: 'ecc',
  'max-memory': '200mb',
  clients: '24',
  rate: undefined,
  restart: false,
  json: false,
});
const { mode } = flags;
if (!isMode(mode)) throw new RangeError(`--mode is "${mode}"; it must be ecc or raft`);
const capBytes = parseBytes(flags['max-memory']);
if (capBytes === undefined) throw new RangeError(`--max-memory is "${flags['max-memory']}"; it is a size like 200mb`);
const minutes = Number(flags.minutes);
if (!(minutes >= 1)) throw new RangeError(`--minutes is "${flags.minutes}"; it must be at least 1`);
const rate = flags.rate === undefined ? Infinity : positive('rate', flags.rate);

const cluster = await BenchCluster.start(
  { mode, nodes: 3 },
  { 'max-memory': flags['max-memory'], eviction: 'lru', compression: 'off' },
);
const plans = [...cluster.plans.values()];
const load = new FullCacheLoad(
  cluster.connectRedis(Number(flags.clients), cluster.founders.slice(0, flags.restart ? 2 : 3), {
    maxRetriesPerRequest: 0,
  }),
  Math.round((capBytes / MIB) * KEYS_PER_MIB),
  rate,
);
const sampler = new NodeSampler(cluster, capBytes);
const samples: (readonly NodeSample[])[] = [];
try {
  for (let minute = 1; minute <= minutes; minute++) {
    await new Promise((resolve) => setTimeout(resolve, SAMPLE_INTERVAL_MS));
    const exited = plans.find(({ id }) => !cluster.node(id).running);
    if (exited !== undefined) throw new Error(`${exited.id} has ended: ${cluster.node(exited.id).tail}`);
    const nodes = await Promise.all(plans.map(({ id }) => sampler.sample(id)));
    samples.push(nodes);
    if (!flags.json) process.stdout.write(`${lineOf(minute, nodes)}\n`);
    if (flags.restart && minute === Math.floor(minutes / 2)) {
      await cluster.node('n3').kill();
      await cluster.start('n3');
    }
  }
} finally {
  sampler.stop();
  await load.stop();
  await cluster.stop();
}

const primaryBytes = (samples.at(-1) ?? []).map(({ ledBytes }) => ledBytes);
const mean = primaryBytes.reduce((sum, bytes) => sum + bytes, 0) / primaryBytes.length;
const difference = Math.max(...primaryBytes.map((bytes) => Math.abs(bytes / mean - 1)));
const peakBytes = Math.max(...samples.flat().map(({ overheadBytes }) => overheadBytes));
if (flags.json) process.stdout.write(`${JSON.stringify({ mode, capBytes, errors: load.errors, samples })}\n`);
else
  process.stdout.write(
    `peak beyond the limit: ${(peakBytes / MIB).toFixed(0)} of ${PEAK_OVERHEAD_BYTES / MIB} MiB; ` +
      `furthest from the mean: ${(difference * 100).toFixed(1)}%; errors ${JSON.stringify(load.errors)}\n`,
  );
process.exitCode = difference <= MAX_IMBALANCE && peakBytes <= PEAK_OVERHEAD_BYTES ? 0 : 1;

function lineOf(minute: number, nodes: readonly NodeSample[]): string {
  const each = (read: (node: NodeSample) => number): string => {
    return nodes.map((node) => (read(node) / MIB).toFixed(0).padStart(4)).join('');
  };
  return [
    `${minute} min`.padStart(6),
    `${load.takeDone()} requests`.padStart(16),
    `MiB led${each(({ ledBytes }) => ledBytes)}`,
    `peak beyond the limit${each(({ overheadBytes }) => overheadBytes)}`,
    `heap${each(({ heapBytes }) => heapBytes)}`,
    `buffers${each(({ externalBytes }) => externalBytes)}`,
  ].join('  ');
}
