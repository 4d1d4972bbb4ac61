/**
 * This module implements scans with a numeric cursor, for clients that support no other kind. A page then ends between
 * two index tags, never between two keys with the same tag, so the range of slots and the tag identify where the next page
 * starts:
 *
 *   number := 1 + range · 2^32 + (tag + 2^31)      0: from the beginning; in a reply: that was the last page
 *
 * Any other number is also a valid start of a page, and one beyond the last range is the end.
 */
import { EMPTY_BYTES } from '../base/bytes.js';
import type { SlotRange } from '../base/slots.js';
import {
  joinCursor,
  MAX_RANGE_NUMBER,
  rangeNumberAt,
  rangeOfNumber,
  splitCursor,
} from '../core/cluster/map/scan-ranges.js';
import type { SlotTable } from '../core/cluster/map/slot-table.js';
import type { NumberedPage } from '../core/store/overlay/locked-databases.js';
import { decodePosition, encodePosition } from '../core/store/scan/scan-cursor.js';
import type { ScanReply, ScanRequest } from '../core/store/scan/scan-page.js';

const TAGS = 2 ** 32;
const LOWEST_TAG = -(2 ** 31);

export type { NumberedPage };

export type PageOptions = Pick<ScanRequest, 'within' | 'invalidates' | 'maxVisits'>;

/**
 * @param slots The partitions in ecc mode, whose cursors start with a range (core/cluster/map/scan-ranges.ts).
 * @param scan Performs a scan with the data plane's cursors.
 */
export async function numberedScan(
  from: number,
  slots: SlotTable | undefined,
  request: Omit<ScanRequest, 'cursor'>,
  scan: (request: ScanRequest) => Promise<ScanReply>,
): Promise<NumberedPage> {
  const isPartitioned = slots !== undefined;
  if (from > 0 && isBeyondEnd(Math.floor((from - 1) / TAGS), slots)) return { entries: [], next: 0 };
  let page = await scan({ ...request, cursor: cursorOf(from, isPartitioned) });
  const entries = [...page.entries];
  while (isWithinTag(page.cursor, isPartitioned)) {
    page = await scan({ ...request, cursor: page.cursor, limit: 1 });
    entries.push(...page.entries);
  }
  return { entries, next: numberOf(page.cursor, isPartitioned) };
}

/** Returns the number of a random position among the slots `within`, or undefined if there are none. */
export function randomNumber(
  slots: SlotTable | undefined,
  within: readonly SlotRange[],
  random: () => number,
): number | undefined {
  let offset = Math.floor(random() * within.reduce((sum, { first, last }) => sum + last - first + 1, 0));
  for (const { first, last } of within) {
    if (first + offset <= last) {
      const range = slots === undefined ? 0 : rangeNumberAt(slots, slots.ownerOf(first + offset)?.first ?? 0);
      return 1 + range * TAGS + Math.floor(random() * TAGS);
    }
    offset -= last - first + 1;
  }
  return undefined;
}

function isBeyondEnd(range: number, slots: SlotTable | undefined): boolean {
  if (slots === undefined) return range > 0;
  // If the partitions are unknown, the data plane decides. An empty reply would end the scan.
  return slots.ranges.length === 0 ? range > MAX_RANGE_NUMBER : rangeOfNumber(slots, range) === undefined;
}

function cursorOf(number: number, isPartitioned: boolean): Uint8Array {
  if (number === 0) return EMPTY_BYTES;
  const position = encodePosition({ tag: ((number - 1) % TAGS) + LOWEST_TAG, after: EMPTY_BYTES });
  return isPartitioned ? joinCursor(Math.floor((number - 1) / TAGS), position) : position;
}

function numberOf(cursor: Uint8Array, isPartitioned: boolean): number {
  if (cursor.length === 0) return 0;
  const { number, position } = split(cursor, isPartitioned);
  return 1 + number * TAGS + (decodePosition(position).tag - LOWEST_TAG);
}

function isWithinTag(cursor: Uint8Array, isPartitioned: boolean): boolean {
  return decodePosition(split(cursor, isPartitioned).position).after.length > 0;
}

function split(cursor: Uint8Array, isPartitioned: boolean): { readonly number: number; readonly position: Uint8Array } {
  return (isPartitioned ? splitCursor(cursor) : undefined) ?? { number: 0, position: cursor };
}
