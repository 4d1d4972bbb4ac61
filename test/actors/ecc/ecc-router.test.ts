/** Tests the ecc mode router on node n1 of three, with fake partition services and peers. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { PendingRequest } from '../../../src/actors/data/pending-request.js';
import { EccRouter } from '../../../src/actors/ecc/ecc-router.js';
import { UnavailableGroups } from '../../../src/actors/ecc/unavailable-groups.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { NodeId } from '../../../src/base/ids.js';
import { partitionOfSlot, slotOf } from '../../../src/base/slots.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import type { UnavailableGroup } from '../../../src/core/cluster/leases/heartbeat.js';
import { EMPTY_MAP, type ClusterMap } from '../../../src/core/cluster/map/cluster-map.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { type KvRequest, ALWAYS, NO_EXPIRY } from '../../../src/protocol/requests.js';
import { applyAll, incarnationOf, newMap } from '../../core/cluster/some-maps.js';
import { CLUSTER, member } from '../../core/cluster/some-members.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';
import { localContainment } from '../../support/containment.js';

const MAP = newMap(2, 1);
/** n2 has left group 1, whose position 0 it held: n1 leads in its place. */
const WITHOUT_N2 = applyAll(MAP, [{ type: 'remove', group: 1, epoch: 1, member: incarnationOf(2) }]);
const VIEW: ClusterView = {
  nodeId: 'n1' as NodeId,
  raftId: 1,
  clusterId: CLUSTER,
  role: 'follower',
  term: 1,
  leader: 2,
  members: [member(1), member(2), member(3)],
  voters: [1, 2, 3],
  size: 3,
  needed: 2,
  up: 3,
  missing: [],
  clusterVersion: NEWEST_CLUSTER_VERSION,
  heldBackBy: [],
  redisClusterAddresses: [],
};

interface Forwarded {
  readonly address: string;
  readonly request: KvRequest;
  readonly resolve: (reply: KvReply) => void;
  readonly reject: (error: DcacheError) => void;
}

let scheduler: VirtualScheduler;
let router: EccRouter;
let forwarded: Forwarded[];
/** The requests that reached the local services, by partition. */
let served: Map<string, PendingRequest[]>;
let hasServices: boolean;
let unavailableGroups: UnavailableGroups;

beforeEach(() => {
  scheduler = new VirtualScheduler();
  forwarded = [];
  served = new Map();
  hasServices = true;
  unavailableGroups = new UnavailableGroups();
  router = new EccRouter({
    containment: localContainment(),
    self: 'n1' as NodeId,
    forwarder: {
      forward: (address, request, _, caller) =>
        forwarded.push({
          address,
          request,
          resolve: (reply) => caller.onReply(reply),
          reject: (error) => caller.onFailure(error),
        }),
    },
    scheduler,
    unavailableGroups,
    serve: ({ group, position }, pending) => {
      const name = `${group}.${position}`;
      if (hasServices) served.set(name, [...(served.get(name) ?? []), pending]);
      return hasServices;
    },
  });
  router.onView(VIEW);
  router.onMap(MAP);
});

interface Tracked {
  outcome: KvReply | DcacheError | undefined;
}

function execute(request: KvRequest, { timeoutMs = 5_000, forwardedHere = false } = {}): Tracked {
  const tracked: Tracked = { outcome: undefined };
  router.ask(request, timeoutMs, forwardedHere, {
    onReply: (reply) => (tracked.outcome = reply),
    onFailure: (error) => (tracked.outcome = error),
  });
  return tracked;
}

/** Returns a key of that partition. */
function keyIn(group: number, position: number, map: ClusterMap = MAP): Uint8Array {
  for (let i = 0; ; i++) {
    const key = new TextEncoder().encode(`key-${i}`);
    const found = partitionOfSlot(slotOf(key), map.groups.length, map.k);
    if (found.group === group && found.position === position) return key;
  }
}

