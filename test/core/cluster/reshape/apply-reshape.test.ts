import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { SLOT_COUNT } from '../../../../src/base/slots.js';
import { applyMapCommand } from '../../../../src/core/cluster/map/apply-map-command.js';
import { type ClusterMap, codeOf, UNDONE_VERSIONS } from '../../../../src/core/cluster/map/cluster-map.js';
import { decodeMap, encodeMap } from '../../../../src/core/cluster/map/map-codec.js';
import type { MapCommand } from '../../../../src/core/cluster/map/map-commands.js';
import { slotTableOf } from '../../../../src/core/cluster/map/slot-table.js';
import {
  finishedSlots,
  GROUP_ID_MODULUS,
  nextGroupId,
  targetOf,
} from '../../../../src/core/cluster/reshape/reshape.js';
import { runs } from '../../../support/effort.js';
import { applyAll, groupOf, incarnationOf, incarnations, node } from '../some-maps.js';
import {
  begun,
  cancelled,
  copying,
  finished,
  FIRST_MAP,
  inPhase,
  migrated,
  nextMigration,
  reshapeTo,
  stepOf,
  switched,
} from '../some-reshapes.js';

const idsOf = ({ groups }: ClusterMap): number[] => groups.map(({ id }) => id);
const renew = (group: number): MapCommand => ({ type: 'renew', group, epoch: 1 });

describe('a command has no effect', () => {
  const [reshaping, migrating] = [begun(), copying()];
  const fenced = inPhase(migrating, 'fenced');
  const degraded = applyAll(reshaping, [{ type: 'remove', group: 2, epoch: 1, member: incarnationOf(1) }]);
  const reshape = reshapeTo(FIRST_MAP);

  test.each<[string, ClusterMap, MapCommand]>([
    ['if it begins a second reshape', reshaping, reshapeTo(reshaping)],
    ['if it begins a reshape that was planned before another', finished(reshaping), reshape],
    ['if its code is invalid', FIRST_MAP, reshapeTo(FIRST_MAP, 2, 2)],
    ['if its shape has no group', FIRST_MAP, { ...reshape, holders: [] }],
    ['if a node would hold two positions', FIRST_MAP, { ...reshape, holders: [[1, 2, 3, 4, 4].map(node)] }],
    ['if it has too many groups', FIRST_MAP, reshapeTo(FIRST_MAP, 3, 2, GROUP_ID_MODULUS)],
    ['if it cancels another reshape', reshaping, { type: 'cancel-reshape', layout: 0 }],
    ['if it begins a second migration', migrating, nextMigration(migrating)],
    ['if it begins a migration while a member is missing', degraded, nextMigration(degraded)],
    ['if its target lacks a member', reshaping, { ...nextMigration(reshaping), members: incarnations(4) }],
    ['if it advances an earlier step', fenced, { type: 'advance-migration', ...stepOf(migrating), phase: 'copying' }],
    ['if it aborts another migration', migrating, { type: 'abort-migration', target: 4 }],
    ['if it switches without a fence', migrating, { type: 'switch-slots', ...stepOf(migrating) }],
    [
      'if it names a lifted fence',
      inPhase(inPhase(fenced, 'copying'), 'fenced'),
      { type: 'switch-slots', ...stepOf(fenced) },
    ],
    [
      'if it moves a position during a reshape',
      reshaping,
      { type: 'begin-move', group: 0, epoch: 1, position: 0, member: incarnationOf(4) },
    ],
  ])('%s', (_name, map, command) => {
    expect(applyMapCommand(map, command, 99)).toBe(map);
  });
});

describe('a migration', () => {
  test.each([
    ['a source', 0],
    ['its target', 3],
  ])('is aborted by a new epoch of %s, whose ID is not reused', (_name, group) => {
    const map = applyAll(copying(), [renew(group)]);
    expect([idsOf(map), map.reshape?.migration, map.reshape?.aborts]).toEqual([[0, 1, 2], undefined, 1]);
    expect(nextGroupId(map)).toBe(4);
  });

  test('outlasts a new epoch of another group', () => {
    expect(targetOf(applyAll(copying(), [renew(2)]))?.id).toBe(3);
  });

  test('starts new epochs, and raises the versions of its target above the floors of its sources', () => {
    const versionFloor = 5 * UNDONE_VERSIONS + 1;
    const map = migrated(applyAll(begun(), [renew(0), { type: 'raise-floor', group: 0, versionFloor }]));
    expect(map.groups).toMatchObject([
      { id: 3, epoch: 3, undone: 6 },
      { id: 0, epoch: 3, movedBelow: 3_277 },
      { id: 1, epoch: 1 },
      { id: 2 },
    ]);
  });

  test('drops an emptied source, and keeps the record of its losses', () => {
    const lossy = {
      ...FIRST_MAP,
      groups: FIRST_MAP.groups.with(1, { ...groupOf(FIRST_MAP, 1), lossGeneration: 2, loss: 'declared' }),
    };
    const map = migrated(begun(lossy, 3, 2, 1));
    expect(map).toMatchObject({
      groups: [{ id: 3, loss: 'declared' }],
      history: { droppedLosses: [{ group: 1, lossGeneration: 2 }] },
    });
  });
});

describe('a cancellation', () => {
  test('ends the reshape at once before the first switch', () => {
    const map = cancelled(copying());
    expect([map.k, map.m, idsOf(map), map.reshape]).toEqual([2, 1, [0, 1, 2], undefined]);
  });

  test('creates only the groups that have lost slots again', () => {
    const map = finished(cancelled(migrated()));
    expect(idsOf(map)).toEqual([4, 1, 2]);
    expect(map.groups.map(({ holders }) => holders)).toEqual(FIRST_MAP.groups.map(({ holders }) => holders));
  });
});

test('every slot has one owner, whatever the order of reshapes, aborts and cancellations', () => {
  const someStep = fc.record({
    action: fc.constantFrom('advance', 'advance', 'advance', 'advance', 'advance', 'abort', 'cancel'),
    code: fc.constantFrom([1, 0] as const, [2, 1] as const, [3, 2] as const, [4, 1] as const),
    groups: fc.integer({ min: 1, max: 7 }),
  });
  const expectOwners = (map: ClusterMap): void => {
    const { ranges } = slotTableOf(map);
    expect([...ranges.map(({ first }) => first), SLOT_COUNT]).toEqual([0, ...ranges.map(({ last }) => last + 1)]);
    expect(decodeMap(encodeMap(map))).toEqual(map);
  };
  fc.assert(
    fc.property(fc.array(someStep, { minLength: 30, maxLength: 60 }), (steps) => {
      let map = FIRST_MAP;
      for (const { action, code, groups } of steps) {
        const migration = map.reshape?.migration;
        if (map.reshape === undefined) map = begun(map, ...code, groups);
        else if (action === 'cancel') map = cancelled(map);
        else if (migration === undefined) map = copying(map);
        else if (action === 'abort') map = applyAll(map, [{ type: 'abort-migration', target: migration.target }]);
        else map = switched(inPhase(map, 'fenced'));
        expectOwners(map);
      }
      if (map.reshape?.migration !== undefined) map = switched(inPhase(map, 'fenced'));
      map = finished(map);
      expectOwners(map);
      expect(finishedSlots(map)).toBe(SLOT_COUNT);
      for (const group of map.groups)
        expect([codeOf(group), group.movedBelow]).toEqual([{ k: map.k, m: map.m }, undefined]);
    }),
    { numRuns: runs(60) },
  );
});
