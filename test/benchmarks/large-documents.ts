/**
 * `npm run bench -- large-documents` measures the CPU time and the network bytes of commands on one large JSON document,
 * on five default ecc nodes without compression. It needs Linux.
 *
 *   --mb=1,10      the sizes of the documents
 *   --seconds=2    for each row, after as long a warm-up
 */
import { Redis } from 'ioredis';
import { cpuSecondsOf } from '../../src/bench/measure/proc.js';
import { eccShape, RS_3_2 } from './ecc/shapes.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { loopbackBytes } from './shared/bystander.js';
import { MACHINE_LINE, parseFlags, positive } from './shared/command-line.js';

const ITEM_BYTES = 125;
const COMMANDS = ['GET $.hits', 'NUMINCRBY $.hits 1', 'ARRINSERT $.items 100 {}', 'NUMINCRBY $.items[*].n 1'];

const flags = parseFlags({ mb: '1,10', seconds: '2' });
const sizes = flags.mb.split(',').map((text) => positive('mb', text));
const seconds = positive('seconds', flags.seconds);

/** Returns the milliseconds and kilobytes per request. */
async function costOf(pids: readonly number[], send: () => Promise<unknown>): Promise<number[]> {
  const [cpuSeconds, bytes, endMs] = [cpuSecondsOf(pids), loopbackBytes(), performance.now() + 1_000 * seconds];
  let requests = 0;
  for (; performance.now() < endMs; requests++) await send();
  const totals = [1_000 * (cpuSecondsOf(pids) - cpuSeconds), (loopbackBytes() - bytes) / 1_000];
  return totals.map((total) => Math.round(total / requests));
}

const cluster = await BenchCluster.start(eccShape(RS_3_2));
const redis = new Redis(cluster.planOf('n1').redis);
try {
  await redis.config('SET', 'compression', 'off');
  console.log(`| MB | Command | CPU time, ms | Network, kB |\n${'| --- '.repeat(4)}|`);
  for (const mb of sizes) {
    const items = Array.from({ length: (mb * 1e6) / ITEM_BYTES }, (_, id) => ({
      id,
      n: 0,
      note: 'x'.repeat(ITEM_BYTES - 29),
    }));
    await redis.call('JSON.SET', 'orders', '$', JSON.stringify({ hits: 0, items }));
    for (const line of COMMANDS) {
      const [name, ...args] = line.split(' ');
      const send = (): Promise<unknown> => redis.call(`JSON.${name}`, 'orders', ...args);
      await costOf(cluster.pids, send);
      console.log(`| ${[mb, line, ...(await costOf(cluster.pids, send))].join(' | ')} |`);
    }
  }
} finally {
  redis.disconnect();
  await cluster.stop();
}
console.log(MACHINE_LINE);
