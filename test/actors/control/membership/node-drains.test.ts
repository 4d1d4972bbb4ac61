import { beforeEach, describe, expect, test } from 'vitest';
import { NodeDrains } from '../../../../src/actors/control/membership/node-drains.js';
import type { ClusterMap } from '../../../../src/core/cluster/map/cluster-map.js';
import { NodeObserver, type NodeObserverDeps } from '../../../../src/core/cluster/map/node-observer.js';
import { leavingMembers } from '../../../../src/core/cluster/placement/planned-hand-over.js';
import { mayTakeShards } from '../../../../src/core/cluster/placement/shard-counts.js';
import { usableBytesWith } from '../../../../src/core/replication/memory/memory-reserve.js';
import { applyAll, incarnationOf, incarnations, newMap, nodes } from '../../../core/cluster/some-maps.js';
import { heartbeatOf, TIMINGS } from '../../../core/cluster/some-observations.js';
import { VirtualScheduler } from '../../../support/virtual-scheduler.js';

const MAP = newMap(3, 2);
/** The map of n1 to n6 after n2 has handed its positions to n6. */
const DRAINED: ClusterMap = {
  ...MAP,
  groups: MAP.groups.map((group) => ({
    ...group,
    holders: group.holders.map((id) => (id === incarnationOf(2).nodeId ? incarnationOf(6).nodeId : id)),
    inSync: group.inSync.map((member) => (member.nodeId === incarnationOf(2).nodeId ? incarnationOf(6) : member)),
  })),
};
const { nodeId } = incarnationOf(2);

let scheduler: VirtualScheduler;
let monitor: NodeObserver;
let deps: Omit<NodeObserverDeps, 'leaderSinceMs' | 'timeoutFactor' | 'term'>;
let drains: NodeDrains;
let map: ClusterMap;
/** Settles each removal that has been started. */
let removals: { done(): void; fail(error: Error): void }[];

beforeEach(() => {
  scheduler = new VirtualScheduler();
  deps = {
    timings: TIMINGS,
    code: { k: 3, m: 2 },
    lossPolicy: 'wait',
    groupsPerNode: 1,
    usableBytes: usableBytesWith(),
    replaceAfterMs: 0,
    members: () => [],
  };
  open(deps);
  removals = [];
});

function open(deps: Omit<NodeObserverDeps, 'leaderSinceMs' | 'timeoutFactor' | 'term'>): void {
  map = MAP;
  monitor = new NodeObserver({ ...deps, leaderSinceMs: 0, timeoutFactor: 1, term: 1 });
  monitor.onMap(map, 0, 0);
  drains = new NodeDrains({ monitor, scheduler, map: () => map, onRequest: () => undefined });
}

const remove = (): Promise<void> =>
  new Promise((resolve, reject) => void removals.push({ done: resolve, fail: reject }));
const isBeingRemoved = (): boolean => monitor.observations(scheduler.nowMs()).removing.has(nodeId);

function receiveAll(count = 5, mostPlaces = 10): void {
  for (const { nodeId: from, incarnation } of incarnations(count)) {
    const context = { nowMs: scheduler.nowMs(), quorumContactMs: scheduler.nowMs(), lastLogIndex: 1 };
    monitor.onHeartbeat(heartbeatOf({ nodeId: from, incarnation }, { mostPlaces }, 1), {
      ...context,
      inProgress: new Set(),
    });
  }
}

test('a node that is down is removed immediately', async () => {
  await scheduler.advance(TIMINGS.heartbeatTimeoutMs);
  const removal = drains.drain(nodeId, remove);
  await scheduler.settle();
  expect(removals).toHaveLength(1);
  removals[0]?.done();
  await removal;
});

test('a running node is drained, and removed when it has left its groups or exited', async () => {
  receiveAll();
  const removal = drains.drain(nodeId, remove);
  await scheduler.settle();
  expect([removals.length, isBeingRemoved()]).toEqual([0, true]);
  await scheduler.advance(3_000);
  drains.check();
  await scheduler.settle();
  expect([removals.length, isBeingRemoved()]).toEqual([1, true]);
  removals[0]?.done();
  await removal;
  expect(isBeingRemoved()).toBe(false);
});

test('a second request waits for a removal in progress, which keeps the node out of its groups', async () => {
  await scheduler.advance(TIMINGS.heartbeatTimeoutMs);
  const both = [drains.drain(nodeId, remove), drains.drain(nodeId, remove)];
  await scheduler.settle();
  expect([removals.length, isBeingRemoved()]).toEqual([1, true]);
  removals[0]?.done();
  await Promise.all(both);
  expect(isBeingRemoved()).toBe(false);
});

test('a failed removal can be started again', async () => {
  await scheduler.advance(TIMINGS.heartbeatTimeoutMs);
  const failed = drains.drain(nodeId, remove);
  await scheduler.settle();
  removals[0]?.fail(new Error('the log is full'));
  await expect(failed).rejects.toThrow('the log is full');
  expect(isBeingRemoved()).toBe(false);
  const again = drains.drain(nodeId, remove);
  await scheduler.settle();
  removals[1]?.done();
  await again;
  expect(removals).toHaveLength(2);
});

