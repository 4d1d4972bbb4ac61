/**
 * `npm run bench -- stop` fills five nodes with RS(3,2), stops them simultaneously with SIGTERM and restarts them, and
 * then does the same with one node. It reports the shutdown time, the time from the start until the cluster serves and
 * until it is fully redundant, the traffic between nodes, and the number of values that differ afterwards.
 *
 *   --mib=2048         bytes of values in the cluster
 *   --value-bytes=1024
 *   --rounds=3
 */
import { formatBytes } from '../../src/base/amounts.js';
import { inBatches } from '../../src/bench/run/requests.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { fill, keyOf, valueOf } from './ecc/entries.js';
import { eccShape, RS_3_2 } from './ecc/shapes.js';
import { totalOf, BenchCluster } from './shared/bench-cluster.js';
import { refuse, parseFlags } from './shared/command-line.js';

const flags = parseFlags({ mib: '2048', 'value-bytes': '1024', rounds: '3' });
const size = { keyBytes: 16, valueBytes: Number(flags['value-bytes']) };
const entries = Math.floor((Number(flags.mib) * 1024 * 1024) / size.valueBytes);
if (!(entries > 0 && entries < Infinity)) refuse('--mib and --value-bytes take numbers above 0');

const cluster = await BenchCluster.start(eccShape(RS_3_2));
const client = cluster.connect();
const since = (ms: number): string => ((performance.now() - ms) / 1000).toFixed(1);

async function countWrong(): Promise<number> {
  let wrong = 0;
  await inBatches(entries, size.keyBytes + size.valueBytes, {}, async (numbers) => {
    const values = await client.mget(numbers.map((n) => keyOf(size, n)));
    wrong += numbers.filter((n, i) => values[i]?.equals(valueOf(size, n)) !== true).length;
  });
  return wrong;
}

async function stopAndStart(ids: readonly string[]): Promise<string[]> {
  const stoppedAtMs = performance.now();
  for (const id of ids) cluster.node(id).signal('SIGTERM');
  await Promise.all(ids.map((id) => cluster.node(id).exited));
  const stop = since(stoppedAtMs);
  const startedAtMs = performance.now();
  await Promise.all(ids.map((id) => cluster.start(id)));
  await cluster.untilServing();
  const serving = since(startedAtMs);
  await cluster.untilFullyRedundant();
  const redundantAfter = since(startedAtMs);
  const received = totalOf(await cluster.metrics(...ids), 'dcache_data_link_bytes_total{direction="received"}');
  const { nodes } = await cluster.untilServing();
  const held = nodes.reduce((sum, { nodeId, bytes }) => sum + (ids.includes(nodeId) ? bytes : 0), 0);
  return [ids.join(' '), stop, serving, redundantAfter, formatBytes(held), formatBytes(received)];
}

try {
  await fill(client, size, 0, entries);
  await cluster.untilFullyRedundant();
  const rows: string[][] = [];
  for (let round = 0; round < Number(flags.rounds); round++) {
    rows.push(await stopAndStart(cluster.founders), await stopAndStart(['n2']));
  }
  const head = ['stopped', 'stop s', 'serving after s', 'whole after s', 'they hold', 'they were sent'];
  process.stdout.write(
    `${plainTable(head, rows)}\n\n${await countWrong()} of ${entries} values are wrong or missing\n`,
  );
} finally {
  await cluster.stop();
}
