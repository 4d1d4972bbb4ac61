/**
 * Scans whose cursor is a number, for clients that know no other. A page then ends between two tags of the index, never between two keys of
 * one, so that partition and tag say where the next begins:
 *
 *   number := 1 + partition · 2^32 + (tag + 2^31)      0: from the beginning; in an answer: that was the last page
 *
 * Any other number is a place as well, where a page begins; one behind the last partition is the end.
 */
import { EMPTY_BYTES } from '../base/bytes.js';
import { decodePosition, encodePosition } from '../store/scan/scan-cursor.js';
import type { ScanEntry } from '../store/requests.js';
import type { ScanReply, ScanRequest } from '../store/scan/scan-page.js';

const TAGS = 2 ** 32;
const LOWEST_TAG = -(2 ** 31);
const PARTITION_BYTES = 2;
const MAX_PARTITIONS = 2 ** (8 * PARTITION_BYTES);

const ONE_STORE: ScanSpace = { isPartitioned: false, partitions: 1 };

export interface NumberedPage {
  readonly entries: readonly ScanEntry[];
  readonly next: number;
}

/** What the cursors of the data plane are made of: in ecc mode they begin with a partition (actors/ecc/ecc-router.ts). */
export interface ScanSpace {
  readonly isPartitioned: boolean;
  /** 0 while it is not known. */
  readonly partitions: number;
}

/** @param scan takes cursors as the data plane has them */
export async function numberedScan(
  from: number,
  { isPartitioned, partitions }: ScanSpace,
  request: Omit<ScanRequest, 'cursor'>,
  scan: (request: ScanRequest) => Promise<ScanReply>,
): Promise<NumberedPage> {
  // Where they are not known yet the data plane finds out: an answer without it would say that the scan is over.
  const ends = isPartitioned ? partitions || MAX_PARTITIONS : 1;
  if (from > 0 && Math.floor((from - 1) / TAGS) >= ends) return { entries: [], next: 0 };
  let page = await scan({ ...request, cursor: cursorOf(from, isPartitioned) });
  const entries = [...page.entries];
  while (isWithinTag(page.cursor, isPartitioned)) {
    page = await scan({ ...request, cursor: page.cursor, limit: 1 });
    entries.push(...page.entries);
  }
  return { entries, next: numberOf(page.cursor, isPartitioned) };
}

/** As `numberedScan`, with the same numbers, but only of some partitions. @param partitions ascending */
export async function numberedScanOf(
  partitions: readonly number[],
  from: number,
  isPartitioned: boolean,
  request: Omit<ScanRequest, 'cursor'>,
  scan: (request: ScanRequest) => Promise<ScanReply>,
): Promise<NumberedPage> {
  const earliest = from === 0 ? 0 : Math.floor((from - 1) / TAGS);
  const partition = partitions.find((one) => one >= earliest);
  if (partition === undefined) return { entries: [], next: 0 };
  const offset = partition * TAGS;
  const named = isPartitioned ? { ...request, partition } : request;
  const page = await numberedScan(Math.max(0, from - offset), ONE_STORE, named, scan);
  if (page.next !== 0) return { ...page, next: page.next + offset };
  const following = partitions.find((one) => one > partition);
  return { ...page, next: following === undefined ? 0 : 1 + following * TAGS };
}

function cursorOf(number: number, isPartitioned: boolean): Uint8Array {
  if (number === 0) return EMPTY_BYTES;
  const partition = Math.floor((number - 1) / TAGS);
  const tag = ((number - 1) % TAGS) + LOWEST_TAG;
  const position = encodePosition({ tag, after: EMPTY_BYTES });
  if (!isPartitioned) return position;
  return Uint8Array.of(partition >> 8, partition & 0xff, ...position);
}

function numberOf(cursor: Uint8Array, isPartitioned: boolean): number {
  if (cursor.length === 0) return 0;
  const [partition, position] = split(cursor, isPartitioned);
  return 1 + partition * TAGS + (decodePosition(position).tag - LOWEST_TAG);
}

function isWithinTag(cursor: Uint8Array, isPartitioned: boolean): boolean {
  const [, position] = split(cursor, isPartitioned);
  return decodePosition(position).after.length > 0;
}

function split(cursor: Uint8Array, isPartitioned: boolean): [partition: number, position: Uint8Array] {
  if (!isPartitioned) return [0, cursor];
  const [high = 0, low = 0] = cursor;
  return [high * 256 + low, cursor.subarray(PARTITION_BYTES)];
}
