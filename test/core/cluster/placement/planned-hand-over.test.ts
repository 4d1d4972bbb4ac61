import { describe, expect, test } from 'vitest';
import type { ClusterMap } from '../../../../src/core/cluster/map/cluster-map.js';
import {
  STABLE_MS,
  isLeaveRefused,
  isStoppedWithOthers,
  planHandOver,
} from '../../../../src/core/cluster/placement/planned-hand-over.js';
import {
  applyAll,
  declared,
  firstNodeIsComplete,
  groupOf,
  incarnationOf,
  newMap,
  withFirstNodeRejoining,
} from '../some-maps.js';
import { NOW, observe, TIMINGS, planMapChange } from '../some-observations.js';

/** RS(3, 2): in group 0, n1, n2, n3 are at data positions, n4, n5 at parity positions. */
const MAP = newMap(3, 2);
const ONE: ClusterMap = { ...MAP, groups: [groupOf(MAP)] };
const WITHOUT_1 = applyAll(ONE, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(1) }]);
const JOINING_1 = applyAll(WITHOUT_1, [{ type: 'join', group: 0, epoch: 2, member: incarnationOf(1, 2), replaces: 0 }]);
const WITHOUT_1_2 = applyAll(WITHOUT_1, [{ type: 'remove', group: 0, epoch: 2, member: incarnationOf(2) }]);

const LEAVING = { report: { leaving: true } };
const DEAD = { heardMsAgo: TIMINGS.heartbeatTimeoutMs, leased: false };
const letGo = (epoch: number) => ({ letGo: [{ group: 0, epoch }] });

describe('a node that is leaving', () => {
  test('leaves immediately the groups in which it is not a primary', () => {
    const command = planMapChange(ONE, observe(ONE, 5, { 5: LEAVING }));
    expect(command).toEqual({ type: 'remove', group: 0, epoch: 1, member: incarnationOf(5) });
    expect(planHandOver(ONE, observe(ONE, 5, { 5: LEAVING }), incarnationOf(5))).toEqual([]);
  });

  test('then releases its partitions one group at a time, and leaves those groups', () => {
    const asReplica = [1, 2].map((group) => ({ type: 'remove', group, epoch: 1, member: incarnationOf(1) }) as const);
    expect(planMapChange(MAP, observe(MAP, 5, { 1: LEAVING }))).toEqual(asReplica[0]);
    expect(planHandOver(MAP, observe(MAP, 5, { 1: LEAVING }), incarnationOf(1))).toEqual([]);
    const map = applyAll(MAP, asReplica);
    expect(planMapChange(map, observe(map, 5, { 1: LEAVING }))).toBeUndefined();
    expect(planHandOver(map, observe(map, 5, { 1: LEAVING }), incarnationOf(1))).toEqual([{ group: 0, epoch: 1 }]);

    const done = observe(ONE, 5, { 1: { report: { leaving: true, ...letGo(1) } } });
    expect(planMapChange(ONE, done)).toEqual({ type: 'remove', group: 0, epoch: 1, member: incarnationOf(1) });
  });

  test('releases nothing while the leader is new, and resumes serving released partitions', () => {
    const isNew = { leaderSinceMs: NOW - 879 };
    expect(planHandOver(ONE, observe(ONE, 5, { 1: LEAVING }, isNew), incarnationOf(1))).toEqual([]);
    const done = observe(ONE, 5, { 1: { report: { leaving: true, ...letGo(1) } } }, isNew);
    expect(planMapChange(ONE, done)).toEqual({ type: 'renew', group: 0, epoch: 1 });
  });

  test.each([
    ['one more is away, and another one leaves as well', WITHOUT_1, { 2: LEAVING, 3: LEAVING }, incarnationOf(2)],
    ['two more are away', WITHOUT_1_2, { 3: LEAVING, 1: DEAD, 2: DEAD }, incarnationOf(3)],
    ['two more have fallen silent', ONE, { 3: LEAVING, 4: DEAD, 5: DEAD }, incarnationOf(3)],
  ])('stays when fewer than k would remain: %s', (_, map, changes, member) => {
    const observed = observe(map, 5, { 1: DEAD, ...changes });
    expect(planHandOver(map, observed, member)).toEqual([]);
    expect(isLeaveRefused(map, observed, member)).toBe(true);
    const command = planMapChange(map, observed);
    expect(command?.type === 'remove' && command.member.nodeId === member.nodeId).toBe(false);
  });

  test.each([
    ['it can leave', ONE, { 1: LEAVING }],
    ['a learner is about to come in sync', WITHOUT_1_2, { 3: LEAVING, 1: { incarnation: 2 }, 2: { incarnation: 2 } }],
    ['it is not leaving', WITHOUT_1_2, {}],
  ])('is not refused when %s', (_, map, changes) => {
    expect(isLeaveRefused(map, observe(map, 5, changes), incarnationOf(3))).toBe(false);
  });

  test.each([
    ['another one leaves as well', WITHOUT_1, { 2: LEAVING, 3: LEAVING }, incarnationOf(2), true],
    [
      'the others are only away, and may be on their way back',
      WITHOUT_1_2,
      { 3: LEAVING, 2: DEAD },
      incarnationOf(3),
      false,
    ],
    ['it can leave', ONE, { 1: LEAVING, 2: LEAVING }, incarnationOf(1), false],
  ])('waits for no other node if all stop together: %s', (_, map, changes, member, expected) => {
    expect(isStoppedWithOthers(map, observe(map, 5, { 1: DEAD, ...changes }), member)).toBe(expected);
  });

  test('as an earlier incarnation does not affect the one that is in sync', () => {
    expect(planMapChange(ONE, observe(ONE, 5, { 5: { incarnation: 2, ...LEAVING } }))).toMatchObject({
      type: 'remove',
      member: incarnationOf(5),
    });
    expect(planHandOver(ONE, observe(ONE, 5, { 1: { incarnation: 2, ...LEAVING } }), incarnationOf(1))).toEqual([]);
  });

  test('does not join, and aborts its resync', () => {
    const returning = { incarnation: 2, ...LEAVING };
    expect(planMapChange(WITHOUT_1, observe(WITHOUT_1, 5, { 1: returning }))).toBeUndefined();
    const command = planMapChange(JOINING_1, observe(JOINING_1, 5, { 1: returning }));
    expect(command).toMatchObject({ type: 'stop-joining', member: incarnationOf(1, 2) });
  });
});

