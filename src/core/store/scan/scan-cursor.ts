/**
 * The position at which a scan page starts, ordered by tag and then by key.
 *
 *   cursor := tag(4 bytes, big-endian) key      after `key` under `tag`, or at the tag's first key if `key` is empty
 */
import { MalformedBytes } from '../../../base/byte-reader.js';
import { concatBytes, EMPTY_BYTES } from '../../../base/bytes.js';

export interface ScanPosition {
  readonly tag: number;
  /** The tag's keys up to this one, in byte order, have been visited. */
  readonly after: Uint8Array;
}

const LOWEST_TAG = -(2 ** 31);
const START: ScanPosition = { tag: LOWEST_TAG, after: EMPTY_BYTES };
const TAG_BYTES = 4;

export function encodePosition({ tag, after }: ScanPosition): Uint8Array {
  const head = new Uint8Array(TAG_BYTES);
  new DataView(head.buffer).setInt32(0, tag);
  return concatBytes([head, after]);
}

/**
 * Decodes a cursor. An empty one denotes the first page.
 * @throws MalformedBytes
 */
export function decodePosition(cursor: Uint8Array): ScanPosition {
  if (cursor.length === 0) return START;
  if (cursor.length < TAG_BYTES) throw new MalformedBytes('an invalid scan cursor');
  const tag = new DataView(cursor.buffer, cursor.byteOffset, TAG_BYTES).getInt32(0);
  return { tag, after: cursor.subarray(TAG_BYTES) };
}

export function compareKeys(a: Uint8Array, b: Uint8Array): number {
  const shared = Math.min(a.length, b.length);
  for (let i = 0; i < shared; i++) {
    const difference = (a[i] ?? 0) - (b[i] ?? 0);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}