const get = (group: number, position: number): KvRequest => ({ type: 'get', key: keyIn(group, position) });
const set = (group: number, position: number): KvRequest => {
  const key = keyIn(group, position);
  return { type: 'set', key, value: key, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
};
const REPLY: KvReply = { type: 'get', value: null, version: 0 };

describe('a request for a key', () => {
  test('goes to the local service if this node is the primary', () => {
    execute(get(0, 0));
    expect([...served.keys()]).toEqual(['0.0']);
    expect(forwarded).toEqual([]);
  });

  test('is otherwise forwarded to the primary that the map names', async () => {
    const request = execute(get(1, 0));
    expect(forwarded[0]).toMatchObject({ address: '127.0.0.1:7102', request: get(1, 0) });
    forwarded[0]?.resolve(REPLY);
    await scheduler.settle();
    expect(request.outcome).toEqual(REPLY);
  });

  test('that was forwarded to the wrong node is refused without effect', async () => {
    const request = execute(set(1, 0), { forwardedHere: true });
    await scheduler.settle();
    expect(request.outcome).toMatchObject({ code: 'WRONG_NODE', outcome: 'not-done' });
    expect(forwarded).toEqual([]);
  });

  test.each(['WRONG_NODE', 'NO_LEADER', 'UNREACHABLE', 'SHUTTING_DOWN'] as const)(
    'is rerouted after %s until its deadline',
    async (code) => {
      const request = execute(set(1, 0));
      forwarded[0]?.reject(new DcacheError(code, 'not me'));
      await scheduler.settle();
      expect(forwarded).toHaveLength(1);
      router.onMap(WITHOUT_N2);
      await scheduler.advance(100);
      expect([...served.keys()]).toEqual(['1.0']);
      await scheduler.advance(5_000);
      expect(request.outcome).toMatchObject({ code: 'NO_LEADER', outcome: 'not-done' });
    },
  );

  test('whose outcome is unknown elsewhere is not sent again when it is a write', async () => {
    const [write, read] = [execute(set(1, 0)), execute(get(1, 0))];
    for (const { reject } of forwarded.splice(0)) reject(new DcacheError('OUTCOME_UNKNOWN', 'connection lost'));
    await scheduler.advance(100);
    expect(write.outcome).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(read.outcome).toBeUndefined();
    expect(forwarded.map(({ request }) => request.type)).toEqual(['get']);
  });

  test('that gets no reply has an unknown outcome if it is a write', async () => {
    const write = execute(set(1, 0));
    await scheduler.advance(5_100);
    expect(write.outcome).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'unknown' });
  });
});

describe('while a partition changes its primary', () => {
  test('a read in flight to the old primary is resent to the new one', async () => {
    const read = execute(get(1, 0));
    router.onMap(WITHOUT_N2);
    expect([...served.keys()]).toEqual(['1.0']);
    forwarded[0]?.reject(new DcacheError('UNREACHABLE', 'gone'));
    await scheduler.advance(100);
    expect(read.outcome).toBeUndefined();
    served.get('1.0')?.[0]?.done(REPLY);
    await scheduler.settle();
    expect(read.outcome).toEqual(REPLY);
  });

  test('a request waits until this node has taken over', () => {
    hasServices = false;
    router.onMap(WITHOUT_N2);
    execute(set(1, 0));
    expect(served.size).toBe(0);
    hasServices = true;
    router.onRolesChanged();
    expect([...served.keys()]).toEqual(['1.0']);
  });

  test('a request that a service returns is rerouted when the map changes', () => {
    execute(set(0, 0));
    const [pending] = served.get('0.0') ?? [];
    if (pending === undefined) throw new Error('not served');
    router.release(pending);
    expect(forwarded).toEqual([]);
    router.onMap(applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(1) }]));
    expect(forwarded.map(({ address }) => address)).toEqual(['127.0.0.1:7103']);
  });
});

describe('when no node can serve', () => {
  test('requests fail immediately while too few nodes are up, with their number', async () => {
    const parked = (router.onMap(EMPTY_MAP), execute(get(0, 0)));
    router.onView({ ...VIEW, up: 1, missing: ['n2', 'n3'] });
    await scheduler.settle();
    expect(parked.outcome).toMatchObject({ code: 'NOT_ENOUGH_NODES', message: /1 of 3 nodes up, 2 needed/ });
    router.onMap(MAP);
    const fresh = execute(set(1, 0));
    await scheduler.settle();
    expect(fresh.outcome).toMatchObject({ code: 'NOT_ENOUGH_NODES', outcome: 'not-done' });
    expect(router.notServing).toMatch(/1 of 3 nodes up/);
  });

  test('requests wait for the groups to be created', async () => {
    router.onMap(EMPTY_MAP);
    const request = execute(get(0, 0), { timeoutMs: 100 });
    expect(router.notServing).toMatch(/initializing/);
    await scheduler.advance(200);
    expect(request.outcome).toMatchObject({ code: 'NO_LEADER', message: /initializing/ });
    execute(get(0, 0));
    router.onMap(MAP);
    expect([...served.keys()]).toEqual(['0.0']);
  });
});

