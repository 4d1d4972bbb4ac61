import { describe, expect, test } from 'vitest';
import { defaultGroups } from '../../../../src/core/cluster/default-layout.js';
import { type ClusterMap, EMPTY_MAP, FLOOR_STEP, type Group } from '../../../../src/core/cluster/map/cluster-map.js';
import { planReleases } from '../../../../src/core/cluster/map/map-planner.js';
import type { Observations } from '../../../../src/core/cluster/map/observations.js';
import { applyAll, declared, groupOf, incarnationOf, incarnations, newMap, node, nodes } from '../some-maps.js';
import { NOW, observe, TIMINGS, waitingFor, planMapChange } from '../some-observations.js';

/** RS(3, 2) with one group: n1, n2, n3 at data positions, n4, n5 at parity positions. */
const MAP: ClusterMap = { ...newMap(3, 2), groups: [groupOf(newMap(3, 2))] };
const WITHOUT_1 = applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(1) }]);
const WITHOUT_5 = applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(5) }]);
const JOINING_1 = applyAll(WITHOUT_1, [{ type: 'join', group: 0, epoch: 2, member: incarnationOf(1, 2), replaces: 0 }]);
const JOINING_5 = applyAll(WITHOUT_5, [{ type: 'join', group: 0, epoch: 2, member: incarnationOf(5, 2), replaces: 0 }]);
const DEAD = { heardMsAgo: TIMINGS.heartbeatTimeoutMs, leased: false };

const remove = (number: number, epoch = 1) => ({ type: 'remove', group: 0, epoch, member: incarnationOf(number) });

test('nothing is planned for a healthy cluster', () => {
  expect(planMapChange(MAP, observe(MAP, 5))).toBeUndefined();
  expect(planReleases(MAP, observe(MAP, 5))).toEqual([]);
});

test('a group with a pending change is skipped', () => {
  const map = newMap(3, 2);
  const observed = observe(map, 5, { 1: DEAD });
  const planned = (...inProgress: number[]): unknown => planMapChange(map, observed, new Set(inProgress));
  expect(planned()).toEqual(remove(1));
  expect(planned(0)).toMatchObject({ type: 'remove', group: 1 });
  expect(planned(0, 1, 2, 3, 4)).toBeUndefined();
});

test('a move to a node that is being removed is aborted', () => {
  const moving = applyAll(MAP, [{ type: 'begin-move', group: 0, epoch: 1, position: 1, member: incarnationOf(6) }]);
  expect(planMapChange(moving, observe(moving, 6))).toBeUndefined();
  const observed = observe(moving, 6, {}, { draining: new Set([node(6)]) });
  expect(planMapChange(moving, observed)).toEqual({
    type: 'stop-joining',
    group: 0,
    member: incarnationOf(6),
    joinIndex: 10,
  });
});

