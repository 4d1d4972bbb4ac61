import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { NodeId } from '../../../../src/base/ids.js';
import type { DataReport } from '../../../../src/core/cluster/leases/heartbeat.js';
import { unavailableGroupsOf } from '../../../../src/core/cluster/loss/loss-plan.js';
import { EMPTY_MAP, sameMember, type GroupMember } from '../../../../src/core/cluster/map/cluster-map.js';
import { planReleases } from '../../../../src/core/cluster/map/map-planner.js';
import { NodeObserver } from '../../../../src/core/cluster/map/node-observer.js';
import { STABLE_MS, planHandOver } from '../../../../src/core/cluster/placement/planned-hand-over.js';
import { usableBytesWith } from '../../../../src/core/replication/memory/memory-reserve.js';
import {
  applyAll,
  firstNodeIsComplete,
  incarnationOf,
  incarnations,
  newMap,
  withFirstNodeRejoining,
} from '../some-maps.js';
import { heartbeatOf, NOW, TIMINGS, waitingFor } from '../some-observations.js';

const MAP = newMap(3, 2);
const TERM = 4;

function monitor(map = MAP, members: readonly NodeId[] = []): NodeObserver {
  const created = new NodeObserver({
    timings: TIMINGS,
    code: { k: 3, m: 2 },
    lossPolicy: 'wait',
    groupsPerNode: 1,
    usableBytes: usableBytesWith(),
    replaceAfterMs: 0,
    leaderSinceMs: NOW,
    timeoutFactor: 1,
    term: TERM,
    members: () => members,
  });
  created.onMap(map, NOW, 0);
  return created;
}

const NONE: ReadonlySet<number> = new Set();

const receive = (
  to: NodeObserver,
  member = incarnationOf(1),
  nowMs = NOW,
  sequence = 1,
  report: Partial<DataReport> = {},
) =>
  to.onHeartbeat(heartbeatOf(member, report, sequence), {
    nowMs,
    quorumContactMs: nowMs,
    lastLogIndex: 7,
    inProgress: NONE,
  });

/** Delivers the first heartbeat that an incarnation sends after a reply. */
const receiveAnswered = (to: NodeObserver, member: GroupMember, nowMs = NOW, term = TERM) =>
  to.onHeartbeat(heartbeatOf(member, {}, 2, term), {
    nowMs,
    quorumContactMs: nowMs,
    lastLogIndex: 7,
    inProgress: new Set(),
  });

const receiveAll = (to: NodeObserver, nowMs: number, reports: Readonly<Record<number, Partial<DataReport>>> = {}) =>
  incarnations(5).map((member, i) => receive(to, member, nowMs, nowMs, reports[i + 1]));

test('the groups are created once n nodes have sent heartbeats', () => {
  const empty = monitor(EMPTY_MAP);
  for (const member of incarnations(4)) receive(empty, member);
  expect(empty.plan(NOW)[0]).toBeUndefined();
  receive(empty, incarnationOf(5));
  expect(empty.plan(NOW)[0]).toMatchObject({ type: 'create-groups', members: incarnations(5) });
});

test("a leader that was stalled restarts its count of the others' downtime", () => {
  const leading = monitor();
  leading.plan(NOW + 100);
  expect(leading.observations(NOW + 100).awakeSinceMs).toBe(NOW);
  leading.plan(NOW + 100 + TIMINGS.heartbeatTimeoutMs);
  expect(leading.observations(NOW + 5_000).awakeSinceMs).toBe(NOW + 100 + TIMINGS.heartbeatTimeoutMs);
});

test('a node that rejoins without its disk is one member, so that no plan gives it two positions', () => {
  const nodeIds = incarnations(5).map(({ nodeId }) => nodeId);
  expect(monitor(MAP, [...nodeIds, incarnationOf(3).nodeId]).observations(NOW).members).toEqual(nodeIds);
});

test('leases are granted from the k-th node on', () => {
  const listening = monitor();
  const leases = incarnations(5).map((member) => receive(listening, member)?.leaseMs);
  expect(leases).toEqual([0, 0, 500, 500, 500]);
});

