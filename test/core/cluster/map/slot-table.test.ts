import { expect, test } from 'vitest';
import { partitionOfSlot, SLOT_COUNT } from '../../../../src/base/slots.js';
import { movedBelowIn, primariesOf, rangeCode, slotTableOf } from '../../../../src/core/cluster/map/slot-table.js';
import { groupOf } from '../some-maps.js';
import { copying, FIRST_MAP, migrated } from '../some-reshapes.js';

const [FIRST, LATER] = [slotTableOf(FIRST_MAP), slotTableOf(migrated())];

test('a cluster that has never been reshaped divides the slots as earlier releases do', () => {
  for (let slot = 0; slot < SLOT_COUNT; slot += 7)
    expect(FIRST.ownerOf(slot)).toMatchObject(partitionOfSlot(slot, 3, 2));
  expect(FIRST.ranges.map((range) => FIRST.addressOf(range))).toEqual([0, 1, 2, 3, 4, 5]);
});

test('a target owns no slot before its switch', () => {
  expect(slotTableOf(copying()).ranges).toEqual(FIRST.ranges);
});

test('a switch takes the lowest slots of its sources', () => {
  expect(LATER.overlapping({ first: 0, last: 3_277 })).toMatchObject([
    { group: 3, position: 0, first: 0 },
    { group: 3, position: 1 },
    { group: 3, position: 2, last: 3_276 },
    { group: 0, position: 1, first: 3_277, last: 5_461 },
  ]);
  expect(primariesOf(migrated()).slice(0, 4)).toEqual(['n1', 'n2', 'n3', 'n2']);
  const source = groupOf(migrated(), 1);
  expect([movedBelowIn(source, 0), movedBelowIn(source, 1), movedBelowIn(groupOf(migrated(), 2), 0)]).toEqual([
    2_731, 3_277, 0,
  ]);
});

test('after a switch, an address is valid only if a partition has exactly those slots', () => {
  for (const range of LATER.ranges) expect(LATER.at(LATER.addressOf(range))).toBe(range);
  expect(FIRST.ranges.map((range) => LATER.at(rangeCode(range))?.group)).toEqual([undefined, undefined, 1, 1, 2, 2]);
  expect(LATER.at(0)).toBeUndefined();
});