describe('creation of the groups', () => {
  test('waits for n nodes', () => {
    expect(planMapChange(EMPTY_MAP, observe(EMPTY_MAP, 4))).toBeUndefined();
    expect(planMapChange(EMPTY_MAP, observe(EMPTY_MAP, 5, { 3: DEAD }))).toBeUndefined();
  });

  test('matches the result of applying the default layout', () => {
    const command = planMapChange(EMPTY_MAP, observe(EMPTY_MAP, 5));
    expect(command).toBeDefined();
    expect(command && applyAll(EMPTY_MAP, [command])).toEqual(newMap(3, 2));
  });

  test('gives every node a position in equally many groups', () => {
    const command = planMapChange(EMPTY_MAP, observe(EMPTY_MAP, 7));
    expect(command).toMatchObject({ members: incarnations(7), groups: defaultGroups(nodes(7), 3, 2) });
    const map = command && applyAll(EMPTY_MAP, [command]);
    expect(map?.groups.map(({ inSync }) => inSync.length)).toEqual([5, 5, 5, 5, 5, 5, 5]);
  });

  test('spreads the holders of each group over the zones, and nothing moves after that', () => {
    const zones = [1, 1, 1, 2, 2, 2, 3, 3].map(String);
    const reports = Object.fromEntries(zones.map((zone, i) => [i + 1, { report: { zone } }]));
    const observed = observe(EMPTY_MAP, 8, reports, { members: nodes(8) });
    const command = planMapChange(EMPTY_MAP, observed);
    const map = applyAll(EMPTY_MAP, command === undefined ? [] : [command]);
    const inZone = ({ holders }: Group, zone: string): number =>
      holders.filter((holder) => zones[Number(holder.slice(1)) - 1] === zone).length;
    const counts = map.groups.map((group) => ['1', '2', '3'].map((zone) => inZone(group, zone)).toSorted());
    expect(counts).toEqual(nodes(8).map(() => [1, 2, 2]));
    expect(planMapChange(map, observe(map, 8, reports, { members: nodes(8) }))).toBeUndefined();
  });

  test('chooses a code that survives a zone, unless the operator has named one', () => {
    const reports = Object.fromEntries(nodes(9).map((_, i) => [i + 1, { report: { zone: String(i % 3) } }]));
    const planned = (count: number, isCodeDefault: boolean) =>
      planMapChange(
        EMPTY_MAP,
        observe(EMPTY_MAP, count, reports, { members: nodes(9), code: { k: 7, m: 2 }, isCodeDefault }),
      );
    expect([planned(9, true), planned(9, false), planned(8, true)]).toMatchObject([
      { k: 4, m: 2 },
      { k: 7, m: 2 },
      undefined,
    ]);
  });

  test('waits for the zones of all founders, although the default code is narrower', () => {
    const changed = { members: nodes(9), code: { k: 4, m: 2 } };
    const planned = (count: number, isCodeDefault: boolean) =>
      planMapChange(EMPTY_MAP, observe(EMPTY_MAP, count, {}, { ...changed, isCodeDefault }));
    expect([planned(8, true), planned(9, true), planned(8, false)]).toMatchObject([undefined, { k: 4 }, { k: 4 }]);
  });

  test('waits for absent founders while others keep arriving, plus a grace period', () => {
    const maxWaitMs = 10 * TIMINGS.heartbeatTimeoutMs;
    const planned = (joinedMsAgo: number, changed: Partial<Observations> = {}) =>
      planMapChange(EMPTY_MAP, observe(EMPTY_MAP, 6, { 6: { joinedMsAgo } }, { members: nodes(7), ...changed }));
    expect(planned(maxWaitMs - 1)).toBeUndefined();
    expect(planned(maxWaitMs)).toMatchObject({ members: incarnations(6) });
    expect(planned(maxWaitMs, { leaderSinceMs: NOW - maxWaitMs + 1 })).toBeUndefined();
    expect(planned(0, { members: nodes(6) })).toMatchObject({ members: incarnations(6) });
  });

  test("waits indefinitely for a running node's capacity, because the number of groups is permanent", () => {
    const planned = (report: object) =>
      planMapChange(EMPTY_MAP, observe(EMPTY_MAP, 5, { 2: { report } }, { members: nodes(5), groupsPerNode: 2 }));
    expect(planned({ mostPlaces: 0, freeBytes: 0 })).toBeUndefined();
    expect(planned({ mostPlaces: 1_000, freeBytes: 1 })).toMatchObject({ groups: { length: 5 } });
  });
});

