/**
 * This module defines the part of a scan cursor that names slots (I76 b). A scan visits one range after another, each in
 * tag order. A range is the partition that owned its first slot when the scan got there, and stays the same if a reshape
 * divides it afterwards. Its *number* has 21 bits, so that a numeric cursor is exact in JavaScript:
 *
 *   number := index of a partition of the cluster's first shape | (1 + layout mod 127) · 2^14 + first slot
 *   cursor := (number(2 bytes) | 2^23 + number(3 bytes)) cursor of a store        big-endian; empty: the beginning
 */
import { concatBytes } from '../../../base/bytes.js';
import { evenRange, partitionNumber, SLOT_COUNT, type SlotRange } from '../../../base/slots.js';
import type { SlotTable } from './slot-table.js';

const LAYOUTS = 127;
const LONG_FORM = 0x80;
export const MAX_RANGE_NUMBER = (LAYOUTS + 1) * SLOT_COUNT - 1;

/** Returns the number of the range from `slot` to the end of its partition. */
export function rangeNumberAt(table: SlotTable, slot: number): number {
  const layout = table.ownerOf(slot)?.layout ?? 0;
  const partitions = Math.max(1, table.partitionCounts[0] ?? 1);
  const index = partitionNumber(slot, partitions);
  if (layout === 0 && evenRange(index, partitions).first === slot) return index;
  return (1 + (layout % LAYOUTS)) * SLOT_COUNT + slot;
}

/** Returns undefined for a number that this cluster has never issued. */
export function rangeOfNumber({ partitionCounts, version }: SlotTable, number: number): SlotRange | undefined {
  const [partitions = 0] = partitionCounts;
  if (number < SLOT_COUNT) return number < partitions ? evenRange(number, partitions) : undefined;
  const count = partitionCounts.findLast((_, layout) => 1 + (layout % LAYOUTS) === Math.floor(number / SLOT_COUNT));
  if (count === undefined || version === 0) return undefined;
  const first = number % SLOT_COUNT;
  return { first, last: evenRange(partitionNumber(first, count), count).last };
}

export function joinCursor(number: number, position: Uint8Array): Uint8Array {
  const low = [(number >> 8) & 0xff, number & 0xff];
  return concatBytes([Uint8Array.from(number < SLOT_COUNT ? low : [LONG_FORM | (number >> 16), ...low]), position]);
}

/** Returns undefined for a cursor that is too short. */
export function splitCursor(
  cursor: Uint8Array,
): { readonly number: number; readonly position: Uint8Array } | undefined {
  const [first = 0, second = 0, third = 0] = cursor;
  const length = first < LONG_FORM ? 2 : 3;
  if (cursor.length < length) return undefined;
  const number = length === 2 ? (first << 8) | second : ((first - LONG_FORM) << 16) | (second << 8) | third;
  return { number, position: cursor.subarray(length) };
}
