/** Starts the systems to compare on free loopback ports, and stops and removes them afterwards. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { Redis } from 'ioredis';
import { portOf } from '../../../src/base/address.js';
import type { Mode } from '../../../src/base/ids.js';
import { slotOf } from '../../../src/base/slots.js';
import { redisVersion, startRedisServers, type TlsFiles } from '../../../src/bench/rivals/redis.js';
import { versionOf } from '../../../src/bench/rivals/rival.js';
import { keyOf } from '../../../src/bench/workload/entries.js';
import type { NodeFlags } from '../../support/process-cluster.js';
import { eccShape, nameOf, raftShape, RS_2_1 } from '../ecc/shapes.js';
import { BenchCluster } from '../shared/bench-cluster.js';
import type { Endpoint } from './lane.js';

export type SystemName = 'dcache' | 'redis';

export interface System {
  /** The name in tables. */
  readonly name: string;
  readonly endpoints: readonly Endpoint[];
  readonly pids: readonly number[];
  /** The number of replicas that a set waits for with WAIT, or 0 if the reply itself implies replication. */
  readonly replicas: number;
  /** Returns the last output of its processes, for the error message of a broken connection. */
  lastOutput(): string;
  /** Idempotent. */
  stop(): Promise<void>;
}

export function isInstalled(key: SystemName): boolean {
  return key === 'dcache' || redisVersion() !== undefined;
}

export function startSystem(key: SystemName, mode: Mode, signal: AbortSignal): Promise<System> {
  return key === 'dcache' ? startDcache(mode) : startRedis('redis-server', 0, signal);
}

export interface DcacheSystem extends System {
  readonly cluster: BenchCluster;
}

/**
 * Starts a cluster without compression, because its benchmarks send the same few values over and over.
 * @param program The `bin/dcache` of another build.
 * @param more Further flags for all nodes.
 */
export async function startDcache(
  mode: Mode,
  tls?: TlsFiles,
  program?: string,
  more: NodeFlags = {},
): Promise<DcacheSystem> {
  const shape = mode === 'ecc' ? eccShape(RS_2_1) : raftShape(RS_2_1);
  const tlsFlags: NodeFlags = tls === undefined ? {} : { 'tls-cert': tls.cert, 'tls-key': tls.key, 'tls-ca': tls.ca };
  const credentials = tls && { tls: { ca: readFileSync(tls.ca) } };
  const flags = { compression: 'off', ...tlsFlags, ...more };
  const cluster = await BenchCluster.start({ ...shape, program, credentials }, flags);
  return systemOf(`dcache ${nameOf(shape)}`, cluster, tls);
}

export function systemOf(name: string, cluster: BenchCluster, tls?: TlsFiles): DcacheSystem {
  return {
    name,
    endpoints: cluster.redisPorts.map((port) => endpointAt(port, tls)),
    pids: cluster.pids,
    cluster,
    replicas: 0,
    lastOutput: () => cluster.founders.map((id) => `\n${cluster.node(id).tail}`).join(''),
    stop: () => cluster.stop(),
  };
}

/**
 * Returns the same nodes as Redis Cluster clients use them: each for the keys that it leads.
 * @param keys The number of keys.
 */
export async function asClusterClients(dcache: DcacheSystem, keys: number): Promise<System> {
  const { cluster, name } = dcache;
  const owners = await slotOwners(cluster);
  const byPort = new Map<number, number[]>();
  for (let key = 0; key < keys; key++) {
    const port = portOf(cluster.planOf(cluster.founders[owners[slotOf(keyOf(key))] ?? 0] ?? '').redisCluster);
    const own = byPort.get(port) ?? [];
    own.push(key);
    byPort.set(port, own);
  }
  const endpoints = [...byPort].map(([port, own]) => ({ ...endpointAt(port, undefined), keys: own }));
  return { ...dcache, name: `${name}, cluster clients`, endpoints, stop: () => Promise.resolve() };
}

/** @param program `redis-server`, `valkey-server`, or the path of either. */
export async function startRedis(
  program: string,
  replicas: number,
  signal: AbortSignal,
  tls?: TlsFiles,
  flags: readonly string[] = [],
  moduleFile?: string,
): Promise<System> {
  const moduleFlags = moduleFile === undefined ? [] : ['--loadmodule', resolve(moduleFile)];
  const { ports, pids, stop } = await startRedisServers(replicas, signal, tls, flags, program, moduleFlags);
  // Valkey also installs itself as redis-server, so the name is taken from the program's own output.
  const release = versionOf(program)?.replace(/ server v=(\S+).*/, ' $1') ?? program;
  const name = replicas === 0 ? release : `${release} with WAIT ${replicas}`;
  const endpoints = ports.slice(0, 1).map((port) => endpointAt(port, tls));
  return { name, endpoints, pids, replicas, lastOutput: () => '', stop };
}

function endpointAt(port: number, tls: TlsFiles | undefined): Endpoint {
  return { host: '127.0.0.1', port, ...(tls === undefined ? {} : { ca: readFileSync(tls.ca, 'utf8') }) };
}

/** Returns, for each hash slot, the index of the founder that is its primary. */
export async function slotOwners(cluster: BenchCluster): Promise<readonly number[]> {
  const ports = cluster.founders.map((id) => portOf(cluster.planOf(id).redisCluster));
  const client = new Redis(ports[0] ?? 0, '127.0.0.1');
  const owners: number[] = [];
  for (const [from, to, primary] of await client.cluster('SLOTS').finally(() => client.disconnect()))
    for (let slot = from; slot <= to; slot++) owners[slot] = Math.max(0, ports.indexOf(primary?.[1] ?? 0));
  return owners;
}