test('replies to routine heartbeats share one examination of the groups', () => {
  let checks = 0;
  const groups = MAP.groups.map((group) => ({
    ...group,
    get inSync() {
      checks++;
      return group.inSync;
    },
  }));
  const listening = monitor({ ...MAP, groups });
  const checksOf = (receive: () => unknown): number => {
    checks = 0;
    receive();
    return checks;
  };
  receiveAll(listening, NOW);
  const next = NOW + TIMINGS.heartbeatMs;
  expect(checksOf(() => receive(listening, incarnationOf(1), next, next))).toBeGreaterThan(0);
  const others = (): unknown => incarnations(5).map((member) => receive(listening, member, next + 1, next + 1));
  expect(checksOf(others)).toBe(0);
  expect(checksOf(() => receive(listening, incarnationOf(2), next + 2, next + 2, { leaving: true }))).toBeGreaterThan(
    0,
  );
});

test('a reply to a significant heartbeat reflects the current plan', () => {
  const map = withFirstNodeRejoining(MAP);
  const complete = firstNodeIsComplete(map, [0, 1], [1, 0], [1, 1], [1, 2]);
  const someReport: fc.Arbitrary<Partial<DataReport>> = fc.oneof(
    fc.constant({}),
    fc.constant({ leaving: true }),
    fc.constant(complete),
    fc.integer({ min: 1, max: 5 }).map((number) => waitingFor(number)),
    fc.integer({ min: 0, max: 4 }).map((group) => ({ letGo: [{ group, epoch: map.groups[group]?.epoch ?? 0 }] })),
  );
  const someHeartbeat = fc.record({
    number: fc.integer({ min: 1, max: 5 }),
    afterMs: fc.integer({ min: 0, max: 400 }),
    report: someReport,
  });
  fc.assert(
    fc.property(fc.array(someHeartbeat, { minLength: 10, maxLength: 40 }), (heartbeats) => {
      const listening = monitor(map);
      receiveAnswered(listening, incarnationOf(1, 2));
      let nowMs = NOW;
      for (const { number, afterMs, report } of heartbeats) {
        nowMs += afterMs;
        const member = number === 1 ? incarnationOf(1, 2) : incarnationOf(number);
        const isSignificant = listening.isSignificant(heartbeatOf(member, report, nowMs), nowMs);
        const { handOverRequest } = listening.observations(nowMs);
        const reply = receive(listening, member, nowMs, nowMs, report);
        if (!isSignificant) continue;
        const observed = { ...listening.observations(nowMs), handOverRequest };
        expect(reply?.troubles).toEqual(unavailableGroupsOf(map, observed));
        expect(reply?.handOver).toEqual(planHandOver(map, observed, member));
        const letGo = planReleases(map, observed).filter((request) => sameMember(request.member, member));
        expect(reply?.letGo).toEqual(expect.arrayContaining(letGo.map(({ group, epoch }) => ({ group, epoch }))));
      }
    }),
  );
});

test("a silent replica leaves after the timeout, and a silent primary after the previous leader's leases", () => {
  const listening = monitor();
  receiveAll(listening, NOW);
  for (let ms = 100; ms <= 800; ms += 100) {
    for (const member of incarnations(5).slice(1)) receive(listening, member, NOW + ms, NOW + ms);
  }
  expect(listening.plan(NOW + 699)[0]).toBeUndefined();
  expect(listening.plan(NOW + 700)[0]).toEqual({ type: 'remove', group: 1, epoch: 1, member: incarnationOf(1) });
  expect(listening.plan(NOW + 879)[0]).toMatchObject({ group: 1 });
  expect(listening.plan(NOW + 880)[0]).toEqual({ type: 'remove', group: 0, epoch: 1, member: incarnationOf(1) });
});

