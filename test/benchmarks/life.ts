/**
 * `npm run bench -- life` takes five nodes with RS(3,2) through a pause, a planned restart, a crash and the resync after
 * it, at several sizes. Meanwhile a Redis client of another node sends requests at a fixed rate, a tenth of them
 * overwrites, and checks every value. A wait counts from when its request was due.
 *
 * Figures per GiB and shares refer to the memory that the affected node holds. Network bytes are those of the loopback
 * interface, less what the client and the status polls cause without an event, so the machine should be otherwise idle.
 * The exit code is 1 if a request failed or a value was wrong.
 *
 *   --mib=500,5000      bytes of values in the cluster
 *   --value-bytes=4096
 *   --rate=100          requests a second
 *   --serve-seconds=15  the time without an event, after a warm-up of the same length
 *   --program=PATH      the bin/dcache of another build
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Redis } from 'ioredis';
import { formatBytes } from '../../src/base/amounts.js';
import { reasonOf } from '../../src/base/errors.js';
import { openLoop } from '../../src/bench/measure/load.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { isFullyRedundant } from '../../src/core/cluster/redundancy.js';
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import { fill, keyOf, valueOf } from './ecc/entries.js';
import { eccShape, RS_3_2 } from './ecc/shapes.js';
import { BenchCluster, BULK_WRITES } from './shared/bench-cluster.js';
import { loopbackBytes } from './shared/bystander.js';
import { MACHINE_LINE, parseFlags, positive, print } from './shared/command-line.js';

const flags = parseFlags({
  mib: '500,5000',
  'value-bytes': '4096',
  rate: '100',
  'serve-seconds': '15',
  program: undefined,
});
const sizesMib = flags.mib.split(',').map((mib) => positive('mib', mib));
const size = { keyBytes: 16, valueBytes: positive('value-bytes', flags['value-bytes']) };
const rate = positive('rate', flags.rate);
const serveMs = 1000 * positive('serve-seconds', flags['serve-seconds']);

const PAUSE_MS = 2_000;
const POLL_MS = 250;
const DEADLINE_MS = 3_600_000;
/** With few connections, requests would wait behind those for other partitions. */
const CONNECTIONS = 32;
/** A prime, which spreads consecutive requests over all keys. */
const KEY_STRIDE = 1_000_003;

interface Measured {
  readonly seconds: number;
  readonly networkBytes: number;
  readonly longestWaitMs: number;
  readonly failures: number;
}

class VerifyingClient {
  private readonly connections: readonly Redis[];
  private readonly entries: number;
  /** The number of overwrites by key, as sent and as acknowledged. */
  private readonly writes = new Map<number, { sent: number; acknowledged: number }>();
  private requests = 0;

  constructor(connections: readonly Redis[], entries: number) {
    this.connections = connections;
    this.entries = entries;
  }

  async measure(event: () => Promise<unknown>): Promise<Measured> {
    const [startedAtMs, bytesBefore] = [performance.now(), loopbackBytes()];
    const controller = new AbortController();
    let [longestWaitMs, failures] = [0, 0];
    const load = openLoop(rate, startedAtMs, { endsAtMs: Infinity, signal: controller.signal }, async (dueMs) => {
      await this.sendNext().catch((error: unknown) => {
        if (failures++ === 0) print(reasonOf(error));
        process.exitCode = 1;
      });
      longestWaitMs = Math.max(longestWaitMs, performance.now() - dueMs);
    });
    await event().finally(() => controller.abort());
    const [seconds, networkBytes] = [(performance.now() - startedAtMs) / 1000, loopbackBytes() - bytesBefore];
    await load;
    return { seconds, networkBytes, longestWaitMs, failures };
  }

  private async sendNext(): Promise<void> {
    const request = this.requests++;
    // One read in ten is of a key that was overwritten at half the time, which a stale copy would get wrong.
    const n = ((request % 10 === 5 ? 10 * Math.floor(request / 20) : request) * KEY_STRIDE) % this.entries;
    // A key keeps its connection, so that its writes stay in order.
    const connection = this.connections[n % CONNECTIONS]!;
    const key = Buffer.from(keyOf(size, n));
    const writes = this.writes.get(n) ?? { sent: 0, acknowledged: 0 };
    if (request % 10 === 0) {
      const version = ++writes.sent;
      this.writes.set(n, writes);
      await connection.set(key, valueOf(size, n + version));
      writes.acknowledged = version;
      return;
    }
    const { sent } = writes;
    const value = await connection.getBuffer(key);
    for (let version = Math.min(writes.acknowledged, sent); version <= sent; version++)
      if (value?.equals(valueOf(size, n + version)) === true) return;
    throw new Error(`${key.toString()} is ${value === null ? 'missing' : 'wrong'}`);
  }
}