describe('removal', () => {
  test('of a replica that sends no heartbeats is immediate', () => {
    expect(planMapChange(MAP, observe(MAP, 5, { 4: { ...DEAD, leased: true } }))).toEqual(remove(4));
  });

  test('does not happen before the heartbeat timeout', () => {
    const late = { heardMsAgo: TIMINGS.heartbeatTimeoutMs - 1, leased: false };
    expect(planMapChange(MAP, observe(MAP, 5, { 1: late, 4: late }))).toBeUndefined();
  });

  test("of a primary waits until its lease has expired on the leader's clock", () => {
    expect(planMapChange(MAP, observe(MAP, 5, { 1: { ...DEAD, leased: true } }))).toBeUndefined();
    expect(planMapChange(MAP, observe(MAP, 5, { 1: DEAD }))).toEqual(remove(1));
  });

  test("of a primary waits until the previous leader's leases have expired (I4 d)", () => {
    const leading = (forMs: number) => observe(MAP, 5, { 1: DEAD }, { leaderSinceMs: NOW - forMs });
    expect(planMapChange(MAP, leading(879))).toBeUndefined();
    expect(planMapChange(MAP, leading(880))).toEqual(remove(1));
  });

  test('of a node that this leader has never heard from counts from its election', () => {
    const silent = { incarnation: 0, leased: false };
    const leading = (forMs: number) => observe(MAP, 5, { 4: silent }, { leaderSinceMs: NOW - forMs });
    expect(planMapChange(MAP, leading(699))).toBeUndefined();
    expect(planMapChange(MAP, leading(700))).toEqual(remove(4));
  });

  test('of a superseded incarnation needs no timeout, only the end of its lease', () => {
    expect(planMapChange(MAP, observe(MAP, 5, { 4: { incarnation: 2 } }))).toEqual(remove(4));
    expect(planMapChange(MAP, observe(MAP, 5, { 1: { incarnation: 2 } }))).toBeUndefined();
    expect(planMapChange(MAP, observe(MAP, 5, { 1: { incarnation: 2, leased: false } }))).toEqual(remove(1));
  });

  test('is not delayed by the lease of the newer incarnation', () => {
    const leases = [{ member: incarnationOf(1, 2), endMs: NOW + 500, earlierExpiriesMs: new Map<number, number>() }];
    expect(planMapChange(MAP, observe(MAP, 5, { 1: { incarnation: 2 } }, { leases }))).toEqual(remove(1));
  });

  test('of an acting primary waits for its lease, too', () => {
    const observed = (leased: boolean) => observe(WITHOUT_1, 5, { 1: DEAD, 4: { ...DEAD, leased } });
    expect(planMapChange(WITHOUT_1, observed(true))).toBeUndefined();
    expect(planMapChange(WITHOUT_1, observed(false))).toEqual(remove(4, 2));
  });

  test('proceeds one member at a time while k remain alive', () => {
    const observed = observe(MAP, 5, { 1: DEAD, 2: DEAD });
    expect(planMapChange(MAP, observed)).toEqual(remove(1));
    expect(planMapChange(WITHOUT_1, observed)).toEqual(remove(2, 2));
  });

  test('is not planned while fewer than k are alive, so that returning members are still in sync', () => {
    expect(planMapChange(MAP, observe(MAP, 5, { 1: DEAD, 2: DEAD, 4: DEAD }))).toBeUndefined();
  });

  test('is not planned while too many others have been silent nearly as long: they may have died together', () => {
    const nearly = { heardMsAgo: TIMINGS.heartbeatTimeoutMs - TIMINGS.heartbeatMs };
    expect(planMapChange(MAP, observe(MAP, 5, { 1: DEAD, 2: nearly, 4: nearly }))).toBeUndefined();
    expect(planMapChange(MAP, observe(MAP, 5, { 1: DEAD, 2: nearly }))).toEqual(remove(1));
  });
});