test('a node that was late before is waited for longer, and other nodes are not', () => {
  const listening = monitor();
  receiveAll(listening, NOW + 2_000);
  receive(listening, incarnationOf(2), NOW + 2_300, NOW + 2_300);
  receiveAll(listening, NOW + 2_600);
  const receivedAgo = (ms: number): boolean[] =>
    [1, 2].map((n) => listening.mayBeUp(incarnationOf(n).nodeId, NOW + 2_600 + ms));
  expect(receivedAgo(699)).toEqual([true, true]);
  expect(receivedAgo(700)).toEqual([true, false]);
  expect(receivedAgo(1_199)).toEqual([true, false]);
  expect(receivedAgo(1_200)).toEqual([false, false]);
});

test('a heartbeat of an earlier incarnation is not answered and changes nothing', () => {
  const listening = monitor();
  receive(listening, incarnationOf(1));
  receiveAnswered(listening, incarnationOf(1, 2));
  expect(receive(listening, incarnationOf(1), NOW, 2)).toBeUndefined();
  expect(listening.observations(NOW).nodes.get(incarnationOf(1).nodeId)?.incarnation).toBe(
    incarnationOf(1, 2).incarnation,
  );
});

test('an incarnation that is unconfirmed in this term replaces no other, because its heartbeat may be old', () => {
  const listening = monitor();
  const incarnationOf1 = () => listening.observations(NOW).nodes.get(incarnationOf(1).nodeId)?.incarnation;
  receive(listening, incarnationOf(1, 2), NOW, 1);
  expect(incarnationOf1()).toBeUndefined(); // the map has incarnation 1
  receiveAnswered(listening, incarnationOf(1, 2));
  expect(receive(listening, incarnationOf(1))).toMatchObject({ leaseMs: 0, term: TERM });
  expect(receiveAnswered(listening, incarnationOf(1), NOW, TERM - 1)).toMatchObject({ leaseMs: 0 });
  expect(incarnationOf1()).toBe(incarnationOf(1, 2).incarnation);
  for (const number of [2, 3, 4, 5]) receive(listening, incarnationOf(number));
  expect(listening.plan(NOW)[0]).toMatchObject({ type: 'remove', member: incarnationOf(1) });
});

test('a reordered heartbeat is answered, but its report is stale', () => {
  const listening = monitor();
  receive(listening, incarnationOf(1), NOW, 5, { freeBytes: 5 });
  expect(receive(listening, incarnationOf(1), NOW + 50, 4, { freeBytes: 4 })?.sequence).toBe(4);
  expect(listening.observations(NOW).nodes.get(incarnationOf(1).nodeId)?.heartbeat.freeBytes).toBe(5);
});

test('a primary with broken links is asked to release, then loses its leases for these groups, then leaves', () => {
  const listening = monitor();
  const reports = { 1: waitingFor(2, 3, 4, 5) };
  const first = TIMINGS.linkTimeoutMs;
  for (let ms = 0; ms <= first - 100; ms += 100) expect(receiveAll(listening, NOW + ms, reports)[0]?.letGo).toEqual([]);
  const reply = receiveAll(listening, NOW + first, reports)[0];
  // It holds data in groups 0, 4 and 3. Parity positions need no request.
  expect(reply).toMatchObject({ leaseMs: 500, letGo: [{ group: 0 }, { group: 3 }, { group: 4 }] });
  expect(receiveAll(listening, NOW + first + 250, reports)[0]?.exceptGroups).toEqual([]);
  expect(receiveAll(listening, NOW + first + 500, reports)[0]?.exceptGroups).toEqual([0, 3, 4]);
  expect(listening.observations(NOW + first + 500).overdue).toHaveLength(3);

  const removed = applyAll(MAP, [
    { type: 'remove', group: 1, epoch: 1, member: incarnationOf(1) },
    { type: 'remove', group: 2, epoch: 1, member: incarnationOf(1) },
  ]);
  listening.onMap(removed, NOW + first + 510, 0);
  receiveAll(listening, NOW + first + 520, reports);
  const last = NOW + first + 250;
  expect(listening.plan(last + 549)[0]).toBeUndefined();
  expect(listening.plan(last + 550)[0]).toEqual({ type: 'remove', group: 0, epoch: 1, member: incarnationOf(1) });
});

