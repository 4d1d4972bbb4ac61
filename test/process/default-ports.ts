/**
 * The default layout has fixed ports, so integration tests that use it run sequentially, and report if another process
 * holds the ports.
 */
import { createServer, type Server } from 'node:net';
import { parseAddress } from '../../src/base/address.js';
import { BASE_PORT, type DefaultNode, defaultNode } from '../../src/core/cluster/default-layout.js';
import { isFree } from '../support/free-ports.js';
import type { ProcessCluster } from '../support/process-cluster.js';
import { until } from '../support/until.js';

const nodesAt = (basePort: number): DefaultNode[] => [1, 2, 3, 4, 5].map((number) => defaultNode(number, basePort));

/** Registers the addresses of the default layout with the scenario. */
export function useDefaultLayout(scenario: ProcessCluster, nodes: number, basePort = BASE_PORT): void {
  for (const defaultNode of nodesAt(basePort).slice(0, nodes)) {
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

export async function portsInUse(basePort = BASE_PORT): Promise<number[]> {
  const addresses = nodesAt(basePort).flatMap(({ clientListen, controlListen, dataListen, httpListen }) => [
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
export function takeDefaultPorts(): Promise<() => void> {
  return takePorts(BASE_PORT);
}

/** Works like `takeDefaultPorts` for the layout at any base port. */
export async function takePorts(basePort: number): Promise<() => void> {
  const lock = await until(`other tests have released port ${basePort}`, () => tryLock(basePort), {
    deadlineMs: 580_000,
  });
  const letGo = (): void => void lock.close();
  const taken = await portsInUse(basePort);
  if (taken.length > 0) {
    letGo();
    throw new Error(
      `these tests start nodes on the fixed ports of the default layout, and others listen on ${taken.join(', ')}: ` +
        'stop the cluster that runs on this machine, then run them again',
    );
  }
  return letGo;
}

/** Listening on the base port is the lock. Unlike a file with a process ID, it cannot outlive its owner. */
function tryLock(basePort: number): Promise<Server | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy()).unref();
    server.once('error', (error: NodeJS.ErrnoException) =>
      error.code === 'EADDRINUSE' ? resolve(undefined) : reject(error),
    );
    server.listen(basePort, '127.0.0.1', () => resolve(server));
  });
}

export function isAlive(pid: number): boolean {
  try {
    return pid > 0 && process.kill(pid, 0);
  } catch {
    return false;
  }
}