describe('a returning holder', () => {
  const declarations = [declared(JOINING_1, 0, 0, incarnationOf(1, 2), 10)];
  const reports = (report: object) =>
    observe(JOINING_1, 5, { 1: { incarnation: 2 }, 4: { report: { declarations, ...report } } });

  test('gets in sync when its acting primary has released the partition, which is requested with the declaration', () => {
    expect(planHandOver(JOINING_1, observe(JOINING_1, 5, { 1: { incarnation: 2 } }), incarnationOf(4))).toEqual([]);
    expect(planHandOver(JOINING_1, reports({}), incarnationOf(4))).toEqual([{ group: 0, epoch: 2 }]);
    expect(planHandOver(JOINING_1, reports({}), incarnationOf(5))).toEqual([]);
    expect(planMapChange(JOINING_1, reports({}))).toBeUndefined();
    expect(planMapChange(JOINING_1, reports(letGo(2)))).toMatchObject({ type: 'promote', member: incarnationOf(1, 2) });
  });

  test('whose stream has broken meanwhile stays out, and the release is still answered', () => {
    const broken = { ...letGo(2), brokenJoins: [{ group: 0, joinIndex: 10 }] };
    expect(planMapChange(JOINING_1, reports(broken))).toEqual({ type: 'renew', group: 0, epoch: 2 });
  });

  test('also returns under a new leader, because no member leaves', () => {
    const observed = { ...reports({}), leaderSinceMs: NOW - 10 };
    expect(planHandOver(JOINING_1, observed, incarnationOf(4))).toEqual([{ group: 0, epoch: 2 }]);
  });

  test('takes over its partitions one at a time, and gets in sync elsewhere while no other change is in flight', () => {
    // n1 is complete at data positions of groups 0 and 3, where n4 and n2 act for it, and at a parity position of group 1.
    const map = withFirstNodeRejoining(MAP);
    const reports = (...positions: readonly (readonly [group: number, position: number])[]) => {
      return { report: firstNodeIsComplete(map, ...positions) };
    };
    const observed = observe(map, 5, {
      1: { incarnation: 2 },
      2: reports([1, 0], [3, 2]),
      3: reports([1, 1]),
      4: reports([1, 2], [0, 0]),
    });
    expect(planHandOver(map, observed, incarnationOf(4))).toEqual([{ group: 0, epoch: 2 }]);
    expect(planHandOver(map, observed, incarnationOf(2))).toEqual([]);
    expect(planMapChange(map, observed)).toMatchObject({ type: 'promote', group: 1 });
    expect(planMapChange(map, observed, new Set([4]))).toBeUndefined();
    // Another group has just changed.
    const changed = (msAgo: number) => ({ ...observed, epochsSinceMs: observed.epochsSinceMs.with(2, NOW - msAgo) });
    expect(planHandOver(map, changed(STABLE_MS - 1), incarnationOf(4))).toEqual([]);
    expect(planMapChange(map, changed(STABLE_MS - 1))).toBeUndefined();
    expect(planHandOver(map, changed(STABLE_MS), incarnationOf(4))).toEqual([{ group: 0, epoch: 2 }]);
    // A handover has just been requested for a group other than the first.
    const requested = (msAgo: number, epoch = 2) => ({
      ...observed,
      handOverRequest: { groups: [{ group: 3, epoch }], sinceMs: NOW - msAgo },
    });
    expect(planHandOver(map, requested(STABLE_MS - 1), incarnationOf(4))).toEqual([]);
    expect(planHandOver(map, requested(STABLE_MS - 1), incarnationOf(2))).toEqual([{ group: 3, epoch: 2 }]);
    expect(planMapChange(map, requested(STABLE_MS - 1))).toBeUndefined();
    // The node has not complied, or the group has changed since.
    for (const past of [requested(STABLE_MS), requested(0, 1)]) {
      expect(planHandOver(map, past, incarnationOf(4))).toEqual([{ group: 0, epoch: 2 }]);
      expect(planMapChange(map, past)).toMatchObject({ type: 'promote', group: 1 });
    }
  });
});
