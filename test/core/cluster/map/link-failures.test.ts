import { expect, test } from 'vitest';
import { linkVictim, unreachablePrimaries } from '../../../../src/core/cluster/map/link-failures.js';
import type { Observations } from '../../../../src/core/cluster/map/observations.js';
import { applyAll, groupOf, incarnationOf, newMap } from '../some-maps.js';
import { NOW, observe, TIMINGS, waitingFor } from '../some-observations.js';

/** RS(3, 2), five groups: every pair of nodes has a link in some group. */
const MAP = newMap(3, 2);

test('all groups that use a broken link remove the same end: the one that does not answer, if only one waits', () => {
  const [first, fourth] = [{ 1: { report: waitingFor(4) } }, { 4: { report: waitingFor(1) } }];
  for (const [changes, victim] of [
    [first, 4],
    [fourth, 1],
    [{ ...first, ...fourth }, 4],
  ] as const) {
    const observed = observe(MAP, 5, changes);
    const victims = MAP.groups.flatMap((group) => linkVictim(MAP, group, observed) ?? []);
    expect(victims).toEqual([0, 1, 2, 4].map(() => ({ type: 'member', member: incarnationOf(victim) })));
    // In group 3, n4, n5 and n1 hold data and n2 and n3 parity, so n1 and n4 exchange no messages.
    expect(linkVictim(MAP, groupOf(MAP, 3), observed)).toBeUndefined();
  }
});

test('the end with the larger share over all groups leaves, although it is the primary', () => {
  const observed = observe(MAP, 5, { 1: { report: waitingFor(3, 4, 5) } });
  expect(linkVictim(MAP, groupOf(MAP), observed)).toEqual({ type: 'member', member: incarnationOf(1) });
});

test('links to nodes that are not alive count as neither broken nor working', () => {
  const observed = observe(MAP, 5, { 1: { report: waitingFor(4, 5) }, 5: { heardMsAgo: 700 } });
  expect(linkVictim(MAP, groupOf(MAP), observed)).toEqual({ type: 'member', member: incarnationOf(4) });
});

test('between two primaries the one that does not answer leaves', () => {
  const twoOut = applyAll(MAP, [
    { type: 'remove', group: 0, epoch: 1, member: incarnationOf(1) },
    { type: 'remove', group: 0, epoch: 2, member: incarnationOf(5) },
  ]);
  // n4 leads position 0 in place of n1, n2 leads position 1.
  const observed = observe(twoOut, 5, { 1: { incarnation: 0 }, 2: { report: waitingFor(4) }, 5: { incarnation: 0 } });
  expect(linkVictim(twoOut, groupOf(twoOut), observed)).toEqual({ type: 'member', member: incarnationOf(4) });
});

test('a learner is removed before a member, wherever the other end is', () => {
  const joining = applyAll(MAP, [
    { type: 'remove', group: 0, epoch: 1, member: incarnationOf(5) },
    { type: 'join', group: 0, epoch: 2, member: incarnationOf(5, 2), replaces: 0 },
  ]);
  const observed = observe(joining, 5, { 1: { report: waitingFor(4, 5) }, 5: { incarnation: 2 } });
  const learner = { ...incarnationOf(5, 2), joinIndex: 11 };
  expect(linkVictim(joining, groupOf(joining), observed)).toEqual({ type: 'learner', learner });
});

test('an end that some group has removed stays the victim', () => {
  const map = applyAll(MAP, [{ type: 'remove', group: 1, epoch: 1, member: incarnationOf(1) }]);
  const observed = observe(map, 5, { 1: { report: waitingFor(4) } });
  expect(linkVictim(map, groupOf(map), observed)).toEqual({ type: 'member', member: incarnationOf(1) });
});

