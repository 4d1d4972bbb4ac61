/**
 * The default layout has fixed ports, so integration tests that use it run sequentially, and report if another process
 * holds the ports.
 */
import { linkSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseAddress } from '../../src/base/address.js';
import { defaultNode } from '../../src/cluster/default-layout.js';
import { isFree } from '../support/free-ports.js';
import type { ProcessCluster } from '../support/process-cluster.js';
import { until } from '../support/until.js';

const PLACES = [1, 2, 3, 4, 5].map((number) => defaultNode(number));
/** Has the id of the test process whose turn it is. */
const TURN = join(tmpdir(), 'dcache-test-default-layout');

/** Tells the scene where the nodes of the default layout will be. */
export function useDefaultLayout(scene: ProcessCluster, nodes: number): void {
  for (const defaultNode of PLACES.slice(0, nodes)) {
    scene.plans.set(defaultNode.nodeId, {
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
  const addresses = PLACES.flatMap(({ clientListen, controlListen, dataListen, httpListen }) => [
    clientListen,
    controlListen,
    dataListen,
    httpListen,
  ]);
  const ports = addresses.map((address) => parseAddress(address)?.port ?? 0);
  const free = await Promise.all(ports.map(isFree));
  return ports.filter((_, i) => !free[i]);
}

/** For `beforeAll`: waits for other test files, and returns what lets the next one go on. Rejects when somebody else has the ports. */
export async function takeDefaultPorts(): Promise<() => void> {
  await until('other tests of the default layout have ended', takesTurn, { deadlineMs: 580_000 });
  const letGo = (): void => rmSync(TURN, { force: true });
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

/** False while a process that lives has it. */
function takesTurn(): boolean {
  const own = `${TURN}-${process.pid}`;
  writeFileSync(own, String(process.pid));
  try {
    linkSync(own, TURN); // so it is never there without the id
    return true;
  } catch {
    if (!isAlive(whoseTurn())) rmSync(TURN, { force: true });
    return false;
  } finally {
    rmSync(own, { force: true });
  }
}

function whoseTurn(): number {
  try {
    return Number(readFileSync(TURN, 'utf8'));
  } catch {
    return 0; // it has just ended
  }
}

export function isAlive(pid: number): boolean {
  try {
    return pid > 0 && process.kill(pid, 0);
  } catch {
    return false;
  }
}
