import { expect, test } from 'vitest';
import { previewLosses } from '../../../../src/core/cluster/loss/loss-plan.js';
import { applyMapCommand } from '../../../../src/core/cluster/map/apply-map-command.js';
import type { ClusterMap } from '../../../../src/core/cluster/map/cluster-map.js';
import { decodeMap, encodeMap } from '../../../../src/core/cluster/map/map-codec.js';
import { applyAll, incarnationOf, newMap } from '../some-maps.js';
import { observe, planMapChange } from '../some-observations.js';

const RESTARTED = { incarnation: 2, leased: false };

/** Returns one group, with position i on node i + 1, from which these nodes were removed. */
function without(k: number, m: number, ...numbers: number[]): ClusterMap {
  const map = { ...newMap(k, m), groups: newMap(k, m).groups.slice(0, 1) };
  return applyAll(
    map,
    numbers.map((number, i) => ({ type: 'remove', group: 0, epoch: i + 1, member: incarnationOf(number) })),
  );
}

function retaining(lastIndex: number, readyJoinIndex = 0) {
  const partitions = [{ position: 0, lastIndex, lastEpoch: 1, asOfMs: 1, lostRecords: 0 }];
  return { report: { retained: [{ group: 0, partitions, readyJoinIndex }] } };
}

const OUT = without(2, 1, 1);
const PREPARED = applyAll(OUT, [
  { type: 'join', group: 0, epoch: 2, member: incarnationOf(1), replaces: 0, orphans: [0] },
]);
const SALVAGE = { type: 'salvage', group: 0, epoch: 2, survivors: [incarnationOf(3)] } as const;

test('a salvage needs a parity holder, enough copies and an expired lease', () => {
  const plan = (changes: Parameters<typeof observe>[2]) => planMapChange(OUT, observe(OUT, 3, changes));
  expect(plan({ 1: retaining(5), 2: RESTARTED })).toEqual(SALVAGE);
  expect(plan({ 1: retaining(5), 2: { incarnation: 2 } })?.type).toBe('join');
  expect(plan({ 2: RESTARTED })?.type).toBe('join');
  expect(plan({ 1: retaining(5), 3: RESTARTED })).toMatchObject({ type: 'join', orphans: [0] });
  expect(applyMapCommand(OUT, { ...SALVAGE, survivors: [incarnationOf(2)] }, 20)).toBe(OUT);
});

test('only a request that names a ready copy rolls back', () => {
  const plan = (readyJoinIndex: number, changed: Parameters<typeof observe>[3]) =>
    planMapChange(PREPARED, observe(PREPARED, 3, { 1: retaining(5, readyJoinIndex), 3: RESTARTED }, changed));
  const naming = (joinIndex: number) => ({ acceptedLosses: [{ group: 0, epoch: 2, rollBackTo: [joinIndex] }] });
  expect(plan(10, naming(10))).toMatchObject({ emptyMembers: [], rollBack: { joinIndexes: [10] } });
  expect([plan(10, {}), plan(0, naming(10)), plan(10, naming(9))]).toEqual([undefined, undefined, undefined]);
  expect(plan(10, { lossPolicy: 'reset' })).toEqual({
    type: 'accept-loss',
    group: 0,
    epoch: 2,
    survivors: [incarnationOf(2)],
    emptyMembers: [incarnationOf(1)],
  });
});

test('a retained state is not promoted otherwise, or beside a member of its partition', () => {
  const named = { group: 0, epoch: 2 };
  const rollBack = { joinIndexes: [10], declarations: [] };
  for (const command of [
    { type: 'promote', ...named, member: incarnationOf(1), joinIndex: 10, declarations: [] },
    { type: 'accept-loss', ...named, survivors: [incarnationOf(3)], emptyMembers: [], rollBack },
  ] as const)
    expect(applyMapCommand(PREPARED, command, 20)).toBe(PREPARED);
});

test.each([
  [5, 1],
  [6, 4],
])('the data holder is preferred unless parity is newer (index %i)', (lastIndex, chosen) => {
  const map = without(3, 2, 1, 4);
  const joined = applyAll(map, [
    { type: 'join', group: 0, epoch: 3, member: incarnationOf(4), replaces: 0, orphans: [0] },
  ]);
  const declaring = (position: number) => ({
    report: { declarations: [{ group: 0, position, epoch: 3, learner: incarnationOf(4), joinIndex: 10 }] },
  });
  const changes = {
    1: retaining(5),
    2: declaring(1),
    3: declaring(2),
    4: retaining(lastIndex, 10),
    5: RESTARTED,
  };
  const [loss] = previewLosses(joined, observe(joined, 5, changes));
  expect(loss?.sources.map(({ member }) => member)).toEqual([incarnationOf(chosen)]);
});

test('a newer parity holder that a crashed one may block is passed over for the data holder', () => {
  const map = without(3, 2, 1, 4);
  const [loss] = previewLosses(map, observe(map, 5, { 1: retaining(5), 4: retaining(6), 5: RESTARTED }));
  expect(loss?.sources.map(({ member }) => member)).toEqual([incarnationOf(1)]);
});

test('a snapshot keeps orphans and salvages', () => {
  for (const map of [PREPARED, applyAll(OUT, [SALVAGE])]) expect(decodeMap(encodeMap(map))).toEqual(map);
});
