/** The caches that are compared, started on free loopback ports. */
import { Redis } from 'ioredis';
import { slotOf } from '../../../src/base/slots.js';
import { residentBytesOf } from '../../../src/bench/measure/proc.js';
import { startRedisServers } from '../../../src/bench/rivals/redis.js';
import type { EntrySize } from '../../../src/bench/workload/entries.js';
import { eccShape, RS_3_2 } from '../ecc/shapes.js';
import { DEFRAG_FLAGS } from '../redis/active-defrag.js';
import { slotOwners } from '../redis/systems.js';
import { BenchCluster } from '../shared/bench-cluster.js';
import { FillingClient } from './filling-client.js';

/** A primary and two replicas tolerate two failures, as RS(3,2) does. */
const VALKEY_COPIES = 3;

export interface Cache {
  readonly client: FillingClient;
  /** A connection for other commands. */
  readonly admin: Redis;
  /** The resident memory of the whole deployment. */
  residentBytes(): number;
  stop(): Promise<void>;
}

/** @param program the `bin/dcache` of another build */
export async function startDcache(size: EntrySize, maxMemoryBytes: number, program?: string): Promise<Cache> {
  const cluster = new BenchCluster({ ...eccShape(RS_3_2), program });
  try {
    // All values begin with the same bytes.
    await cluster.startAll({ 'max-memory': String(maxMemoryBytes), eviction: 'lru', compression: 'off' });
    // The plain Redis port forwards a key whose primary has changed, so this routing only saves time.
    const ports = cluster.redisPorts;
    const owners = await slotOwners(cluster);
    const client = new FillingClient({ ports, indexOf: (key) => owners[slotOf(key)] ?? 0 }, size);
    return cacheOf(
      client,
      ports[0] ?? 0,
      () => residentBytesOf(cluster.pids),
      () => cluster.stop(),
    );
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}

/** Starts one process, whose memory is counted once for each copy. @param flags of the server */
export async function startValkey(
  size: EntrySize,
  program: string,
  flags: readonly string[],
  signal: AbortSignal,
): Promise<Cache> {
  const { ports, pids, stop } = await startRedisServers(0, signal, undefined, [...DEFRAG_FLAGS, ...flags], program);
  const client = new FillingClient({ ports, indexOf: () => 0 }, size);
  return cacheOf(client, ports[0] ?? 0, () => VALKEY_COPIES * residentBytesOf(pids), stop);
}

function cacheOf(client: FillingClient, port: number, residentBytes: () => number, stop: () => Promise<void>): Cache {
  const admin = new Redis({ host: '127.0.0.1', port, retryStrategy: () => null });
  admin.on('error', () => undefined); // Commands reject.
  return {
    client,
    admin,
    residentBytes,
    stop: () => {
      client.close();
      admin.disconnect();
      return stop();
    },
  };
}
