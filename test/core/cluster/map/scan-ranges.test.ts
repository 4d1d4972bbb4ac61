import { expect, test } from 'vitest';
import { SLOT_COUNT } from '../../../../src/base/slots.js';
import {
  joinCursor,
  MAX_RANGE_NUMBER,
  rangeNumberAt,
  rangeOfNumber,
  splitCursor,
} from '../../../../src/core/cluster/map/scan-ranges.js';
import { slotTableOf } from '../../../../src/core/cluster/map/slot-table.js';
import { begun, finished, FIRST_MAP, migrated } from '../some-reshapes.js';

const FIRST = slotTableOf(FIRST_MAP);

test('the first partitions are numbered by their indexes, as in earlier releases', () => {
  expect(FIRST.ranges.map(({ first }) => rangeNumberAt(FIRST, first))).toEqual([0, 1, 2, 3, 4, 5]);
  expect(joinCursor(5, Uint8Array.of(9))).toEqual(Uint8Array.of(0, 5, 9));
});

test('a number names the same range after any further reshape', () => {
  const second = finished(begun());
  const tables = [FIRST_MAP, migrated(), second, finished(begun(second, 2, 1, 1))].map(slotTableOf);
  for (const [i, table] of tables.entries()) {
    for (const { first, last } of table.ranges) {
      for (const later of tables.slice(i))
        expect(rangeOfNumber(later, rangeNumberAt(table, first))).toEqual({ first, last });
    }
  }
});

test('a range may begin within a partition that has been merged', () => {
  const merged = slotTableOf(finished(begun(FIRST_MAP, 1, 0, 1)));
  expect(rangeOfNumber(merged, rangeNumberAt(merged, 2_731))).toEqual({ first: 2_731, last: SLOT_COUNT - 1 });
});

test('a number that the cluster has never issued names no range', () => {
  expect([6, SLOT_COUNT].map((number) => rangeOfNumber(FIRST, number))).toEqual([undefined, undefined]);
  expect(rangeOfNumber(slotTableOf(migrated()), 3 * SLOT_COUNT)).toBeUndefined();
});

test.each([0, SLOT_COUNT - 1, SLOT_COUNT, MAX_RANGE_NUMBER])(
  'a cursor keeps the number %i, and is refused if it is cut short',
  (number) => {
    const position = Uint8Array.of(1, 2);
    const cursor = joinCursor(number, position);
    expect(splitCursor(cursor)).toEqual({ number, position });
    expect(splitCursor(cursor.subarray(0, -3))).toBeUndefined();
  },
);
