/**
 * This module finds the few places in which two texts of a large document differ, so that only those are written (I121).
 * It trims what both begin and end with, and divides the rest wherever a sample from its middle occurs in both. Only
 * bytes that have been compared are left out, so a misleading sample costs space and never correctness. A text that has
 * only lost bytes may differ in any number of places (document-removals.ts).
 */
import { asBuffer } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import type { Paced } from '../../../base/paced.js';
import type { RequestOf } from '../../../protocol/requests.js';
import { STANDARD_LAYOUT } from '../segments/layout.js';
import { longestPatchedKey } from '../segments/patches.js';
import { removalsBetween } from './document-removals.js';

/** The store rewrites about this much around each splice. */
const OVERHEAD_BYTES = STANDARD_LAYOUT.fragmentAboveBytes;
/** A document up to this size may be compressed into one record, which costs less to write than a splice. */
const MAX_WHOLE_BYTES = 4 * OVERHEAD_BYTES;
/** Each splice may divide two fragments, and all of that must fit `LIMITS.maxPatchBytes`. */
const MAX_SPLICES = 16;
const SAMPLE_BYTES = 256;
/** How far from its expected position a sample is looked for. */
const MAX_SHIFT_BYTES = 4096;
const COMPARED_BYTES = 64 * 1024;
const BYTES_PER_SLICE = 64 * COMPARED_BYTES;

/**
 * Returns the splices that turn `before` into `after`, or undefined if it is cheaper to write all of it. The last one
 * comes first, so that every offset refers to `before`. Equal texts give an empty splice, which still counts as a write.
 */
export function* splicesBetween(
  key: Uint8Array,
  before: Uint8Array,
  after: Uint8Array,
): Paced<RequestOf<'overwrite'>[] | undefined> {
  if (Math.min(before.length, after.length) <= MAX_WHOLE_BYTES || key.length > longestPatchedKey(STANDARD_LAYOUT))
    return undefined;
  const changed = yield* withoutCommonEnds(asBuffer(before), asBuffer(after));
  const removals = after.length < before.length ? yield* removalsBetween(...changed) : undefined;
  const start = changed[0].byteOffset - before.byteOffset;
  if (removals !== undefined)
    return removals.map((removal) => ({ type: 'overwrite', key, ...removal, offset: start + removal.offset }));

  const splices: RequestOf<'overwrite'>[] = [];
  const waiting = [changed];
  let bytesLeft = Math.min(after.length / 2, LIMITS.largeValueBytes);
  for (let pair = waiting.pop(); pair !== undefined; pair = waiting.pop()) {
    const [removed, value] = yield* withoutCommonEnds(...pair);
    const middle = value.length >>> 1;
    const at = value.length > OVERHEAD_BYTES ? findSample(removed, value, middle) : undefined;
    if (at === undefined) {
      const offset = removed.byteOffset - before.byteOffset;
      splices.push({ type: 'overwrite', key, offset, value, removedBytes: removed.length });
      bytesLeft -= value.length + OVERHEAD_BYTES;
    } else
      waiting.push(
        [removed.subarray(0, at), value.subarray(0, middle)],
        [removed.subarray(at), value.subarray(middle)],
      );
    if (bytesLeft < 0 || splices.length + waiting.length > MAX_SPLICES) return undefined;
  }
  // A view would keep the whole text alive until the write is applied.
  return splices.map((splice) => ({ ...splice, value: new Uint8Array(splice.value) }));
}

function* withoutCommonEnds(a: Buffer, b: Buffer): Paced<readonly [Buffer, Buffer]> {
  const shorter = Math.min(a.length, b.length);
  const head = yield* equalLength(shorter, (from, end) => a.compare(b, from, end, from, end) === 0);
  const tail = yield* equalLength(
    shorter - head,
    (from, end) => a.compare(b, b.length - end, b.length - from, a.length - end, a.length - from) === 0,
  );
  return [a.subarray(head, a.length - tail), b.subarray(head, b.length - tail)];
}

/** Returns how many of `max` bytes are equal before the first difference. */
function* equalLength(max: number, isEqual: (from: number, end: number) => boolean): Paced<number> {
  let length = 0;
  for (let step = COMPARED_BYTES; step > 0; step >>>= 1)
    while (length + step <= max && isEqual(length, length + step)) if ((length += step) % BYTES_PER_SLICE === 0) yield;
  return length;
}

/** Returns where `removed` has the bytes that `value` has at `middle`, at about the same distance from either end. */
function findSample(removed: Buffer, value: Buffer, middle: number): number | undefined {
  const sample = value.subarray(middle, middle + SAMPLE_BYTES);
  // A repetitive text has many matches, of which those without a shift are the likeliest.
  for (const shift of [0, MAX_SHIFT_BYTES]) {
    for (const expected of [middle, middle + removed.length - value.length]) {
      const from = Math.max(0, expected - shift);
      const at = removed.subarray(from, from + 2 * shift + SAMPLE_BYTES).indexOf(sample);
      if (at >= 0) return from + at;
    }
  }
  return undefined;
}
