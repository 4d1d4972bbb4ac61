/**
 * This module computes the delta of a plug, and adds it to a segment (docs/internals/holes.md). A delta is the XOR of the
 * old and the new words of each plugged record in turn, so adding it twice changes nothing.
 */
import { hashBytes } from '../segments/byte-hash.js';
import { STANDARD_LAYOUT, UNIT_BYTES } from '../segments/layout.js';
import { DEAD_HEADER_BYTES, writeDeadHeader } from '../segments/record.js';
import type { Placed, Extent } from './plan-plugs.js';

/** Where one record changes its target. */
export interface ChangedRange {
  readonly to: number;
  readonly sizeBytes: number;
  /** Whether the header of a dead record follows, for the rest of the hole. */
  readonly hasRest: boolean;
}

export interface Delta {
  /** They are in ascending order, and do not overlap. */
  readonly records: readonly ChangedRange[];
  readonly words: Int32Array;
}

const DEAD_HEADER = new Int32Array(DEAD_HEADER_BYTES / UNIT_BYTES);
const DEAD_HEADER_VIEW = new Uint8Array(DEAD_HEADER.buffer);
/** All partitions of a thread share these, since a plug is one synchronous step. */
let packed: Int32Array | undefined;
let spread: Int32Array | undefined;

export function changedBytes({ sizeBytes, hasRest }: ChangedRange): number {
  return sizeBytes + (hasRest ? DEAD_HEADER_BYTES : 0);
}

/** Returns memory for the words of a delta. It is valid until the next call. */
export function deltaBuffer(sizeBytes: number): Int32Array {
  packed ??= new Int32Array(STANDARD_LAYOUT.largestBytes / UNIT_BYTES);
  return packed.subarray(0, sizeBytes / UNIT_BYTES);
}

/** Returns the words that put these records of `source` into `target`, in the memory of `deltaBuffer`. */
export function computeDelta(source: Int32Array, target: Int32Array, placed: readonly Placed<Extent>[]): Int32Array {
  const words = deltaBuffer(STANDARD_LAYOUT.largestBytes);
  let end = 0;
  for (const { record, to, restBytes } of placed) {
    const count = record.sizeBytes >>> 2;
    const [from, at] = [record.offset >>> 2, to >>> 2];
    for (let i = 0; i < count; i++) words[end + i] = source[from + i]! ^ target[at + i]!;
    end += count;
    if (restBytes === 0) continue;
    writeDeadHeader(DEAD_HEADER_VIEW, restBytes);
    for (let i = 0; i < DEAD_HEADER.length; i++) words[end++] = DEAD_HEADER[i]! ^ target[at + count + i]!;
  }
  return words.subarray(0, end);
}

/** Turns the words of a segment into those of its successor, or back. */
export function addDelta(segment: Int32Array, { records, words }: Delta): void {
  let from = 0;
  for (const range of records) {
    const [at, count] = [range.to >>> 2, changedBytes(range) >>> 2];
    for (let i = 0; i < count; i++) segment[at + i]! ^= words[from + i]!;
    from += count;
  }
}

/** Returns the XOR of a segment of `sizeBytes` and its successor. It is valid until the next call. */
export function spreadDelta(delta: Delta, sizeBytes: number): Uint8Array {
  spread ??= new Int32Array(STANDARD_LAYOUT.largestBytes / UNIT_BYTES);
  addDelta(spread.fill(0, 0, sizeBytes / UNIT_BYTES), delta);
  return new Uint8Array(spread.buffer, 0, sizeBytes);
}

export function bytesOfWords({ buffer, byteOffset, byteLength }: Int32Array): Uint8Array {
  return new Uint8Array(buffer, byteOffset, byteLength);
}

export function checksumOfDelta({ words }: Delta): number {
  return hashBytes(bytesOfWords(words), words.byteLength, 0);
}