test('a new epoch resets the observations', () => {
  const listening = monitor();
  listening.onMap(applyAll(MAP, [{ type: 'renew', group: 2, epoch: 1 }]), NOW + 400, 12);
  expect(listening.observations(NOW + 500).epochsSinceMs).toEqual([NOW, NOW, NOW + 400, NOW, NOW]);
  expect(listening.observations(NOW + 500).mapIndex).toBe(12);
});

test('a primary that never releases its group does not keep the learners of other groups from getting in sync', () => {
  const map = withFirstNodeRejoining(MAP);
  // Complete at a data position of group 0, where n4 acts for it, and at a parity position of group 1.
  const reports: Readonly<Record<number, Partial<DataReport>>> = {
    2: firstNodeIsComplete(map, [1, 0]),
    3: firstNodeIsComplete(map, [1, 1]),
    4: firstNodeIsComplete(map, [1, 2], [0, 0]),
  };
  const listening = monitor(map);
  receiveAnswered(listening, incarnationOf(1, 2));
  const promotedAfterMs: number[] = [];
  const askedAtMs: number[] = [];
  for (let ms = 0; ms <= 3_000; ms++) {
    // Heartbeats come a little more than 100 ms apart, as with real timers. The leader plans after each heartbeat and
    // at other times.
    for (let number = 1; number <= 5; number++) {
      if (ms % 101 !== number * 3) continue;
      const member = number === 1 ? incarnationOf(1, 2) : incarnationOf(number);
      const reply = receive(listening, member, NOW + ms, 10 + ms, reports[number] ?? {});
      if (number === 4 && (reply?.handOver.length ?? 0) > 0) askedAtMs.push(ms);
    }
    const checks = ms % 100 === 50 || ms % 101 === 12;
    if (checks && listening.plan(NOW + ms)[0]?.type === 'promote') promotedAfterMs.push(ms);
  }
  expect(askedAtMs.length).toBeGreaterThan(20);
  expect(promotedAfterMs).not.toEqual([]);
  expect(promotedAfterMs[0]).toBeLessThan((askedAtMs[0] ?? 0) + 3 * STABLE_MS);
});

test('a leader that is late takes no node for silent before it has read its input (I169)', () => {
  const observer = monitor();
  receiveAll(observer, NOW);
  observer.onInputRead(NOW);
  const lateMs = NOW + 2 * TIMINGS.heartbeatTimeoutMs;
  for (const member of incarnations(4)) receive(observer, member, lateMs, lateMs);
  expect(observer.plan(lateMs)).toEqual([]);
  observer.onInputRead(lateMs);
  expect(observer.plan(lateMs)[0]).toMatchObject({ type: 'remove', member: incarnationOf(5) });
});

test('a leader that is on time finds a silent node at the heartbeat timeout', () => {
  const observer = monitor();
  receiveAll(observer, NOW);
  const dueMs = NOW + TIMINGS.heartbeatTimeoutMs;
  observer.onInputRead(dueMs - TIMINGS.heartbeatMs);
  expect([dueMs - 1, dueMs].map((nowMs) => observer.mayBeUp(incarnationOf(5).nodeId, nowMs))).toEqual([true, false]);
});

test.each([
  [0, 0],
  [10, 30],
  [500, TIMINGS.heartbeatMs],
])('a plan that took %i ms is followed by a pause of %i ms', (tookMs, pauseMs) => {
  const observer = monitor();
  observer.plan(NOW);
  observer.onStepEnded(NOW + tookMs);
  expect(observer.planPauseMs(NOW + tookMs)).toBe(pauseMs);
});

test('replies reuse the outlook during the pause after a slow scan', () => {
  const observer = monitor();
  receiveAll(observer, NOW);
  const startMs = NOW + 10 * TIMINGS.heartbeatTimeoutMs;
  const troublesAt = (nowMs: number): number | undefined => receiveAll(observer, nowMs).at(-1)?.troubles.length;
  expect(receive(observer, incarnationOf(1), startMs, startMs)?.troubles).not.toEqual([]);
  observer.onStepEnded(startMs + 30);
  expect(troublesAt(startMs + 119)).toBeGreaterThan(0);
  expect(troublesAt(startMs + 120)).toBe(0);
});
