/** Runs three ecc nodes on this thread, for the programs of request-costs.test.ts. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

/** A loaded machine must not cause a failover. */
const PATIENT = {
  tickMs: 250,
  hangMs: 120_000,
  heartbeatMs: 500,
  leaseMs: 20_000,
  heartbeatTimeoutMs: 30_000,
  linkTimeoutMs: 60_000,
};

/** Returns the Redis, Redis Cluster and client ports of the first node. */
async function startNodes(folder, dist, options) {
  const { startNode } = await import(`${dist}/node/start-node.js`);
  const { freePorts } = await import(`${dist}/bench/cluster/free-ports.js`);
  const listeners = ['redisListen', 'redisClusterListen', 'listen', 'controlListen', 'dataListen'];
  const ports = await freePorts(3 * listeners.length);
  const nodes = ['n1', 'n2', 'n3'].map((id, i) => ({
    id,
    dataDir: join(folder, id),
    ...Object.fromEntries(listeners.map((name, j) => [name, `127.0.0.1:${ports[i * listeners.length + j]}`])),
  }));
  const peers = nodes.map(({ id, controlListen }) => `${id}=${controlListen}`);
  const common = { peers, httpListen: 'off', sentinelListen: 'off', compression: 'off', logLevel: 'error', ...PATIENT };
  // The work of a journal depends on the timing of the disk, so it cannot be counted exactly.
  const persist = 'stop';
  const listener = { onView() {}, onObstacle() {}, onFailure: console.error };
  await Promise.all(nodes.map((node) => startNode({ ...node, ...common, persist, ...options }, listener, 'dcache')));
  return ports;
}

export const encode = (words) =>
  `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;

export async function ask(socket, ...words) {
  socket.write(encode(words));
  return String(await once(socket, 'data'));
}

/** Returns a connection to the first node, its client port's address, and the hash tags of a `local` and a `forwarded` key. */
export async function startCluster(folder, dist, options = {}) {
  const ports = await startNodes(folder, dist, options);
  const [socket, clusterSocket] = ports.slice(0, 2).map((port) => connect({ port, host: '127.0.0.1', noDelay: true }));
  // This command needs the newest cluster version.
  while ((await ask(socket, 'HTTL', 'key', 'FIELDS', '1', 'field')).startsWith('-')) await sleep(50);
  // Under the profiler every request is slow on a slow machine, and its entry in the slow log would be counted.
  const reply = await ask(socket, 'CONFIG', 'SET', 'slowlog-log-slower-than', '60000000');
  if (reply !== '+OK\r\n') throw new Error(reply);
  const tags = {};
  for (let i = 0; tags.local === undefined || tags.forwarded === undefined; i++)
    tags[(await ask(clusterSocket, 'GET', `{${i}}`)).startsWith('-MOVED') ? 'forwarded' : 'local'] ??= `{${i}}`;
  return { socket, endpoint: `127.0.0.1:${ports[2]}`, tags };
}
