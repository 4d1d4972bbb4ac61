/** Tests when node n1 disconnects its clients. */
import { expect, test } from 'vitest';
import type { Isolation } from '../../../src/actors/rpc-server.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import type { NodeReport } from '../../../src/core/cluster/discovery/directory.js';
import { resolveConfig } from '../../../src/node/config/config.js';
import type { NodeOptions } from '../../../src/node/config/node-options.js';
import { ClientFailover } from '../../../src/node/redis/client-failover.js';
import { Sentinel } from '../../../src/redis/sentinel/sentinel.js';
import { member } from '../../core/cluster/some-members.js';
import { directoryOf, reportOf, viewOf } from '../../support/directories.js';

const HEALTHY = viewOf(directoryOf('n1 n2 n3'));
const ISOLATED = viewOf(undefined, { hasLeader: false });

class TestNode {
  size = 3;
  outage: string | undefined;
  exclusion: string | undefined;
  missing: string[] = [];
  isBlocked = false;
  isolation: Isolation | undefined;
  readonly reports: NodeReport[] = [];
  readonly failover: ClientFailover;
  /** The times at which the clients were disconnected. */
  readonly shedAtMs: number[] = [];
  private nowMs = 0;

  constructor(options: NodeOptions = {}) {
    const config = resolveConfig({ mode: 'raft', ...options }, 1);
    this.failover = new ClientFailover({
      config,
      logger: NULL_LOGGER,
      sentinel: new Sentinel({ nodeId: 'n1', masterName: 'm', downAfterMs: 700, requestFailover: () => undefined }),
      ports: { endpoints: () => reportOf(1), disconnectClients: () => this.shedAtMs.push(this.nowMs) },
      clusterView: () => ({
        size: this.size,
        up: this.size,
        needed: 2,
        leader: 2,
        members: [member(2)],
        missing: this.missing,
      }),
      hasStarted: () => true,
      outage: () => this.outage,
      exclusion: () => this.exclusion,
      cannotForwardTo: () => this.isBlocked,
      setIsolation: (isolation) => (this.isolation = isolation),
      report: (report) => this.reports.push(report),
      disconnectSubscribers: () => 0,
    });
  }

  run(view: typeof HEALTHY, untilMs: number): void {
    this.failover.onView(view);
    for (; this.nowMs < untilMs; this.nowMs += 100) this.failover.update(this.nowMs);
  }
}

test('an isolated node disconnects its clients every three seconds until it serves again', () => {
  const node = new TestNode();
  node.run(HEALTHY, 1_000);
  node.run(ISOLATED, 8_000);
  node.run(HEALTHY, 20_000);
  expect(node.shedAtMs).toEqual([4_000, 7_000]);
});

test('short outages do not add up', () => {
  const node = new TestNode();
  for (let atMs = 0; atMs < 9_000; atMs += 3_000) {
    node.run(HEALTHY, atMs + 100);
    node.run(ISOLATED, atMs + 3_000);
  }
  expect(node.shedAtMs).toEqual([]);
});

test('a long election timeout lengthens the wait', () => {
  const node = new TestNode({ electionTicks: 40 });
  node.run(HEALTHY, 1_000);
  node.run(ISOLATED, 10_000);
  expect(node.shedAtMs).toEqual([9_000]);
});

test('a node that has a leader but cannot serve reports that, and disconnects its clients', () => {
  const node = new TestNode();
  node.run(HEALTHY, 1_000);
  node.outage = 'the disk hangs';
  node.run(HEALTHY, 5_000);
  expect(node.reports.map(({ isAccepting }) => isAccepting)).toEqual([true, false]);
  expect(node.shedAtMs).toEqual([4_000]);
});

test('a node that has never served, and a single node, keep their clients', () => {
  const [starting, single] = [new TestNode(), new TestNode()];
  single.size = 1;
  single.run(HEALTHY, 1_000);
  for (const node of [starting, single]) node.run(ISOLATED, 20_000);
  expect([...starting.shedAtMs, ...single.shedAtMs]).toEqual([]);
});

test('a manual failover disconnects the clients once, and an automatic move does not', () => {
  const node = new TestNode();
  const moved = directoryOf('n2 n1 n3');
  const forced = { ...moved, names: moved.names.with(0, { nodeId: 'n2', epoch: 2, forcedFrom: 'n1' }) };
  node.run(HEALTHY, 100);
  node.run(viewOf(moved), 200);
  node.run(HEALTHY, 300);
  node.run(viewOf(forced), 400);
  node.run(viewOf({ ...forced, sequence: 2 }), 500);
  expect(node.shedAtMs).toEqual([300]);
});

test('a node that cannot reach a primary immediately drops its master names and clients, and reports unhealthy', () => {
  const node = new TestNode();
  node.run(HEALTHY, 1_000);
  node.failover.onUnreachable(['n3'], 1_000);
  node.run(HEALTHY, 2_000);
  expect(node.reports.at(-1)?.isAccepting).toBe(false);
  expect(node.shedAtMs).toEqual([1_000]);
  expect(node.isolation).toEqual({ reason: 'the node cannot reach n3; check the network', isMapStale: false });
  node.failover.onUnreachable([], 2_000);
  node.run(HEALTHY, 9_000);
  expect([node.reports.at(-1)?.isAccepting, node.shedAtMs, node.isolation]).toEqual([true, [1_000], undefined]);
});

test.each(['control', 'client'])(
  'a node that receives from the leader but cannot connect to its %s port counts as partitioned after an election timeout',
  (port) => {
    const node = new TestNode();
    node.run(HEALTHY, 1_000);
    if (port === 'control') node.missing = ['n2'];
    else node.isBlocked = true;
    node.run(HEALTHY, 2_000);
    expect(node.isolation).toBeUndefined();
    node.run(HEALTHY, 5_000);
    expect([node.isolation?.isMapStale, node.shedAtMs]).toEqual([true, [4_000]]);
    expect(node.reports.at(-1)?.isAccepting).toBe(false);
  },
);

test('an excluded node keeps serving, and disconnects its clients once per exclusion, after its names have moved', () => {
  const node = new TestNode();
  const directory = directoryOf('n2 n2 n3');
  const moved = viewOf({
    ...directory,
    nodes: directory.nodes.map((each) => ({ ...each, isUp: each.nodeId !== 'n1' })),
  });
  node.exclusion = 'slow';
  node.run(HEALTHY, 5_000);
  node.run(moved, 20_000);
  node.exclusion = undefined;
  node.run(HEALTHY, 21_000);
  node.exclusion = 'slow';
  node.run(moved, 40_000);
  expect(node.reports.map(({ isAccepting }) => isAccepting)).toEqual([false, true, false]);
  expect([node.shedAtMs, node.isolation]).toEqual([[5_000, 24_000], undefined]);
});
