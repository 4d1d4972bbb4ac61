/** This module recognizes values that are not worth compressing, at a small fraction of the cost of trying. */
import { MAX_BLOCK_CONTENT_BYTES } from './zstandard.js';

/** The minimum length to compress. For shorter values the gain is negligible next to the record overhead. */
const MIN_BYTES = 64;
/** Data stays uncompressed if its compressed form exceeds this share of its size. */
export const MAX_RATIO = 0.9;

const PROBED_BYTES = 64;
/**
 * Of 64 random bytes, 57 differ on average, and fewer than 49 do once in 2,000 values. Encrypted and already compressed
 * data behaves alike. Text has about 30 different bytes, and Base64 about 41.
 */
const RANDOM_FROM_DISTINCT = 49;
/** For each byte value, the number of the last probe that saw it. */
const lastSeen = new Uint32Array(256);
let probes = 0;

/** Returns whether the bytes from `start` to `end` may shrink enough. They may be longer than one block. */
export function looksCompressible(bytes: Uint8Array, start = 0, end = bytes.length): boolean {
  if (end - start < MIN_BYTES || isHyperLogLog(bytes, start)) return false;
  if (++probes === 2 ** 30) {
    lastSeen.fill(0);
    probes = 1;
  }
  // Eight runs of eight bytes span the value and touch few cache lines.
  const stride = (end - start) >> 3;
  let distinct = 0;
  for (let i = 0; i < PROBED_BYTES; i++) {
    const byte = bytes[start + (i >> 3) * stride + (i & 7)]!;
    if (lastSeen[byte] !== probes) distinct++;
    lastSeen[byte] = probes;
  }
  return distinct < RANDOM_FROM_DISTINCT;
}

/** Works like `looksCompressible`, for a value that is compressed as a whole. */
export function isWorthCompressing(value: Uint8Array): boolean {
  return value.length <= MAX_BLOCK_CONTENT_BYTES && looksCompressible(value);
}

/** A HyperLogLog shrinks a little, but PFADD rewrites all of it. */
function isHyperLogLog(bytes: Uint8Array, at: number): boolean {
  return bytes[at] === 0x48 && bytes[at + 1] === 0x59 && bytes[at + 2] === 0x4c && bytes[at + 3] === 0x4c;
}