describe('broken links', () => {
  test('between a primary and a replica remove the replica on a tie', () => {
    const fiveGroups = newMap(3, 2);
    const observed = observe(fiveGroups, 5, { 1: { report: waitingFor(4) } });
    expect(planMapChange(fiveGroups, observed)).toEqual(remove(4));
    expect(planReleases(MAP, observe(MAP, 5, { 4: { report: waitingFor(1, 2, 3) } }))).toEqual([]);
  });

  test('remove a primary that has the larger share of them, once it has released its partitions', () => {
    const reports = waitingFor(4, 5);
    const observed = observe(MAP, 5, { 1: { report: reports } });
    expect(planReleases(MAP, observed)).toEqual([{ member: incarnationOf(1), group: 0, epoch: 1 }]);
    expect(planMapChange(MAP, observed)).toBeUndefined();
    const letGo = observe(MAP, 5, { 1: { report: { ...reports, letGo: [{ group: 0, epoch: 1 }] } } });
    expect(planMapChange(MAP, letGo)).toEqual(remove(1));
  });

  test('are ignored early in an epoch', () => {
    const young = { epochsSinceMs: [NOW - TIMINGS.linkTimeoutMs + 1] };
    expect(planMapChange(MAP, observe(MAP, 5, { 1: { report: waitingFor(4) } }, young))).toBeUndefined();
  });

  test('do not count when the other end is not alive', () => {
    const observed = observe(MAP, 5, { 1: { report: waitingFor(4) }, 4: { heardMsAgo: 700 } });
    expect(planMapChange(MAP, observed)).toEqual(remove(4));
    const stillIn = observe(MAP, 5, { 1: { report: waitingFor(4) }, 4: { incarnation: 0 } });
    expect(planReleases(MAP, stillIn)).toEqual([]);
  });

  test('do not count between nodes that exchange no messages in the group', () => {
    expect(planMapChange(MAP, observe(MAP, 5, { 1: { report: waitingFor(2) } }))).toBeUndefined();
  });

  test('remove no member if fewer than k would remain alive', () => {
    const three = applyAll(WITHOUT_1, [{ type: 'remove', group: 0, epoch: 2, member: incarnationOf(5) }]);
    const observed = observe(three, 5, { 1: DEAD, 2: { report: waitingFor(4) }, 5: DEAD });
    expect(planMapChange(three, observed)).toBeUndefined();
    expect(planReleases(three, observed)).toEqual([]);
  });

  test('remove a learner first', () => {
    const observed = observe(JOINING_5, 5, { 1: { report: waitingFor(4, 5) }, 5: { incarnation: 2 } });
    expect(planMapChange(JOINING_5, observed)).toMatchObject({ type: 'stop-joining', member: incarnationOf(5, 2) });
  });
});

describe('a release', () => {
  const letGo = { report: { letGo: [{ group: 0, epoch: 1 }] } };

  test('is answered by a new epoch with the same members when none is to leave', () => {
    expect(planMapChange(MAP, observe(MAP, 5, { 1: letGo }))).toEqual({ type: 'renew', group: 0, epoch: 1 });
  });

  test('of an earlier epoch is ignored', () => {
    const renewed = applyAll(MAP, [{ type: 'renew', group: 0, epoch: 1 }]);
    expect(planMapChange(renewed, observe(renewed, 5, { 1: letGo }))).toBeUndefined();
  });

  test('by a node that is not in sync is ignored', () => {
    const report = { letGo: [{ group: 0, epoch: 2 }] };
    expect(planMapChange(JOINING_1, observe(JOINING_1, 5, { 1: { incarnation: 2, report } }))).toBeUndefined();
  });

  test("under a new leader also waits for the previous leader's grants", () => {
    const reports = { report: { ...waitingFor(4, 5), ...letGo.report } };
    expect(planMapChange(MAP, observe(MAP, 5, { 1: reports }, { leaderSinceMs: NOW - 879 }))).toBeUndefined();
  });

  test('that was requested without success is replaced by the expiry of the lease', () => {
    const overdue = [{ member: incarnationOf(1), group: 0, epoch: 1 }];
    expect(planMapChange(MAP, observe(MAP, 5, {}, { overdue }))).toBeUndefined();
    const leaseExpired = observe(MAP, 5, { 1: { leased: false } }, { overdue });
    expect(planMapChange(MAP, leaseExpired)).toEqual({ type: 'renew', group: 0, epoch: 1 });
    const faulty = observe(MAP, 5, { 1: { leased: false, report: waitingFor(4, 5) } }, { overdue });
    expect(planMapChange(MAP, faulty)).toEqual(remove(1));
  });
});

