import { describe, expect, test } from 'vitest';
import { unavailableGroupsOf } from '../../../../src/core/cluster/loss/loss-plan.js';
import { applyMapCommand } from '../../../../src/core/cluster/map/apply-map-command.js';
import { decodeMap, encodeMap } from '../../../../src/core/cluster/map/map-codec.js';
import { type MapCommand, SKIPPED_EPOCH, type Succession } from '../../../../src/core/cluster/map/map-commands.js';
import { planReleases } from '../../../../src/core/cluster/map/map-planner.js';
import type { Observations } from '../../../../src/core/cluster/map/observations.js';
import { applyAll, groupOf, incarnationOf, incarnations, newMap, nodes } from '../some-maps.js';
import { NOW, observe, planMapChange, TIMINGS } from '../some-observations.js';

type Changes = NonNullable<Parameters<typeof observe>[2]>;

/** Group 0: data on n1, n2, n3, parity on n4, n5. */
const MAP = { ...newMap(3, 2), groups: newMap(3, 2).groups.slice(0, 1) };
const SILENT = { heardMsAgo: TIMINGS.heartbeatTimeoutMs, leased: false };
const STOPPED = { isJournaled: false, isPartial: false, logs: [] };
const PARTIAL = { isJournaled: true, isPartial: true, logs: [] };
const EMPTY = { incarnation: 2, leased: false };

/** These nodes have returned with the data of group 0 from their first incarnations. */
function successors(numbers: readonly number[], changed: Changes[number] = {}, kind = STOPPED): Changes {
  const reportOf = (number: number) => ({
    resumes: [{ group: 0, incarnation: incarnationOf(number).incarnation, ...kind }],
  });
  return Object.fromEntries(numbers.map((number) => [number, { ...EMPTY, report: reportOf(number), ...changed }]));
}

function resume(...numbers: number[]): Extract<MapCommand, { type: 'resume' }> {
  return {
    type: 'resume',
    group: 0,
    epoch: 1,
    successions: successionsOf(numbers),
    former: numbers.map((number) => incarnationOf(number)),
  };
}

function successionsOf(numbers: readonly number[]): readonly Succession[] {
  return numbers.map((number) => ({ member: incarnationOf(number), successor: incarnationOf(number, 2).incarnation }));
}

function plan(changes: Changes, changed: Partial<Observations> = {}): MapCommand | undefined {
  return planMapChange(MAP, observe(MAP, 5, changes, { members: nodes(5), ...changed }));
}

describe('successors', () => {
  test('resume immediately when all are back, in a new epoch and without a loss', () => {
    expect(plan(successors([1, 2, 3, 4, 5], { joinedMsAgo: 50 }))).toEqual(resume(1, 2, 3, 4, 5));
    const after = applyAll(MAP, [resume(1, 2, 3, 4, 5)]);
    expect(groupOf(after)).toEqual({ ...groupOf(MAP), epoch: 2, inSync: incarnations(5, 2), former: incarnations(5) });
  });

  test('wait a while for the others, and forever while they are too few', () => {
    const down = { 3: SILENT, 4: SILENT, 5: SILENT };
    expect(plan({ ...down, ...successors([1, 2, 3], { joinedMsAgo: 1_000 }) })).toBeUndefined();
    expect(plan({ ...down, ...successors([1, 2, 3]) })).toEqual(resume(1, 2, 3));
    expect(plan({ ...down, ...successors([1, 2]) })).toBeUndefined();
  });

  test('wait for the lease of the previous incarnation, which is not removed meanwhile', () => {
    expect(plan(successors([5], { leased: true }))).toBeUndefined();
    expect(plan(successors([5]))).toEqual(resume(5));
  });

  test('that are down again have lost nothing', () => {
    expect(unavailableGroupsOf(MAP, observe(MAP, 5, successors([1, 2, 3], SILENT)))).toMatchObject([
      { over: [], isLost: false },
    ]);
  });

  test('resume before a loss is declared, so that their data is kept', () => {
    expect(plan({ 1: EMPTY, 2: EMPTY, 4: EMPTY, ...successors([3]) }, { lossPolicy: 'reset' })).toEqual(resume(3));
  });

  test('are ignored with the image of another incarnation', () => {
    const old = { resumes: [{ group: 0, incarnation: incarnationOf(1, 7).incarnation, ...STOPPED }] };
    expect(plan({ 1: { ...EMPTY, report: old } })?.type).toBe('remove');
  });
});