/** Polls at a fixed rate, so that the traffic of that can be subtracted. */
async function pollUntil(cluster: BenchCluster, isDone: (report: ClusterReport) => boolean): Promise<void> {
  for (const endMs = performance.now() + DEADLINE_MS; performance.now() < endMs;) {
    await sleep(POLL_MS);
    const report = await cluster.status('n1');
    if (report !== undefined && isDone(report)) return;
  }
  throw new Error(`the event has not ended after ${DEADLINE_MS / 1000} s`);
}

function isOut({ map }: ClusterReport, id: string): boolean {
  return (
    map?.groups.every(({ positions }) => positions.every(({ holder, state }) => holder !== id || state === 'out')) ===
    true
  );
}

/** Returns the events in order, each with its node. */
function eventsOf(cluster: BenchCluster): readonly (readonly [string, string, (id: string) => Promise<unknown>])[] {
  const pause = async (id: string): Promise<void> => {
    cluster.node(id).signal('SIGSTOP');
    await sleep(PAUSE_MS);
    cluster.node(id).signal('SIGCONT');
    await pollUntil(cluster, isFullyRedundant);
  };
  const stop = async (id: string): Promise<void> => {
    const node = cluster.node(id);
    node.signal('SIGTERM');
    await pollUntil(cluster, () => !node.running);
    if ((await node.exited).exitCode !== 0) throw new Error(`${id} has not saved its values\n${node.tail}`);
  };
  const kill = (id: string) =>
    Promise.all([cluster.node(id).kill(), pollUntil(cluster, (report) => isOut(report, id))]);
  const start = (id: string) => Promise.all([cluster.start(id), pollUntil(cluster, isFullyRedundant)]);
  return [
    [`pause of ${PAUSE_MS / 1000} s, until in sync`, 'n4', pause],
    ['planned stop', 'n3', stop],
    ['its start, until in sync', 'n3', start],
    ['kill, until failed over', 'n2', kill],
    ['its resync', 'n2', start],
  ];
}

async function measureLife(mib: number): Promise<string> {
  const entries = Math.ceil((mib * 2 ** 20) / size.valueBytes);
  const cluster = await BenchCluster.start({ ...eccShape(RS_3_2), program: flags.program }, { compression: 'off' });
  try {
    print(`writing ${entries} values`);
    await fill(cluster.connect(BULK_WRITES), size, 0, entries);
    const client = new VerifyingClient(cluster.connectRedis(CONNECTIONS, ['n1']), entries);
    await client.measure(() => sleep(serveMs));
    const { nodes } = await cluster.untilFullyRedundant(DEADLINE_MS);
    const endMs = performance.now() + serveMs;
    const calm = await client.measure(() => pollUntil(cluster, () => performance.now() >= endMs));
    const waits = ({ longestWaitMs, failures }: Measured): string[] => [longestWaitMs.toFixed(0), String(failures)];
    const rows = [['no event', '', calm.seconds.toFixed(1), '', '', '', ...waits(calm)]];
    for (const [name, id, run] of eventsOf(cluster)) {
      print(name);
      const measured = await client.measure(() => run(id));
      const { seconds, networkBytes } = measured;
      const heldBytes = nodes.find(({ nodeId }) => nodeId === id)?.bytes ?? NaN;
      const sentBytes = Math.max(0, Math.round(networkBytes - (calm.networkBytes * seconds) / calm.seconds));
      const times = [seconds, (seconds * 2 ** 30) / heldBytes].map((each) => each.toFixed(1));
      const share = `${((100 * sentBytes) / heldBytes).toFixed(1)}%`;
      rows.push([name, formatBytes(heldBytes), ...times, formatBytes(sentBytes), share, ...waits(measured)]);
    }
    const head = ['event', 'node holds', 's', 's per GiB', 'network', 'share', 'longest wait ms', 'failed'];
    return `${mib} MiB of values, ${rate} requests a second\n${plainTable(head, rows)}`;
  } finally {
    await cluster.stop();
  }
}

for (const mib of sizesMib) process.stdout.write(`${await measureLife(mib)}\n\n`);
process.stdout.write(`${MACHINE_LINE}\n`);