describe('joining', () => {
  const join = (number: number, replaces = 0) => ({
    type: 'join',
    group: 0,
    epoch: 2,
    member: incarnationOf(number, 2),
    replaces,
  });

  test('begins when a holder that is out of sync heartbeats', () => {
    expect(planMapChange(WITHOUT_1, observe(WITHOUT_1, 5, { 1: DEAD }))).toBeUndefined();
    expect(planMapChange(WITHOUT_1, observe(WITHOUT_1, 5, { 1: { incarnation: 2 } }))).toEqual(join(1));
  });

  test('waits until the holder has applied the last change of the map', () => {
    const after = (mapIndex: number): Observations =>
      observe(WITHOUT_1, 5, { 1: { incarnation: 2, report: { mapIndex } } }, { mapIndex: 12 });
    expect(planMapChange(WITHOUT_1, after(11))).toBeUndefined();
    expect(planMapChange(WITHOUT_1, after(12))).toEqual(join(1));
  });

  test('needs no further commands', () => {
    expect(planMapChange(JOINING_1, observe(JOINING_1, 5, { 1: { incarnation: 2 } }))).toBeUndefined();
  });

  test('restarts for a newer incarnation of the learner', () => {
    const command = planMapChange(JOINING_1, observe(JOINING_1, 5, { 1: { incarnation: 3 } }));
    expect(command).toEqual({ ...join(1, 10), member: incarnationOf(1, 3) });
  });

  test('restarts when the learner reports that its attempt has failed', () => {
    const broken = (joinIndex: number) => ({ incarnation: 2, report: { brokenJoins: [{ group: 0, joinIndex }] } });
    expect(planMapChange(JOINING_1, observe(JOINING_1, 5, { 1: broken(9) }))).toBeUndefined();
    expect(planMapChange(JOINING_1, observe(JOINING_1, 5, { 1: broken(10) }))).toEqual(join(1, 10));
  });

  test('does not begin again while a primary still waits for the node', () => {
    const observed = observe(WITHOUT_5, 5, { 1: { report: waitingFor(5) }, 5: { incarnation: 2 } });
    expect(planMapChange(WITHOUT_5, observed)).toBeUndefined();
  });

  test('ends when the learner does not heartbeat', () => {
    const stop = { type: 'stop-joining', group: 0, member: incarnationOf(1, 2), joinIndex: 10 };
    expect(planMapChange(JOINING_1, observe(JOINING_1, 5, { 1: { incarnation: 2, heardMsAgo: 700 } }))).toEqual(stop);
    const neverSeen = { 1: { incarnation: 0 } };
    expect(planMapChange(JOINING_1, observe(JOINING_1, 5, neverSeen))).toEqual(stop);
    const newlyElected = { leaderSinceMs: NOW - 699 };
    expect(planMapChange(JOINING_1, observe(JOINING_1, 5, neverSeen, newlyElected))).toBeUndefined();
  });
});