/** Observations in which n1 has had no connection to n4 for so many link timeouts. */
function disconnected(timeouts: number, incarnation = 1, observed = observe(MAP, 5)): Observations {
  const disconnections = [{ ...incarnationOf(4, incarnation), sinceMs: NOW - timeouts * TIMINGS.linkTimeoutMs }];
  const nodes = [...observed.nodes].map(
    ([id, each]) => [id, id === 'n1' ? { ...each, disconnections } : each] as const,
  );
  return { ...observed, nodes: new Map(nodes) };
}

test('an end without a connection leaves every group, and is notified', () => {
  const victims = MAP.groups.map((group) => linkVictim(MAP, group, disconnected(2)));
  expect(victims).toEqual(MAP.groups.map(() => ({ type: 'member', member: incarnationOf(4) })));
  expect([...unreachablePrimaries(MAP, disconnected(2))]).toEqual([['n4', ['n1']]]);
});

test('an isolated node stays the victim when the other end has a second late link', () => {
  const map = applyAll(
    MAP,
    MAP.groups.map(({ id }) => ({ type: 'remove', group: id, epoch: 1, member: incarnationOf(4) }) as const),
  );
  const report = { unacknowledged: [{ nodeId: incarnationOf(2).nodeId, ageMs: 1_000 }] };
  const observed = disconnected(9, 1, observe(map, 5, { 1: { report } }));
  expect(map.groups.flatMap((group) => linkVictim(map, group, observed) ?? [])).toEqual([]);
});

test('a briefly missing connection, or one to an earlier process, is not a broken link', () => {
  for (const observed of [disconnected(1.9), disconnected(9, 2)])
    expect(MAP.groups.flatMap((group) => linkVictim(MAP, group, observed) ?? [])).toEqual([]);
});

test('a recent unacknowledged append is not a broken link', () => {
  const report = { unacknowledged: [{ nodeId: incarnationOf(4).nodeId, ageMs: 1_500 }] };
  expect(linkVictim(MAP, groupOf(MAP), observe(MAP, 5, { 1: { report } }))).toBeUndefined();
});

test('a node that acknowledges nothing leaves every group, although only one of its links has timed out yet', () => {
  const map = newMap(2, 1);
  const almost = { unacknowledged: [{ nodeId: incarnationOf(3).nodeId, ageMs: 1_450 }] };
  const observed = observe(map, 3, { 1: { report: almost }, 2: { report: waitingFor(3) } });
  const victims = map.groups.flatMap((group) => linkVictim(map, group, observed) ?? []);
  expect(victims).toEqual([0, 1].map(() => ({ type: 'member', member: incarnationOf(3) })));
});

test('an end that has asked to leave goes first, although it is the primary', () => {
  const observed = observe(MAP, 5, { 1: { report: { leaving: true } }, 4: { report: waitingFor(1) } });
  expect(linkVictim(MAP, groupOf(MAP), observed)).toEqual({ type: 'member', member: incarnationOf(1) });
});

test('the link of a node with the longest heartbeat timeout breaks after twice the link timeout', () => {
  const victimAfter = (ageMs: number): unknown => {
    const observed = observe(MAP, 5, { 1: { report: { unacknowledged: [{ ...incarnationOf(4), ageMs }] } } });
    const silenceLimitMs = 4 * TIMINGS.heartbeatTimeoutMs;
    const nodes = new Map([...observed.nodes].map(([nodeId, node]) => [nodeId, { ...node, silenceLimitMs }]));
    return linkVictim(MAP, groupOf(MAP), { ...observed, nodes })?.type;
  };
  expect([0, 1].map((ms) => victimAfter(2 * TIMINGS.linkTimeoutMs + ms))).toEqual([undefined, 'member']);
});

test('an excluded node that waits for a healthy one is the end that leaves', () => {
  const member = incarnationOf(1);
  const excluded = new Map([[member.nodeId, { ...member, cause: 'network', sinceMs: NOW } as const]]);
  const observed = observe(MAP, 5, { 1: { report: waitingFor(4) } }, { excluded });
  expect(linkVictim(MAP, groupOf(MAP), observed)).toEqual({ type: 'member', member });
});
