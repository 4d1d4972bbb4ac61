/**
 * Measures how much a cluster with compression grows for a set of values, and how much Redis grows for the same. It
 * takes the difference between two fill levels, which excludes fixed overhead.
 */
import { Redis } from 'ioredis';
import { residentBytesOf } from '../../../src/bench/measure/proc.js';
import { startRedisServers } from '../../../src/bench/rivals/redis.js';
import { ProcessCluster } from '../../support/process-cluster.js';
import { eccShape, RS_3_2 } from '../ecc/shapes.js';

export interface MemoryPlan {
  /** The uncompressed size of the values. */
  readonly fromBytes: number;
  readonly toBytes: number;
}

export interface MemoryRow {
  readonly family: string;
  readonly valueBytes: number;
  /** The growth per byte of values: by the nodes' own accounting, and in resident memory. */
  readonly cluster: number;
  readonly clusterResident: number;
  /** The growth of Redis with enough copies to tolerate two failures. */
  readonly redis: number;
  readonly redisResident: number;
}

interface MemoryUsage {
  readonly bytes: number;
  readonly residentBytes: number;
}

interface System {
  readonly client: Redis;
  held(): Promise<MemoryUsage>;
  stop(): Promise<void>;
}

const BATCH = 100;
const POLL_MS = 500;

/** @param next Starts the sequence of values, which is the same for both systems. */
export async function measureMemory(
  family: string,
  next: () => () => string,
  plan: MemoryPlan,
  signal: AbortSignal,
): Promise<MemoryRow> {
  const [dcache, redis] = [
    await growthOf(await startDcache(), next(), plan),
    await growthOf(await startRedis(signal), next(), plan),
  ];
  const copies = 1 + RS_3_2.m;
  return {
    family,
    valueBytes: dcache.valueBytes,
    cluster: dcache.bytes,
    clusterResident: dcache.residentBytes,
    redis: redis.bytes * copies,
    redisResident: redis.residentBytes * copies,
  };
}

/** Returns the growth per byte of values. */
async function growthOf(
  system: System,
  next: () => string,
  plan: MemoryPlan,
): Promise<MemoryUsage & { readonly valueBytes: number }> {
  const { client } = system;
  let [raw, keys] = [0, 0];
  const fillTo = async (bytes: number): Promise<MemoryUsage & { readonly raw: number }> => {
    while (raw < bytes) {
      const pipeline = client.pipeline();
      for (let i = 0; i < BATCH; i++) {
        const value = next();
        raw += Buffer.byteLength(value);
        pipeline.set(`${keys++}`.padStart(16, 'k'), value);
      }
      for (const [error] of (await pipeline.exec()) ?? []) if (error !== null) throw error;
    }
    return { raw, ...(await settled(system)) };
  };
  try {
    const before = await fillTo(plan.fromBytes);
    const after = await fillTo(plan.toBytes);
    const added = after.raw - before.raw;
    return {
      valueBytes: after.raw / keys,
      bytes: (after.bytes - before.bytes) / added,
      residentBytes: (after.residentBytes - before.residentBytes) / added,
    };
  } finally {
    client.disconnect();
    await system.stop();
  }
}

/** Returns the memory in use once it has stopped falling. */
async function settled(system: System): Promise<MemoryUsage> {
  let held = await system.held();
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    const now = await system.held();
    if (now.bytes >= held.bytes) return now;
    held = now;
  }
}

async function startDcache(): Promise<System> {
  const cluster = await ProcessCluster.start(eccShape(RS_3_2), { compression: 'on' });
  const [host = '', port = ''] = (cluster.plans.get('n1')?.redis ?? '').split(':');
  return {
    client: new Redis({ host, port: Number(port) }),
    held: async () => {
      const { nodes } = await cluster.untilServing();
      return { bytes: nodes.reduce((sum, { bytes }) => sum + bytes, 0), residentBytes: residentBytesOf(cluster.pids) };
    },
    stop: () => cluster.stop(),
  };
}

async function startRedis(signal: AbortSignal): Promise<System> {
  const { ports, pids, stop } = await startRedisServers(0, signal);
  const client = new Redis({ host: '127.0.0.1', port: ports[0] ?? 0 });
  return {
    client,
    held: async () => {
      const used = /used_memory:(\d+)/.exec(await client.info('memory'))?.[1];
      return { bytes: Number(used), residentBytes: residentBytesOf(pids) };
    },
    stop,
  };
}