test('an incarnation is resumed once, and only while it is in sync', () => {
  const resumed = applyAll(MAP, [resume(1)]);
  const out = applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(1) }]);
  const again = {
    type: 'resume',
    group: 0,
    epoch: 2,
    successions: [{ member: incarnationOf(1), successor: incarnationOf(1, 3).incarnation }],
  } as const;
  for (const map of [resumed, out]) expect(applyMapCommand(map, again, 20)).toBe(map);
  expect(applyMapCommand(resumed, resume(2), 20)).toBe(resumed);
});

test('after an interrupted shutdown, only groups with too few saved images start empty', () => {
  const map = newMap(3, 2);
  const command: MapCommand = { type: 'cold-start', epochs: [SKIPPED_EPOCH, 1, 1, 1, 1], members: incarnations(5, 2) };
  const changes = { ...successors([1, 2, 3]), 4: EMPTY, 5: EMPTY };
  expect(planMapChange(map, observe(map, 5, changes))).toEqual(command);
  const after = applyAll(map, [command]);
  expect(after.groups.map(({ lossGeneration }) => lossGeneration)).toEqual([0, 1, 1, 1, 1]);
  expect(planMapChange(after, observe(after, 5, changes))).toEqual(resume(1, 2, 3));
});

test('the first of several nodes that stop together is not removed', () => {
  const halting = { report: { halting: true } };
  expect(plan({ 1: SILENT, 2: halting })?.type).toBe('remove');
  expect(plan({ 1: SILENT, 2: halting, 3: halting })).toBeUndefined();
});

describe('journals that lack the latest writes', () => {
  const undo = (...numbers: number[]): MapCommand => ({
    type: 'undo',
    group: 0,
    epoch: 1,
    successions: successionsOf(numbers),
  });

  test('are ignored while enough members are alive', () => {
    expect(plan(successors([1, 5], {}, PARTIAL))?.type).toBe('remove');
  });

  test('are not dropped by a new leader for members that it has not heard from yet', () => {
    const neverSeen = { incarnation: 0, leased: false };
    const changes = { ...successors([5], {}, PARTIAL), 2: neverSeen, 3: neverSeen, 4: neverSeen };
    expect(plan(changes, { leaderSinceMs: NOW - 100 })).toBeUndefined();
  });

  test('are rolled back to instead of a cold start when all nodes have exited, which is reported', () => {
    expect(plan(successors([1, 2, 3, 4, 5], {}, PARTIAL))).toEqual(undo(1, 2, 3, 4, 5));
    const after = applyAll(MAP, [undo(1, 2, 3, 4, 5)]);
    expect(groupOf(after)).toMatchObject({ inSync: incarnations(5, 2), lossGeneration: 1, loss: 'undone', undone: 1 });
    expect(decodeMap(encodeMap(after))).toEqual(after);
  });

  test('remove a surviving member once it has released its partitions', () => {
    const changes = successors([3, 4, 5], {}, PARTIAL);
    const observed = observe(MAP, 5, changes, { members: nodes(5), lossPolicy: 'reset' });
    expect(planMapChange(MAP, observed)).toBeUndefined();
    expect(planReleases(MAP, observed).map(({ member }) => member)).toEqual([incarnationOf(1), incarnationOf(2)]);
    const letGo = { report: { letGo: [{ group: 0, epoch: 1 }] } };
    expect(plan({ ...changes, 1: letGo, 2: letGo })).toEqual(undo(3, 4, 5));
  });

  test('are not mixed with shutdown images, which may be newer', () => {
    const changes = { ...successors([1, 2, 3], {}, PARTIAL), ...successors([4]), 5: EMPTY };
    expect(plan(changes)).toEqual(undo(1, 2, 3));
    expect(applyMapCommand(MAP, undo(1, 2), 20)).toBe(MAP);
  });

  test('wait for silent members that would be enough by themselves', () => {
    const map = { ...newMap(2, 2), groups: newMap(2, 2).groups.slice(0, 1) };
    const changes = { ...successors([1, 2], {}, PARTIAL), 3: SILENT, 4: SILENT };
    expect(planMapChange(map, observe(map, 4, changes, { members: nodes(4) }))).toBeUndefined();
  });
});
