/** Moves values between pinned segments and pooled buffers (docs/internals/buffers.md). */
import type { BufferPool } from '../../base/buffer-pool.js';
import { copyInto } from '../../base/bytes.js';
import type { PinnedValue, ValuePart } from './replies.js';

/** Takes ownership of `bytes`, which return to the pool when the value is first released. */
export function pooledValue(buffers: BufferPool, bytes: Uint8Array): PinnedValue {
  let isReleased = false;
  const release = (): void => {
    if (!isReleased) buffers.release(bytes);
    isReleased = true;
  };
  return { parts: [bytes], bytes: bytes.length, release };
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