test('a removal times out after ten seconds, and a node that is needed stays', async () => {
  const removal = drains.drain(nodeId, remove).catch((error: unknown) => error);
  for (let seconds = 0; seconds < 10; seconds += 0.1) {
    receiveAll();
    await scheduler.advance(100);
    drains.check();
  }
  expect(await removal).toMatchObject({ code: 'DEADLINE_EXCEEDED' });
  expect([removals.length, isBeingRemoved()]).toEqual([0, false]);
});

test('a leader that stops hearing its peers steps down without removing the draining node', async () => {
  receiveAll();
  const removal = drains.drain(nodeId, remove).catch((error: unknown) => error);
  await scheduler.advance(2 * TIMINGS.heartbeatTimeoutMs);
  drains.check();
  await scheduler.settle();
  expect(removals).toEqual([]);
  drains.stop();
  expect(await removal).toMatchObject({ code: 'NO_LEADER' });
});

test('a node leaves no group until a new leader has heard k other members', () => {
  const leaving = (): number => leavingMembers(map, map.groups[0]!, monitor.observations(0)).length;
  drains.drain(nodeId, remove).catch(() => undefined);
  receiveAll(3);
  expect(leaving()).toBe(0);
  receiveAll(4);
  expect(leaving()).toBe(1);
});

test('a loss of leadership is reported', async () => {
  receiveAll();
  const removal = drains.drain(nodeId, remove).catch((error: unknown) => error);
  drains.stop();
  expect(await removal).toMatchObject({ code: 'NO_LEADER' });
});

describe('when other nodes have capacity', () => {
  const isDraining = (): boolean => monitor.observations(scheduler.nowMs()).draining.has(nodeId);

  beforeEach(() => {
    open({ ...deps, members: () => nodes(6) });
    receiveAll(6);
  });

  test('the node stays in its groups until its positions have moved', async () => {
    const removal = drains.drain(nodeId, remove);
    await scheduler.settle();
    expect([removals.length, isDraining(), isBeingRemoved()]).toEqual([0, true, false]);
    map = DRAINED;
    drains.check();
    await scheduler.settle();
    removals[0]?.done();
    await removal;
    expect([isDraining(), isBeingRemoved()]).toEqual([false, false]);
  });

  test('a removal that exceeds it is refused with both numbers', async () => {
    open({ ...deps, members: () => nodes(6) });
    receiveAll(6, 3);
    await expect(drains.drain(nodeId, remove)).rejects.toThrow(
      'n2 holds 5 shard positions, and under their --max-memory the other nodes have capacity for 3 more',
    );
    expect([removals.length, isDraining()]).toEqual([0, false]);
  });

  test('a removal waits for an earlier move between other nodes', async () => {
    // Each of n1 to n5 holds a position in every group, so nothing else can move while n6 takes one from n1.
    map = applyAll(MAP, [{ type: 'begin-move', group: 0, epoch: 1, position: 0, member: incarnationOf(6) }]);
    drains.drain(nodeId, remove).catch(() => undefined);
    for (let tenths = 0; tenths < 100; tenths++) {
      await scheduler.advance(100);
      receiveAll(6);
      drains.check();
    }
    expect(isBeingRemoved()).toBe(false);
  });

  test.each([
    ['nothing moves', 6],
    ['a new leader has not heard the only spare node', 5],
  ])('the node keeps its shards if %s', async (_, heard) => {
    open({ ...deps, members: () => nodes(6) });
    const removal = drains.drain(nodeId, remove).catch((error: unknown) => error);
    for (let tenths = 0; tenths <= 100; tenths++) {
      receiveAll(heard);
      drains.check();
      expect(isBeingRemoved()).toBe(false);
      await scheduler.advance(100);
    }
    expect(await removal).toMatchObject({ code: 'NOT_ENOUGH_NODES' });
    expect([removals.length, isDraining()]).toEqual([0, false]);
  });
});

describe('a machine with workers', () => {
  const [third, fourth, sixth] = [incarnationOf(3).nodeId, incarnationOf(4).nodeId, incarnationOf(6).nodeId];

  beforeEach(() => open({ ...deps, members: () => nodes(7) }));

  test('moves no shard to its own workers', () => {
    receiveAll(7);
    drains.drain(nodeId, remove, [sixth]).catch(() => undefined);
    expect(mayTakeShards(monitor.observations(scheduler.nowMs()), sixth)).toBe(false);
  });

  test('needs capacity on other machines for all its shards', async () => {
    receiveAll(7, 5);
    await expect(drains.drain(nodeId, remove, [third, sixth])).rejects.toThrow(/holds 10 shard .* for 5 more/);
  });

  test('keeps its positions if the others cannot serve without it', async () => {
    open({ ...deps, members: () => nodes(5) });
    receiveAll();
    await expect(drains.drain(nodeId, remove, [third, fourth])).rejects.toMatchObject({ code: 'NOT_ENOUGH_NODES' });
    drains.check();
    const { draining, removing } = monitor.observations(scheduler.nowMs());
    expect([...removals, ...draining, ...removing]).toEqual([]);
  });
});
