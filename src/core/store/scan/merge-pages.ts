/** This module merges the scan pages of stores that share a key hash, as if their keys were in one store. */
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import { compareKeys, decodePosition, encodePosition, type ScanPosition } from './scan-cursor.js';
import type { ScanReply } from './scan-page.js';

/** @param pages They all began at the same position. */
export function mergePages(pages: readonly ScanReply[], limit: number, tagOf: (key: Uint8Array) => number): ScanReply {
  // Beyond the earliest end, one of the pages may lack keys.
  let [end] = pages.flatMap(({ cursor }) => (cursor.length === 0 ? [] : decodePosition(cursor))).sort(compare);
  const sorted = pages
    .flatMap(({ entries }) => entries.map((entry) => ({ entry, tag: tagOf(entry.key), after: entry.key })))
    .filter((position) => end === undefined || compare(position, end) <= 0)
    .sort(compare);
  let [count, bytes] = [0, 0];
  for (const { entry } of sorted) {
    bytes += entry.key.length + entry.value.length;
    if (count === limit || (count > 0 && bytes > LIMITS.maxScanPageBytes)) {
      end = sorted[count - 1];
      break;
    }
    count++;
  }
  const entries = sorted.slice(0, count).map(({ entry }) => entry);
  return { type: 'scan', entries, cursor: end === undefined ? EMPTY_BYTES : encodePosition(end) };
}

function compare(a: ScanPosition, b: ScanPosition): number {
  return a.tag - b.tag || compareKeys(a.after, b.after);
}
