/** Moves values between pinned segments and pooled buffers (docs/internals/buffers.md). */
import type { BufferPool } from '../base/buffer-pool.js';
import { copyInto } from '../base/bytes.js';
import type { PinnedValue, ValuePart } from './replies.js';
import { REGION_BYTES } from '../base/limits.js';

/** Takes ownership of `bytes`, which return to the pool when the value is first released. */
export function pooledValue(buffers: BufferPool, bytes: Uint8Array): PinnedValue {
  let isReleased = false;
  const release = (): void => {
    if (!isReleased) buffers.release(bytes);
    isReleased = true;
  };
  return { parts: [bytes], bytes: bytes.length, release };
}

/** The first and last segment of a value may be almost unused by it. */
const EDGE_BYTES = 2 * REGION_BYTES;
const MAX_PINNED_SHARE = 1.25;

/** Returns whether `segmentBytes` are too many to keep for the value's sake. */
export function isExcessive(segmentBytes: number, { bytes }: PinnedValue): boolean {
  return segmentBytes > MAX_PINNED_SHARE * bytes + EDGE_BYTES;
}

/** Returns whether the value pins much more than its size, as one that was appended to, patched or spliced may. */
export function isScattered(value: PinnedValue): boolean {
  return isExcessive(value.segments?.bytes ?? 0, value);
}

/**
 * Copies or decompresses the parts to `target`, from `start` on.
 * @throws UndecodableValue
 */
export function copyParts(target: Uint8Array, start: number, parts: readonly ValuePart[]): void {
  let at = start;
  for (const part of parts) {
    if (part instanceof Uint8Array) copyInto(target, at, part, 0, part.length);
    else part.decompress(target.subarray(at, at + part.length));
    at += part.length;
  }
}
