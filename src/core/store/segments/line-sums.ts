/**
 * Checksums of the 512-byte lines of a sealed segment, with which one record is verified without a pass over the whole
 * segment. They take 1/256 of its size. Images and resyncs carry them, so the function is part of the format.
 *
 * A sum is linear over GF(2): the sum of the XOR of two lines is the XOR of their sums. Range reads rely on that
 * (recovery/range-code.ts). It detects every single-bit flip, and misses other damage in one case out of 65,536, which
 * the segment's checksum detects.
 */
import { KERNELS, MIN_KERNEL_BYTES } from '../../../base/kernels.js';

export const LINE_WORDS = 128;
const LINE_SHIFT = 9;
/** It has space for the sums of the largest segment. */
const COMPUTED = new Uint16Array(512);

export function lineCount(lengthBytes: number): number {
  return (lengthBytes + 4 * LINE_WORDS - 1) >>> LINE_SHIFT;
}

/** @param bytes A segment up to its length. Its last line is padded with zeros. */
export function lineSumsOf(bytes: Uint8Array): Uint16Array {
  const aligned = bytes.byteOffset % 4 === 0 ? bytes : new Uint8Array(bytes);
  const words = new Int32Array(aligned.buffer, aligned.byteOffset, aligned.length >>> 2);
  const sums = new Uint16Array(lineCount(bytes.length));
  const wholeLines = bytes.length >>> LINE_SHIFT;
  sumLines(words, 0, wholeLines, sums);
  if (wholeLines < sums.length) {
    const last = new Int32Array(LINE_WORDS);
    last.set(words.subarray(wholeLines * LINE_WORDS));
    sums[wholeLines] = sumOfLine(last, 0);
  }
  return sums;
}

/** Returns the sums of a segment to which `delta`, of the same length, has been added. */
export function addLineSums(sums: Uint16Array, delta: Uint8Array): Uint16Array {
  const added = lineSumsOf(delta);
  for (let line = 0; line < added.length; line++) added[line]! ^= sums[line]!;
  return added;
}

/** Returns whether the lines that cover `sizeBytes` from `offset` are unchanged. `words` consists of whole lines. */
export function matchesLineSums(sums: Uint16Array, words: Int32Array, offset: number, sizeBytes: number): boolean {
  const end = Math.min(lineCount(offset + sizeBytes), sums.length);
  const isLarge = sizeBytes >= MIN_KERNEL_BYTES;
  if (isLarge) sumLines(words, offset >>> LINE_SHIFT, end, COMPUTED);
  for (let line = offset >>> LINE_SHIFT; line < end; line++)
    if ((isLarge ? COMPUTED[line] : sumOfLine(words, line * LINE_WORDS)) !== sums[line]) return false;
  return true;
}

function sumLines(words: Int32Array, first: number, end: number, sums: Uint16Array): void {
  const simd = end * LINE_WORDS <= words.length ? KERNELS.simd((end - first) << LINE_SHIFT) : undefined;
  let line = first;
  while (simd !== undefined && line < end) {
    const count = Math.min(end - line, simd.maxBytes >>> LINE_SHIFT);
    const lanes = simd.lanesOf(
      new Uint8Array(words.buffer, words.byteOffset + (line << LINE_SHIFT), count << LINE_SHIFT),
    );
    for (let at = 0; at < 4 * count; at += 4)
      sums[line++] = sumOfLanes(lanes[at] ?? 0, lanes[at + 1] ?? 0, lanes[at + 2] ?? 0, lanes[at + 3] ?? 0);
  }
  for (; line < end; line++) sums[line] = sumOfLine(words, line * LINE_WORDS);
}

/** Returns the 16-bit sum of the line that starts at word `start`. */
export function sumOfLine(words: Int32Array, start: number): number {
  // Four lanes keep the processor's pipeline full.
  let a = 0;
  let b = 0;
  let c = 0;
  let d = 0;
  for (let at = start; at < start + LINE_WORDS; at += 4) {
    a = advance(a) ^ (words[at] ?? 0);
    b = advance(b) ^ (words[at + 1] ?? 0);
    c = advance(c) ^ (words[at + 2] ?? 0);
    d = advance(d) ^ (words[at + 3] ?? 0);
  }
  return sumOfLanes(a, b, c, d);
}

function sumOfLanes(a: number, b: number, c: number, d: number): number {
  const sum = combine(combine(combine(combine(a) ^ b) ^ c) ^ d);
  return (sum ^ (sum >>> 16)) & 0xffff;
}

// Both are xorshift steps of full period (Marsaglia, 2003), so equal damage to several words does not cancel out.
function advance(lane: number): number {
  let bits = lane ^ (lane << 13);
  bits ^= bits >>> 17;
  return bits ^ (bits << 5);
}

function combine(lane: number): number {
  let bits = lane ^ (lane >>> 5);
  bits ^= bits << 9;
  return bits ^ (bits >>> 7);
}
