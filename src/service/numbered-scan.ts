/**
 * This module implements scans with a numeric cursor, for clients that support no other kind. A page then ends between
 * two index tags, never between two keys with the same tag, so the partition and tag identify where the next page
 * starts:
 *
 *   number := 1 + partition · 2^32 + (tag + 2^31)      0: from the beginning; in a reply: that was the last page
 *
 * Any other number is also a valid start of a page, and one beyond the last partition is the end.
 */
import { EMPTY_BYTES } from '../base/bytes.js';
import type { ScanEntry } from '../core/store/requests.js';
import { decodePosition, encodePosition } from '../core/store/scan/scan-cursor.js';
import type { ScanReply, ScanRequest } from '../core/store/scan/scan-page.js';

const TAGS = 2 ** 32;
const LOWEST_TAG = -(2 ** 31);
const PARTITION_BYTES = 2;
const MAX_PARTITIONS = 2 ** (8 * PARTITION_BYTES);

const UNPARTITIONED: ScanSpace = { isPartitioned: false, partitions: 1 };

export interface NumberedPage {
  readonly entries: readonly ScanEntry[];
  readonly next: number;
}

/** Describes the data plane's cursors, which in ecc mode start with a partition (actors/ecc/ecc-router.ts). */
export interface ScanSpace {
  readonly isPartitioned: boolean;
  /** The number of partitions, or 0 while it is unknown. */
  readonly partitions: number;
}

/** @param scan Performs a scan with the data plane's cursors. */
export async function numberedScan(
  from: number,
  { isPartitioned, partitions }: ScanSpace,
  request: Omit<ScanRequest, 'cursor'>,
  scan: (request: ScanRequest) => Promise<ScanReply>,
): Promise<NumberedPage> {
  // If the number of partitions is unknown, the data plane determines it. An empty reply would end the scan.
  const partitionCount = isPartitioned ? partitions || MAX_PARTITIONS : 1;
  if (from > 0 && Math.floor((from - 1) / TAGS) >= partitionCount) return { entries: [], next: 0 };
  let page = await scan({ ...request, cursor: cursorOf(from, isPartitioned) });
  const entries = [...page.entries];
  while (isWithinTag(page.cursor, isPartitioned)) {
    page = await scan({ ...request, cursor: page.cursor, limit: 1 });
    entries.push(...page.entries);
  }
  return { entries, next: numberOf(page.cursor, isPartitioned) };
}

/**
 * Like `numberedScan`, with the same numbers, but scans only the given partitions.
 * @param partitions The partitions in ascending order.
 */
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
  const page = await numberedScan(Math.max(0, from - offset), UNPARTITIONED, named, scan);
  if (page.next !== 0) return { ...page, next: page.next + offset };
  const nextPartition = partitions.find((one) => one > partition);
  return { ...page, next: nextPartition === undefined ? 0 : 1 + nextPartition * TAGS };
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