test("one peer's rejection does not stop a node that follows a leader from serving", () => {
  router.onObstacle('n3 is started with another code');
  expect(router.notServing).toBeUndefined();
  router.onView({ ...VIEW, leader: 0 });
  expect(router.notServing).toContain('another code');
});

describe('a request for all partitions', () => {
  test('is sent to each local and remote partition by its number', async () => {
    const count = execute({ type: 'count' });
    expect([...served.keys()].sort()).toEqual(['0.0', '2.1']);
    expect(forwarded.map(({ request }) => request)).toEqual(
      [1, 2, 3, 4].map((partition) => ({ type: 'count', partition })),
    );
    for (const [pending] of served.values()) pending?.done({ type: 'count', keys: 1 });
    for (const { resolve } of forwarded) resolve({ type: 'count', keys: 10 });
    await scheduler.settle();
    expect(count.outcome).toEqual({ type: 'count', keys: 42 });
  });

  test('from another node applies only to the specified partition', () => {
    execute({ type: 'flush', partition: 0 }, { forwardedHere: true });
    expect(served.get('0.0')?.map(({ request }) => request)).toEqual([{ type: 'flush', partition: 0 }]);
    expect(forwarded).toEqual([]);
  });

  test('is refused for a partition that does not exist', async () => {
    const request = execute({ type: 'flush', partition: 6 }, { forwardedHere: true });
    await scheduler.settle();
    expect(request.outcome).toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});

test('a draining node completes the requests in flight and accepts no more', async () => {
  const inFlight = execute(get(0, 0));
  let drained = false;
  void router.drain().then(() => (drained = true));
  const late = execute(get(0, 0));
  await scheduler.settle();
  expect(late.outcome).toMatchObject({ code: 'SHUTTING_DOWN' });
  expect(drained).toBe(false);
  served.get('0.0')?.[0]?.done(REPLY);
  await scheduler.settle();
  expect([inFlight.outcome, drained]).toEqual([REPLY, true]);
});

describe('while too few members of a group are up', () => {
  // The primary of partition 1.0 is n2.
  const name = (number: number): NodeId => `n${number}` as NodeId;
  const unavailable = (changed: Partial<UnavailableGroup> = {}): void => {
    unavailableGroups.onMap(MAP);
    unavailableGroups.onUnavailableGroups([
      { group: 1, epoch: 1, over: [], silent: [name(2)], isLost: false, ...changed },
    ]);
    router.onUnavailableGroups();
  };

  test('requests fail with the missing nodes if these may return, and other groups serve', async () => {
    unavailable();
    const request = execute(get(1, 0));
    execute(get(0, 0));
    await scheduler.settle();
    expect(request.outcome).toMatchObject({ code: 'NOT_ENOUGH_NODES', outcome: 'not-done' });
    expect([...served.keys()]).toEqual(['0.0']);
    expect(router.notServing).toContain('group 1 is waiting for n2');
    expect(router.notServing).not.toMatch(/start/i);
  });

  test('requests fail with DATA_LOSS and the remedy if the nodes cannot return', async () => {
    unavailable({ over: [name(2)], silent: [], isLost: true });
    const request = execute(set(1, 0));
    await scheduler.settle();
    expect(request.outcome).toMatchObject({ code: 'DATA_LOSS', outcome: 'not-done' });
    expect(request.outcome).toMatchObject({ message: expect.stringContaining('--accept-data-loss') as string });
  });

  test('a report about another epoch is ignored', () => {
    unavailable({ epoch: 2 });
    execute(get(1, 0));
    expect(forwarded).toHaveLength(1);
  });
});

test('a request that times out names the timings that the cluster needs', async () => {
  router.timingAdvice = 'use --tick-ms 100';
  const request = execute(get(0, 0), { timeoutMs: 100 });
  await scheduler.advance(1_000);
  expect(request.outcome).toMatchObject({ message: 'a read got no reply within 100 ms (use --tick-ms 100)' });
});
