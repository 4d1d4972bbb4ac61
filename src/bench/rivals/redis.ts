/**
 * Runs Redis, standalone or as a primary with replicas, and accesses it through ioredis. All GETs of one event-loop
 * iteration are sent as one pipeline, as in dcache's client, unless each request has its own connection.
 *
 * With replicas, a SET completes when WAIT reports that all of them have it (redis-waits.ts). This setup replicates but
 * has no automatic failover.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Redis } from 'ioredis';
import { freePorts } from '../cluster/free-ports.js';
import { NodeProcess } from '../cluster/node-process.js';
import { makeTempDir, removeTempDir } from '../cluster/temporary-folder.js';
import { OwnConnections, SharedWaits } from './redis-waits.js';
import { type BenchSystem, untilReady, versionOf } from './rival.js';

export function redisVersion(): string | undefined {
  return versionOf('redis-server');
}

/**
 * @param replicas The number of replicas; 0 means standalone Redis, which tolerates no failure.
 * @param connections The pool size if each request has its own connection and each SET its own WAIT; 0 if requests
 *   share both.
 */
export async function startRedis(replicas: number, connections: number, signal: AbortSignal): Promise<BenchSystem> {
  const { Redis } = await import('ioredis');
  const servers = await startRedisServers(replicas, signal);
  const { ports, pids } = servers;
  const [primaryPort = 0] = ports;
  const open = (port: number, enableAutoPipelining = true): Redis => {
    const client = new Redis({ host: '127.0.0.1', port, enableAutoPipelining, maxRetriesPerRequest: null });
    client.on('error', () => undefined); // Requests report errors by rejecting.
    return client;
  };
  const reader = open(primaryPort);
  const stop = async (): Promise<void> => {
    reader.disconnect();
    await servers.stop();
  };
  const usedBytes = async (): Promise<number> => {
    let sum = 0;
    for (const port of ports) {
      const client = port === primaryPort ? reader : open(port);
      const memory = await client.info('memory');
      const bytesOf = (field: string): number => Number(new RegExp(`${field}:(\\d+)`).exec(memory)?.[1] ?? 0);
      sum += bytesOf('used_memory') - bytesOf('mem_clients_normal');
      if (client !== reader) client.disconnect();
    }
    return sum;
  };
  let emptyBytes: number;
  try {
    emptyBytes = await usedBytes();
  } catch (error) {
    await stop();
    throw error;
  }
  // Connections are opened afterwards, so that their memory is not part of the empty baseline.
  const own =
    connections === 0
      ? undefined
      : new OwnConnections(
          Array.from({ length: connections }, () => open(primaryPort, false)),
          replicas,
        );
  const sets = own ?? new SharedWaits(open(primaryPort), replicas);
  const gets = own ?? { get: (key: Buffer) => reader.getBuffer(key) };
  const copies = `${replicas} ${replicas === 1 ? 'replica' : 'replicas'}`;
  const connected = own === undefined ? '' : `, ${connections} connections`;
  return {
    name: replicas === 0 ? 'redis alone' : `redis, ${copies}, WAIT ${replicas}${connected}`,
    version: redisVersion() ?? '',
    tolerates: replicas,
    processes: ports.length,
    pids,
    get: async (key) => (await gets.get(key)) !== null,
    set: (key, value) => sets.set(key, value),
    getMany: async (keys) => (await reader.mgetBuffer([...keys])).filter((value) => value !== null).length,
    heldBytes: async () => (await usedBytes()) - emptyBytes,
    close: async () => {
      sets.close();
      await stop();
    },
  };
}

/**
 * The processes of a standalone Redis or of a primary with replicas. Snapshots and the append-only file are disabled
 * unless requested.
 */
export interface RedisServers {
  /** The ports on 127.0.0.1, the primary's first. */
  readonly ports: readonly number[];
  readonly pids: readonly number[];
  /** Kills the processes and removes their directory. Idempotent. */
  readonly stop: () => Promise<void>;
}

const MEMORY_ONLY = [
  '--save',
  '',
  '--appendonly',
  'no',
  '--repl-diskless-sync',
  'yes',
  '--repl-diskless-sync-delay',
  '0',
];

/** Paths of PEM files. */
export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

/**
 * Starts the servers and resolves when all replicas are replicating.
 * @param replicas The number of replicas; 0 starts only the primary.
 * @param tls If given, the servers accept only TLS.
 * @param primaryFlags Additional flags for the primary.
 * @param program A server that accepts Redis flags, such as `valkey-server`.
 * @param sharedFlags Additional flags for all servers.
 */
export async function startRedisServers(
  replicas: number,
  signal: AbortSignal,
  tls?: TlsFiles,
  primaryFlags: readonly string[] = [],
  program = 'redis-server',
  sharedFlags: readonly string[] = [],
): Promise<RedisServers> {
  const { Redis } = await import('ioredis');
  const folder = makeTempDir('redis');
  const ports = await freePorts(1 + replicas);
  const [primaryPort = 0] = ports;
  const processes = ports.map((port) => {
    const listener =
      tls === undefined ? ['--port', String(port)] : ['--port', '0', '--tls-port', String(port), ...flagsOf(tls)];
    const listenFlags = [...listener, '--bind', '127.0.0.1', '--dir', folder];
    const role = port === primaryPort ? primaryFlags : ['--replicaof', '127.0.0.1', String(primaryPort)];
    const command = [program, ...listenFlags, ...MEMORY_ONLY, ...sharedFlags, ...role];
    return new NodeProcess(`redis on ${port}`, command, join(folder, `${port}.log`));
  });
  const stop = async (): Promise<void> => {
    await Promise.all(processes.map((process) => process.kill()));
    removeTempDir(folder);
  };
  const tlsOptions = tls === undefined ? {} : { tls: { ca: readFileSync(tls.ca) } };
  const primary = new Redis({ host: '127.0.0.1', port: primaryPort, maxRetriesPerRequest: null, ...tlsOptions });
  primary.on('error', () => undefined); // The client reconnects until the primary is up.
  try {
    await untilReady('redis', signal, async () => {
      const replication = await primary.info('replication');
      const connected = Number(/connected_slaves:(\d+)/.exec(replication)?.[1]);
      const online = replication.match(/state=online/g)?.length ?? 0;
      return connected === replicas && online === replicas ? true : undefined;
    });
  } catch (error) {
    await stop();
    throw error;
  } finally {
    primary.disconnect();
  }
  return { ports, pids: processes.map(({ pid }) => pid), stop };
}

function flagsOf({ cert, key, ca }: TlsFiles): readonly string[] {
  const files = ['--tls-cert-file', cert, '--tls-key-file', key, '--tls-ca-cert-file', ca];
  return [...files, '--tls-auth-clients', 'no', '--tls-replication', 'yes'];
}
