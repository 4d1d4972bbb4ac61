/**
 * `npm run bench -- full-cache` runs three nodes at their memory limits with `--eviction lru`. Redis clients write and
 * read strings, hashes, large values, counters in scripts and keys with TTLs, several times more than fits. Once a
 * minute it prints the data that each node is primary for, and its process memory next to the limit. It fails if, at
 * the end, a node is primary for a tenth more or less than the others. Options:
 *
 *   --minutes=60  --mode=ecc|raft  --max-memory=200mb  --clients=24
 *   --json        one JSON object at the end instead of lines
 */
import { isMode } from '../../src/base/ids.js';
import { parseBytes } from '../../src/node/config/option-checks.js';
import { FullCacheLoad } from './full-cache/load.js';
import { sampleNode, type NodeSample } from './full-cache/samples.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { parseFlags } from './shared/command-line.js';

const SAMPLE_INTERVAL_MS = 60_000;
const MIB = 2 ** 20;
/** The number of keys per byte of the memory limit. It gives about four times what three nodes hold. */
const KEYS_PER_MIB = 6_000;
const MAX_IMBALANCE = 0.1;

const flags = parseFlags({ minutes: '60', mode: 'ecc', 'max-memory': '200mb', clients: '24', json: false });
const { mode } = flags;
if (!isMode(mode)) throw new RangeError(`--mode is "${mode}"; it must be ecc or raft`);
const capBytes = parseBytes(flags['max-memory']);
if (capBytes === undefined) throw new RangeError(`--max-memory is "${flags['max-memory']}"; it is a size like 200mb`);
const minutes = Number(flags.minutes);
if (!(minutes >= 1)) throw new RangeError(`--minutes is "${flags.minutes}"; it must be at least 1`);

const cluster = await BenchCluster.start(
  { mode, nodes: 3 },
  { 'max-memory': flags['max-memory'], eviction: 'lru', compression: 'off' },
);
const plans = [...cluster.plans.values()];
const load = new FullCacheLoad(
  cluster.connectRedis(Number(flags.clients), cluster.founders, { maxRetriesPerRequest: 0 }),
  Math.round((capBytes / MIB) * KEYS_PER_MIB),
);
const samples: (readonly NodeSample[])[] = [];
try {
  for (let minute = 1; minute <= minutes; minute++) {
    await new Promise((resolve) => setTimeout(resolve, SAMPLE_INTERVAL_MS));
    const exited = plans.find(({ id }) => !cluster.node(id).running);
    if (exited !== undefined) throw new Error(`${exited.id} has ended: ${cluster.node(exited.id).tail}`);
    const nodes = await Promise.all(plans.map(({ id }) => sampleNode(cluster, id, capBytes)));
    samples.push(nodes);
    if (!flags.json) process.stdout.write(`${lineOf(minute, nodes)}\n`);
  }
} finally {
  await load.stop();
  await cluster.stop();
}

const primaryBytes = (samples.at(-1) ?? []).map(({ ledBytes }) => ledBytes);
const mean = primaryBytes.reduce((sum, bytes) => sum + bytes, 0) / primaryBytes.length;
const difference = Math.max(...primaryBytes.map((bytes) => Math.abs(bytes / mean - 1)));
if (flags.json) process.stdout.write(`${JSON.stringify({ mode, capBytes, errors: load.errors, samples })}\n`);
else
  process.stdout.write(
    `furthest from the mean: ${(difference * 100).toFixed(1)}%; errors ${JSON.stringify(load.errors)}\n`,
  );
process.exitCode = difference <= MAX_IMBALANCE ? 0 : 1;

function lineOf(minute: number, nodes: readonly NodeSample[]): string {
  const each = (read: (node: NodeSample) => number): string => {
    return nodes.map((node) => (read(node) / MIB).toFixed(0).padStart(4)).join('');
  };
  return [
    `${minute} min`.padStart(6),
    `${load.takeDone()} requests`.padStart(16),
    `MiB led${each(({ ledBytes }) => ledBytes)}`,
    `beside the cap${each(({ overheadBytes }) => overheadBytes)}`,
    `heap${each(({ heapBytes }) => heapBytes)}`,
    `buffers${each(({ externalBytes }) => externalBytes)}`,
  ].join('  ');
}
