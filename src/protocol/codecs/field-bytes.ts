/** Reads and writes the parts of records and fields in place, without allocating. */
import { setBytes } from '../../base/bytes.js';

const TWO_16 = 2 ** 16;
const TWO_32 = 2 ** 32;
/** The maximum version or time. Both have 48 bits, which is 89 centuries of milliseconds. */
export const MAX_48_BITS = 2 ** 48 - 1;

export function varintBytes(value: number): number {
  return value < 0x80 ? 1 : value < 0x4000 ? 2 : value < 0x200000 ? 3 : 4;
}

/** Below this length, a loop copies faster than a call into the engine. */
const COPY_BY_LOOP_BYTES = 48;

/** Copies all of `source` to `target` at `at`. */
export function copyBytes(source: Uint8Array, target: Uint8Array, at: number): void {
  const length = source.length;
  if (length > COPY_BY_LOOP_BYTES) {
    setBytes(target, source, at);
    return;
  }
  for (let i = 0; i < length; i++) target[at + i] = source[i] ?? 0;
}

export function write48(target: Uint8Array, at: number, value: number): number {
  const high = Math.floor(value / TWO_32);
  const low = value - high * TWO_32;
  target[at] = low;
  target[at + 1] = low >>> 8;
  target[at + 2] = low >>> 16;
  target[at + 3] = low >>> 24;
  target[at + 4] = high;
  target[at + 5] = high >>> 8;
  return at + 6;
}

export function read48(bytes: Uint8Array, at: number): number {
  const low = (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8);
  const high =
    (bytes[at + 2] ?? 0) | ((bytes[at + 3] ?? 0) << 8) | ((bytes[at + 4] ?? 0) << 16) | ((bytes[at + 5] ?? 0) << 24);
  return (high >>> 0) * TWO_16 + low;
}
