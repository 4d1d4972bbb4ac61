/**
 * `npm run bench -- forecast` checks `dcache estimate` against a real cluster in three zones. It fills a Redis, starts
 * the cluster that the estimate plans for it, migrates the keys, and then reads and overwrites them as fast as it can. The
 * forecast of the load is for the rates that were reached. It needs Linux, redis-server and `ss`.
 *
 *   --nodes=6
 *   --keys=100000
 *   --value-bytes=1000       the values are random
 *   --eviction=lru
 *   --seconds=10             of one write in ten requests, after half as long a warm-up
 */
import { execFile } from 'node:child_process';
import { randomBytes, randomInt } from 'node:crypto';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { amount } from '../../src/base/amounts.js';
import { runLanes } from '../../src/bench/measure/load.js';
import { readSockets, TrafficMeter } from '../../src/bench/measure/node-sampler.js';
import { cpuSecondsOf, residentBytesOf } from '../../src/bench/measure/proc.js';
import type { Estimate } from '../../src/transfer/estimate/estimate.js';
import { forecastLoad, NO_REQUESTS } from '../../src/transfer/estimate/request-costs.js';
import { DCACHE } from '../support/process-cluster.js';
import { startRedis, systemOf } from './redis/systems.js';
import { withPeak } from './resident/measured-cluster.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { MACHINE_LINE, parseFlags, positive } from './shared/command-line.js';

const MIB = 1024 ** 2;
const ZONES = 3;
const CONNECTIONS = 48;

const flags = parseFlags({ nodes: '6', keys: '100000', 'value-bytes': '1000', eviction: 'lru', seconds: '10' });
const [keys, seconds] = [Math.ceil(positive('keys', flags.keys)), positive('seconds', flags.seconds)];
const valueBytes = Math.ceil(positive('value-bytes', flags['value-bytes']));

const dcache = async (...args: string[]): Promise<string> =>
  (await promisify(execFile)(process.execPath, [DCACHE, ...args])).stdout;
const print = (name: string, forecast: number, measured: number): void =>
  console.log(`| ${name} | ${amount(forecast)} | ${amount(measured)} |`);

async function write(redis: Redis, count: number, keyOf: (n: number) => number): Promise<void> {
  let sent = 0;
  await runLanes({ lanes: 200, until: () => sent >= count }, () =>
    redis.set(`key:${keyOf(sent++)}`, randomBytes(valueBytes)),
  );
}

async function serve(clients: readonly Redis[], forSeconds: number): Promise<{ reads: number; writes: number }> {
  const endMs = performance.now() + 1_000 * forSeconds;
  const rates = { reads: 0, writes: 0 };
  await Promise.all(
    clients.map(async (client) => {
      while (performance.now() < endMs) {
        const [key, isWrite] = [`key:${randomInt(keys)}`, randomInt(10) === 0];
        await (isWrite ? client.set(key, randomBytes(valueBytes)) : client.getBuffer(key));
        rates[isWrite ? 'writes' : 'reads'] += 1 / forSeconds;
      }
    }),
  );
  return rates;
}

/** Returns the bytes that the nodes have sent to each other, and those of them that crossed zones. */
async function sentBytes(pids: readonly number[]): Promise<{ all: number; zones: number }> {
  const sockets = await readSockets();
  if (sockets === undefined) throw new Error('ss cannot be run; install iproute2');
  const among = (some: readonly number[]): number =>
    [...new TrafficMeter().advance(sockets, new Set(some)).values()].reduce(
      (sum, each) => sum + each.sentToNodesBytes,
      0,
    );
  const all = among(pids);
  const local = Array.from({ length: ZONES }, (_, zone) => among(pids.filter((_pid, i) => i % ZONES === zone)));
  return { all, zones: local.reduce((rest, bytes) => rest - bytes, all) };
}

async function compare(url: string, { plan, shapes: [shape] }: Estimate): Promise<void> {
  const { machines, settings } = plan;
  const code = { k: Number(settings['k']), m: Number(settings['m']) };
  const cluster = new BenchCluster({ mode: 'ecc', nodes: machines, code });
  cluster.environmentOf = (id) => ({ DCACHE_ZONE: `zone-${cluster.founders.indexOf(id) % ZONES}` });
  try {
    await cluster.startAll(Object.fromEntries(Object.entries(settings).map(([name, value]) => [name, String(value)])));
    const { pids } = systemOf('dcache', cluster);
    const startMs = performance.now();
    await dcache('migrate', '--from', url, '--endpoints', cluster.endpoints.join());
    console.log(
      `Migrated ${amount((1_000 * keys) / (performance.now() - startMs))} keys a second into ${JSON.stringify(settings)}.`,
    );
    console.log('\n| | Forecast | Measured |\n| --- | --- | --- |');
    print('In use after the migration, MiB', Number(shape?.totalBytes) / MIB, residentBytesOf(pids) / MIB);
    const clients = cluster.connectRedis(CONNECTIONS);
    const [, peakBytes] = await withPeak(
      () => pids,
      async () => {
        // Cleaning starts only once there are enough dead records.
        for (const client of clients.slice(0, machines))
          await write(client, keys / 2 / machines, () => randomInt(keys));
        await serve(clients, seconds / 2);
        const [before, cpuBefore] = [await sentBytes(pids), cpuSecondsOf(pids)];
        const rates = { ...NO_REQUESTS, ...(await serve(clients, seconds)) };
        const [cpuAfter, after] = [cpuSecondsOf(pids), await sentBytes(pids)];
        const load = forecastLoad(
          { rates, keyBytes: `key:${keys}`.length, valueBytes, storedShare: 1, clients: 'plain', hasJournal: true },
          code,
          {
            machines,
            workers: 1,
            zones: ZONES,
          },
        );
        print(
          `Busy cores at ${amount(rates.reads + rates.writes)} requests/s`,
          load.busyCores,
          (cpuAfter - cpuBefore) / seconds,
        );
        print('Between machines, MiB/s', load.networkBytes / MIB, (after.all - before.all) / seconds / MIB);
        print('Between zones, MiB/s', load.zoneBytes / MIB, (after.zones - before.zones) / seconds / MIB);
      },
    );
    print('Memory to buy, and the peak, MiB', (machines * plan.machineBytes) / MIB, peakBytes / MIB);
    print('Keys at the end', keys, Number(await clients[0]?.dbsize()));
  } finally {
    await cluster.stop();
  }
}

const source = await startRedis('redis-server', 0, new AbortController().signal);
const url = `redis://127.0.0.1:${source.endpoints[0]?.port}`;
const redis = new Redis(url);
try {
  await redis.config('SET', 'repl-diskless-sync-delay', '0');
  await write(redis, keys, (n) => n);
  const args = ['--nodes', flags.nodes, '--zones', String(ZONES), '--eviction', flags.eviction];
  await compare(url, JSON.parse(await dcache('estimate', url, ...args, '--json')) as Estimate);
} finally {
  redis.disconnect();
  await source.stop();
}
console.log(MACHINE_LINE);
