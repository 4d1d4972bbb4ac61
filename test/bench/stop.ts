/**
 * `npm run bench -- stop` fills five nodes with RS(3,2), stops them simultaneously with SIGTERM and restarts them, and
 * then does the same with one node. It reports the shutdown time, the time from the start until the cluster serves and
 * until it is fully redundant, the traffic between nodes, and the number of values that differ afterwards.
 *
 *   --mib=2048         bytes of values in the cluster
 *   --value-bytes=1024
 *   --rounds=3
 */
import { parseArgs } from 'node:util';
import { formatBytes } from '../../src/base/amounts.js';
import { inBatches } from '../../src/bench/run/requests.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { isFullyRedundant } from '../../src/core/cluster/redundancy.js';
import { bufferCodec, DcacheClient } from '../../src/index.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { fill, keyOf, valueOf } from './ecc/entries.js';
import { eccShape, RS_3_2 } from './ecc/shapes.js';

const { values: flags } = parseArgs({
  options: {
    mib: { type: 'string', default: '2048' },
    'value-bytes': { type: 'string', default: '1024' },
    rounds: { type: 'string', default: '3' },
  },
});
const size = { keyBytes: 16, valueBytes: Number(flags['value-bytes']) };
const entries = Math.floor((Number(flags.mib) * 1024 * 1024) / size.valueBytes);
if (!(entries > 0 && entries < Infinity)) {
  process.stderr.write('--mib and --value-bytes take numbers above 0\n');
  process.exit(2);
}

const cluster = await ProcessCluster.start(eccShape(RS_3_2));
const client = new DcacheClient({ endpoints: cluster.endpoints, codec: bufferCodec, timeoutMs: 20_000 });
const since = (ms: number): string => ((performance.now() - ms) / 1000).toFixed(1);
const untilFullyRedundant = (): Promise<unknown> =>
  cluster.until('the cluster is fully redundant', async () => isFullyRedundant(await cluster.status('n1')));

/** Returns the bytes that a node has received on its data links since its start. */
async function receivedBy(id: string): Promise<number> {
  const text = await (await fetch(`http://${cluster.planOf(id).http}/metrics`)).text();
  return Number(/^dcache_data_link_bytes_total\{direction="received"\} (\d+)/m.exec(text)?.[1]);
}

async function countWrong(): Promise<number> {
  let wrong = 0;
  const noProgress = { signal: new AbortController().signal, onProgress: () => undefined };
  await inBatches(entries, size.keyBytes + size.valueBytes, noProgress, async (numbers) => {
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
  await untilFullyRedundant();
  const redundantAfter = since(startedAtMs);
  const received = (await Promise.all(ids.map(receivedBy))).reduce((sum, bytes) => sum + bytes, 0);
  const { nodes } = await cluster.untilServing();
  const held = nodes.reduce((sum, { nodeId, bytes }) => sum + (ids.includes(nodeId) ? bytes : 0), 0);
  return [ids.join(' '), stop, serving, redundantAfter, formatBytes(held), formatBytes(received)];
}

try {
  await fill(client, size, 0, entries);
  await untilFullyRedundant();
  const rows: string[][] = [];
  for (let round = 0; round < Number(flags.rounds); round++) {
    rows.push(await stopAndStart(cluster.founders), await stopAndStart(['n2']));
  }
  const head = ['stopped', 'stop s', 'serving after s', 'whole after s', 'they hold', 'they were sent'];
  process.stdout.write(
    `${plainTable(head, rows)}\n\n${await countWrong()} of ${entries} values are wrong or missing\n`,
  );
} finally {
  await client.close();
  await cluster.stop();
}