describe('promotion', () => {
  const complete1 = [declared(JOINING_1, 0, 0, incarnationOf(1, 2), 10)];
  const byPosition = [0, 1, 2].map((position) => declared(JOINING_5, 0, position, incarnationOf(5, 2), 10));

  test('of a data holder needs the declaration of its acting primary', () => {
    const report = { declarations: complete1, letGo: [{ group: 0, epoch: 2 }] };
    const observed = observe(JOINING_1, 5, { 1: { incarnation: 2 }, 4: { report } });
    const command = planMapChange(JOINING_1, observed);
    expect(command).toMatchObject({
      type: 'promote',
      member: incarnationOf(1, 2),
      joinIndex: 10,
      declarations: complete1,
    });
    expect(command && groupOf(applyAll(JOINING_1, [command])).acting).toEqual([null, null, null]);
  });

  test('of a parity holder requires the declarations of all k primaries', () => {
    const reports = (count: number) =>
      Object.fromEntries(
        byPosition.slice(0, count).map((declaration, i) => [i + 1, { report: { declarations: [declaration] } }]),
      );
    expect(planMapChange(JOINING_5, observe(JOINING_5, 5, { ...reports(2), 5: { incarnation: 2 } }))).toBeUndefined();
    const command = planMapChange(JOINING_5, observe(JOINING_5, 5, { ...reports(3), 5: { incarnation: 2 } }));
    expect(command).toMatchObject({ type: 'promote', declarations: byPosition });
    expect(command && groupOf(applyAll(JOINING_5, [command])).inSync).toContainEqual(incarnationOf(5, 2));
  });

  test.each([
    ['the learner has not heartbeat for too long', { 1: { incarnation: 2, heardMsAgo: 700 } }, complete1],
    ['the learner is another incarnation now', { 1: { incarnation: 3 } }, complete1],
    [
      'the attempt has failed',
      { 1: { incarnation: 2, report: { brokenJoins: [{ group: 0, joinIndex: 10 }] } } },
      complete1,
    ],
    [
      'the declaration is of another attempt',
      { 1: { incarnation: 2 } },
      complete1.map((d) => ({ ...d, joinIndex: 9 })),
    ],
    ['the declaration is of another epoch', { 1: { incarnation: 2 } }, complete1.map((d) => ({ ...d, epoch: 1 }))],
  ])('is not planned when %s', (_, changes, declarations) => {
    const observed = observe(JOINING_1, 5, { ...changes, 4: { report: { declarations } } });
    expect(planMapChange(JOINING_1, observed)?.type).not.toBe('promote');
  });

  test('is not planned on the declaration of a node that is not the primary', () => {
    const observed = observe(JOINING_1, 5, { 1: { incarnation: 2 }, 5: { report: { declarations: complete1 } } });
    expect(planMapChange(JOINING_1, observed)).toBeUndefined();
  });
});

describe('the version floor', () => {
  const withIndex = (index: number) => observe(MAP, 5, { 2: { report: { lastIndexes: [{ group: 0, index }] } } });

  test('is raised when a log nears it', () => {
    expect(planMapChange(MAP, withIndex(FLOOR_STEP - 2 ** 20 - 1))).toBeUndefined();
    expect(planMapChange(MAP, withIndex(FLOOR_STEP - 2 ** 20))).toEqual({
      type: 'raise-floor',
      group: 0,
      versionFloor: 2 * FLOOR_STEP,
    });
  });

  test('is raised above a log that has reached it', () => {
    expect(planMapChange(MAP, withIndex(FLOOR_STEP + 5))).toMatchObject({ versionFloor: 2 * FLOOR_STEP + 5 });
  });
});

describe('cold start', () => {
  const restarted = { incarnation: 2, leased: false };
  const all = { 1: restarted, 2: restarted, 3: restarted, 4: restarted, 5: restarted };

  test('happens when every in-sync incarnation has been superseded', () => {
    expect(planMapChange(MAP, observe(MAP, 5, all))).toEqual({
      type: 'cold-start',
      epochs: [1],
      members: incarnations(5, 2),
    });
  });

  test('starts without absent nodes that were out of sync', () => {
    expect(planMapChange(WITHOUT_1, observe(WITHOUT_1, 5, { ...all, 1: DEAD }))).toMatchObject({
      type: 'cold-start',
      members: incarnations(5, 2).slice(1),
    });
  });

  test.each([
    ['one incarnation is still running', { ...all, 3: {} }],
    ['one incarnation may return', { ...all, 3: { incarnation: 0, leased: false } }],
    ['a lease of an earlier incarnation may be running', { ...all, 3: { incarnation: 2 } }],
  ])('does not happen when %s', (_, changes) => {
    expect(planMapChange(MAP, observe(MAP, 5, changes))?.type).not.toBe('cold-start');
  });

  test("waits for the previous leader's leases", () => {
    expect(planMapChange(MAP, observe(MAP, 5, all, { leaderSinceMs: NOW - 879 }))).toBeUndefined();
  });

  test('of a single node', () => {
    const single = newMap(1, 0);
    const command = planMapChange(single, observe(single, 1, { 1: restarted }));
    expect(command).toMatchObject({ type: 'cold-start', members: [incarnationOf(1, 2)] });
    expect(command && groupOf(applyAll(single, [command])).holders).toEqual([node(1)]);
  });
});
