/**
 * Starts the job store of the soak test, which is either dcache in Raft mode or Redis with a replica and Sentinel. Each
 * is reachable at a single address.
 */
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { freePorts } from '../../../src/bench/cluster/free-ports.js';
import { NodeProcess } from '../../../src/bench/cluster/node-process.js';
import { resolveShape } from '../../../src/bench/cluster/shape.js';
import { SpawnedCluster } from '../../../src/bench/cluster/spawned-cluster.js';
import { makeTempDir, removeTempDir } from '../../../src/bench/cluster/temporary-folder.js';
import { RedisSocket } from '../../support/redis-socket.js';
import { until } from '../../support/until.js';

export interface Servers {
  /** The names of the processes that hold data. */
  readonly names: readonly string[];
  /** Resolves with the primary, as soon as there is one. */
  leader(): Promise<string>;
  /** Returns the candidates for the next connection. */
  nextPort(): Promise<number>;
  processOf(name: string): NodeProcess;
  start(name: string): void;
  stop(): Promise<void>;
}

export async function startDcache(logDir: string, flags: readonly string[]): Promise<Servers> {
  const cluster = await SpawnedCluster.start(resolveShape({ mode: 'raft' }), { logDir, flags, logLevel: 'info' });
  const ports = cluster.redisEndpoints.map((address) => Number(address.split(':')[1]));
  let connections = 0;
  return {
    names: cluster.nodeIds,
    leader: () =>
      until(
        'a leader is elected',
        async () => (await cluster.report())?.nodes.find(({ role }) => role === 'leader')?.nodeId,
      ),
    nextPort: () => Promise.resolve(ports[connections++ % ports.length] ?? 0),
    processOf: (name) => cluster.processOf(name),
    start: (name) => cluster.startNode(name),
    stop: () => cluster.stop(),
  };
}

export const MASTER_NAME = 'jobs';

export interface SentinelServers extends Servers {
  readonly sentinelPorts: readonly number[];
}

/** Processes are named by their ports. The three Sentinels are never killed. */
export async function startSentinel(logDir: string): Promise<SentinelServers> {
  const folder = makeTempDir('sentinel');
  const [primary = '', replica = '', ...sentinels] = (await freePorts(5)).map(String);
  const processes = new Map<string, NodeProcess>();
  const start = (port: string): void => {
    const command = ['redis-server', join(folder, port, 'conf'), ...(sentinels.includes(port) ? ['--sentinel'] : [])];
    processes.set(port, new NodeProcess(port, command, join(logDir, `redis-${port}.log`)));
  };
  const found = async (port: string, lines: readonly string[], isReady: string): Promise<void> => {
    const own = join(folder, port);
    mkdirSync(own);
    writeFileSync(join(own, 'conf'), ['bind 127.0.0.1', `port ${port}`, `dir "${own}"`, ...lines, ''].join('\n'));
    start(port);
    await until(`Redis at ${port} reports ${isReady}`, async () =>
      (await ask(port, 'INFO').catch(String)).includes(isReady),
    );
  };
  const durable = ['appendonly yes', 'repl-diskless-sync-delay 0'];
  await found(primary, durable, 'role:master');
  await found(replica, [...durable, `replicaof 127.0.0.1 ${primary}`], 'master_link_status:up');
  const rules = [
    `monitor ${MASTER_NAME} 127.0.0.1 ${primary} 2`,
    `down-after-milliseconds ${MASTER_NAME} 1000`,
    `failover-timeout ${MASTER_NAME} 5000`,
  ];
  const lines = rules.map((rule) => `sentinel ${rule}`);
  await Promise.all(sentinels.map((port) => found(port, lines, 'slaves=1,sentinels=3')));
  const leader = async (): Promise<string> =>
    (await ask(sentinels[0] ?? '', 'SENTINEL', 'get-master-addr-by-name', MASTER_NAME)).split('\r\n').at(-2) ?? '';
  return {
    names: [primary, replica],
    leader,
    start,
    sentinelPorts: sentinels.map(Number),
    nextPort: async () => Number(await leader()),
    processOf: (name) => {
      const known = processes.get(name);
      if (known === undefined) throw new Error(`no Redis was started at ${name}`);
      return known;
    },
    stop: async () => {
      await Promise.all([...processes.values()].map((one) => one.kill()));
      removeTempDir(folder);
    },
  };
}

async function ask(port: string, ...words: string[]): Promise<string> {
  const socket = await RedisSocket.open(`127.0.0.1:${port}`);
  return socket.ask(...words).finally(() => socket.close());
}

/** Starts a load balancer. A connection goes to the first server that accepts it, and closes with that server. */
export async function startBalancer(servers: Servers, port: number): Promise<Server> {
  const forward = async (client: Socket, triesLeft: number): Promise<void> => {
    const server = connect({ host: '127.0.0.1', port: await servers.nextPort(), noDelay: true });
    try {
      await once(server, 'connect');
    } catch (error) {
      if (triesLeft === 0) throw error;
      return forward(client, triesLeft - 1);
    }
    server.on('error', () => client.destroy());
    client.on('close', () => server.destroy());
    client.pipe(server).pipe(client);
  };
  const balancer = createServer({ noDelay: true }, (client) => {
    client.on('error', () => client.destroy());
    forward(client, servers.names.length).catch(() => client.destroy());
  });
  await once(balancer.listen(port, '127.0.0.1'), 'listening');
  return balancer;
}
