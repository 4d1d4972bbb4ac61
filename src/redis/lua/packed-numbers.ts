/** Converts numbers to and from big-endian bytes, in strings with one byte per character. */

const HALF = 2 ** 32;
const HALF_BYTES = 4;
const NOT_A_NUMBER_SIGN = 0x80;
const view = new DataView(new ArrayBuffer(8));

/**
 * Returns the low `size` bytes of a 64-bit integer, in two's complement.
 * @param size At most 8.
 */
export function integerBytes(value: number, size: number): string {
  const bytes: number[] = [];
  for (let rest = value, left = size; left > 0; left--) {
    const next = Math.floor(rest / 256);
    bytes.unshift(rest - next * 256);
    rest = next;
  }
  return String.fromCharCode(...bytes);
}

/**
 * Reads an integer, rounding it if a double cannot represent it exactly.
 * @param size At most 8.
 */
export function integerAt(text: string, at: number, size: number, isSigned: boolean): number {
  const middle = Math.max(size - HALF_BYTES, 0);
  const high = sumOf(text, at, at + middle);
  const low = sumOf(text, at + middle, at + size);
  const isNegative = isSigned && size > 0 && text.charCodeAt(at) >= 128;
  if (!isNegative) return high * HALF + low;
  // A single addition rounds only once.
  return middle === 0 ? low - 256 ** size : (high - 256 ** middle) * HALF + low;
}

function sumOf(text: string, from: number, to: number): number {
  let sum = 0;
  for (let at = from; at < to; at++) sum = sum * 256 + text.charCodeAt(at);
  return sum;
}

/** Encodes a number in IEEE 754 format. */
export function floatBytes(value: number, size: 4 | 8): string {
  if (size === 4) view.setFloat32(0, value);
  else view.setFloat64(0, value);
  // x86 sets the sign bit of 0/0.
  if (Number.isNaN(value)) view.setUint8(0, view.getUint8(0) | NOT_A_NUMBER_SIGN);
  return String.fromCharCode(...new Uint8Array(view.buffer, 0, size));
}

export function floatAt(text: string, at: number, size: 4 | 8): number {
  for (let i = 0; i < size; i++) view.setUint8(i, text.charCodeAt(at + i));
  return size === 4 ? view.getFloat32(0) : view.getFloat64(0);
}
