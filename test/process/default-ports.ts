/**
 * The default layout has fixed ports, so integration tests that use it run sequentially, and report if another process
 * holds the ports.
 */
import { createServer, type Server } from 'node:net';
import { parseAddress } from '../../src/base/address.js';
import { defaultNode } from '../../src/core/cluster/default-layout.js';
import { isFree } from '../support/free-ports.js';
import type { ProcessCluster } from '../support/process-cluster.js';
import { until } from '../support/until.js';

const DEFAULT_NODES = [1, 2, 3, 4, 5].map((number) => defaultNode(number));
/** Listening on this port is the lock. Unlike a file with a process ID, it cannot outlive its owner. */
const LOCK_PORT = 7100;

/** Registers the addresses of the default layout with the scenario. */
export function useDefaultLayout(scenario: ProcessCluster, nodes: number): void {
  for (const defaultNode of DEFAULT_NODES.slice(0, nodes)) {
    scenario.plans.set(defaultNode.nodeId, {
      id: defaultNode.nodeId,
      client: defaultNode.clientListen,
      control: defaultNode.controlListen,
      data: defaultNode.dataListen,
      http: defaultNode.httpListen,
      redis: defaultNode.redisListen,
      redisCluster: defaultNode.redisClusterListen,
      sentinel: defaultNode.sentinelListen,
    });
  }
}

export async function portsInUse(): Promise<number[]> {
  const addresses = DEFAULT_NODES.flatMap(({ clientListen, controlListen, dataListen, httpListen }) => [
    clientListen,
    controlListen,
    dataListen,
    httpListen,
  ]);
  const ports = addresses.map((address) => parseAddress(address)?.port ?? 0);
  const free = await Promise.all(ports.map(isFree));
  return ports.filter((_, i) => !free[i]);
}

/**
 * Waits for other test files, and returns the function that releases the lock. It is meant for `beforeAll`, and rejects
 * if another process has the ports.
 */
export async function takeDefaultPorts(): Promise<() => void> {
  const lock = await until(`other tests have released port ${LOCK_PORT}`, tryLock, { deadlineMs: 580_000 });
  const letGo = (): void => void lock.close();
  const taken = await portsInUse();
  if (taken.length > 0) {
    letGo();
    throw new Error(
      `these tests start nodes on the fixed ports of the default layout, and others listen on ${taken.join(', ')}: ` +
        'stop the cluster that runs on this machine, then run them again',
    );
  }
  return letGo;
}

function tryLock(): Promise<Server | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy()).unref();
    server.once('error', (error: NodeJS.ErrnoException) =>
      error.code === 'EADDRINUSE' ? resolve(undefined) : reject(error),
    );
    server.listen(LOCK_PORT, '127.0.0.1', () => resolve(server));
  });
}

export function isAlive(pid: number): boolean {
  try {
    return pid > 0 && process.kill(pid, 0);
  } catch {
    return false;
  }
}
