/**
 * `npm run bench -- network` measures what requests cost the network between five default ecc nodes. One client uses one
 * node's plain port. It needs Linux and `ss`.
 *
 * Bytes are the TCP payload between the servers, less that of idle servers, beside Valkey with two replicas. Round trips
 * are the growth of the mean latency when proxies delay every link.
 *
 *   --keys=40000             each has 1 KiB of random bytes
 *   --samples=50             requests of each kind, for the round trips
 *   --valkey=valkey-server   the program, by default $VALKEY_9_SERVER
 */
import { randomBytes, randomInt } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { LinkProxies } from '../../src/bench/cluster/link-proxies.js';
import { resolveShape } from '../../src/bench/cluster/shape.js';
import { SpawnedCluster } from '../../src/bench/cluster/spawned-cluster.js';
import { runLanes } from '../../src/bench/measure/load.js';
import { readSockets, TrafficMeter } from '../../src/bench/measure/node-sampler.js';
import { versionOf } from '../../src/bench/rivals/rival.js';
import { eccShape, RS_3_2 } from './ecc/shapes.js';
import { startRedis, type System, systemOf } from './redis/systems.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { MACHINE_LINE, parseFlags, positive, refuse } from './shared/command-line.js';

const VALUE_BYTES = 1024;
const IN_FLIGHT = 200;
const IDLE_MS = 5_000;
const ROUND_TRIP_MS = 80;

const flags = parseFlags({ keys: '40000', samples: '50', valkey: process.env.VALKEY_9_SERVER ?? 'valkey-server' });
const [keys, samples] = [Math.ceil(positive('keys', flags.keys)), Math.ceil(positive('samples', flags.samples))];
if (versionOf(flags.valkey) === undefined) refuse(`${flags.valkey} cannot be run; name Valkey 9 with --valkey`);
if ((await readSockets()) === undefined) refuse('ss cannot be run; install iproute2');

const keysOf = (prefix: string | number, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}:${i}`);

async function increment(redis: Redis, counters: readonly string[]): Promise<void> {
  const replies = await redis.multi(counters.map((key) => ['incr', key])).exec();
  for (const [error] of replies ?? []) if (error !== null) throw error;
}

const REQUESTS: Readonly<Record<string, (redis: Redis, n: number) => Promise<unknown>>> = {
  GET: (redis, n) => redis.get(`${n}`),
  SET: (redis, n) => redis.set(`${n}`, 1),
  'MGET of 10 keys': (redis, n) => redis.mget(keysOf(n, 10)),
  'MSET of 10 keys': (redis, n) => redis.mset(keysOf(n, 10).flatMap((key) => [key, 1])),
  'MULTI over 3 keys': (redis, n) => increment(redis, keysOf(n, 3)),
  'The same with a hash tag': (redis, n) => increment(redis, keysOf(`{${n}}`, 3)),
};

/** Stops the system afterwards. */
async function measureBytes(system: System): Promise<Record<string, number>> {
  const redis = new Redis(system.endpoints[0]?.port ?? 0, '127.0.0.1');
  const meter = new TrafficMeter();
  const takeBytes = async (): Promise<number> => {
    const sockets = await readSockets();
    if (sockets === undefined) throw new Error('ss has failed');
    const traffic = [...meter.advance(sockets, new Set(system.pids)).values()];
    return traffic.reduce((sum, { sentToNodesBytes }) => sum + sentToNodesBytes, 0);
  };
  try {
    await takeBytes();
    await pause(IDLE_MS);
    const idlePerMs = (await takeBytes()) / IDLE_MS;
    const perRequest = async (count: number, send: (n: number) => Promise<unknown>): Promise<number> => {
      const startMs = performance.now();
      let sent = 0;
      await runLanes({ lanes: IN_FLIGHT, until: () => sent >= count }, () => send(sent++));
      return Math.max(0, (await takeBytes()) - idlePerMs * (performance.now() - startMs)) / count;
    };
    const set = (n: number): Promise<unknown> => redis.set(`key:${n}`, randomBytes(VALUE_BYTES));
    return {
      'Idle, per second': 1_000 * idlePerMs,
      'SET of a new key': await perRequest(keys, set),
      GET: await perRequest(keys, (n) => redis.getBuffer(`key:${n}`)),
      'First overwrites': await perRequest(2 * keys, () => set(randomInt(keys))),
      'Overwrite, once cleaning is steady': await perRequest(2 * keys, () => set(randomInt(keys))),
    };
  } finally {
    redis.disconnect();
    await system.stop();
  }
}

async function printRoundTrips(cluster: SpawnedCluster): Promise<void> {
  const redis = new Redis(`redis://${cluster.redisEndpoints[0]}`);
  const meanMs = async (roundTripMs: number, send: (typeof REQUESTS)[string]): Promise<number> => {
    const condition = { type: 'slow', latencyMs: () => roundTripMs / 2, bytesPerMs: Infinity } as const;
    for (const from of cluster.nodeIds)
      for (const to of cluster.nodeIds) await cluster.network.set(from, to, condition);
    const startMs = performance.now();
    for (let n = 0; n < samples; n++) await send(redis, n);
    return (performance.now() - startMs) / samples;
  };
  try {
    console.log('\n| Request | Round trips |\n| --- | --- |');
    for (const send of Object.values(REQUESTS)) await meanMs(0, send);
    for (const [name, send] of Object.entries(REQUESTS)) {
      const addedMs = (await meanMs(ROUND_TRIP_MS, send)) - (await meanMs(0, send));
      console.log(`| ${name} | ${(addedMs / ROUND_TRIP_MS).toFixed(1)} |`);
    }
  } finally {
    redis.disconnect();
  }
}

const ours = await measureBytes(systemOf('dcache', await BenchCluster.start(eccShape(RS_3_2))));
const theirs = await measureBytes(await startRedis(flags.valkey, 2, new AbortController().signal));
console.log('| Bytes between servers | dcache | Valkey |\n| --- | --- | --- |');
for (const [name, bytes] of Object.entries(ours))
  console.log(`| ${name} | ${bytes.toFixed(0)} | ${theirs[name]?.toFixed(0)} |`);

const proxied = await SpawnedCluster.start(resolveShape({ mode: 'ecc' }), { network: new LinkProxies() });
await printRoundTrips(proxied).finally(() => proxied.stop());
console.log(MACHINE_LINE);
