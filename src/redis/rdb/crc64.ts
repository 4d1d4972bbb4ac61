/** Computes the checksum of RDB files and of DUMP payloads. */
import { CRC64_BLOCK_BYTES, CRC64_POLYNOMIAL, KERNELS } from '../../base/kernels.js';

/**
 * The tables for CRC-64/Jones (polynomial 0xad93d23594c935a9, reflected). It is computed in 32-bit halves, eight bytes
 * at a time, with one table per byte position (slicing-by-8: Kounavis and Berry, "A systematic approach to building
 * high performance software-based CRC generators", 2005).
 */
const [LOW, HIGH] = ((): readonly [Int32Array, Int32Array] => {
  const low = new Int32Array(8 * 256);
  const high = new Int32Array(8 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = BigInt(byte);
    for (let zeros = 0; zeros < 8; zeros++) {
      for (let bit = 0; bit < 8; bit++) crc = (crc & 1n) === 1n ? (crc >> 1n) ^ CRC64_POLYNOMIAL : crc >> 1n;
      low[256 * zeros + byte] = Number(BigInt.asIntN(32, crc));
      high[256 * zeros + byte] = Number(BigInt.asIntN(32, crc >> 32n));
    }
  }
  return [low, high];
})();

/** A polynomial modulo that of the CRC, as a checksum is. Its highest bit is the coefficient of x^0. */
type Halves = readonly [low: number, high: number];

const halvesOf = (value: bigint): Halves => [Number(BigInt.asIntN(32, value)), Number(BigInt.asIntN(32, value >> 32n))];
const [POLYNOMIAL_LOW, POLYNOMIAL_HIGH] = halvesOf(CRC64_POLYNOMIAL);

function multiply([termLow, termHigh]: Halves, factor: Halves): Halves {
  let [low, high] = [0, 0];
  for (let bit = 63; bit >= 0; bit--) {
    const mask = -((factor[bit >> 5]! >>> (bit & 31)) & 1);
    low ^= termLow & mask;
    high ^= termHigh & mask;
    const carry = -(termLow & 1);
    termLow = ((termLow >>> 1) | (termHigh << 31)) ^ (POLYNOMIAL_LOW & carry);
    termHigh = (termHigh >>> 1) ^ (POLYNOMIAL_HIGH & carry);
  }
  return [low, high];
}

/** Entry i is the factor by which 2^i further bytes multiply a checksum. The first is x^8, and the others are added on demand. */
const SHIFTS = [halvesOf(1n << 55n)];
const KERNEL_STATE = new Int32Array(2);

export class Crc64 {
  private low = 0;
  private high = 0;

  add(bytes: Uint8Array): void {
    const kernel = KERNELS.crc64(bytes.length);
    if (kernel === undefined) return this.addPortably(bytes);
    const end = bytes.length - (bytes.length % CRC64_BLOCK_BYTES);
    KERNEL_STATE[0] = this.low;
    KERNEL_STATE[1] = this.high;
    kernel(KERNEL_STATE, bytes.subarray(0, end));
    this.low = KERNEL_STATE[0];
    this.high = KERNEL_STATE[1];
    this.addPortably(bytes.subarray(end));
  }

  /** Works like `add` for `length` bytes of which only the checksum is known, as zlib's `crc32_combine` does. */
  addChecksum(checksum: bigint, length: number): void {
    let value: Halves = [this.low, this.high];
    for (let [i, rest] = [0, length]; rest > 0; i++, rest = Math.floor(rest / 2)) {
      const shift = (SHIFTS[i] ??= multiply(SHIFTS[i - 1]!, SHIFTS[i - 1]!));
      if (rest % 2 === 1) value = multiply(value, shift);
    }
    const [low, high] = halvesOf(checksum);
    this.low = value[0] ^ low;
    this.high = value[1] ^ high;
  }

  get value(): bigint {
    return (BigInt(this.high >>> 0) << 32n) | BigInt(this.low >>> 0);
  }

  private addPortably(bytes: Uint8Array): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    let { low, high } = this;
    let at = 0;
    for (const end = bytes.length - 7; at < end; at += 8) {
      const a = low ^ view.getInt32(at, true);
      const b = high ^ view.getInt32(at + 4, true);
      const i0 = 1792 + (a & 255);
      const i1 = 1536 + ((a >>> 8) & 255);
      const i2 = 1280 + ((a >>> 16) & 255);
      const i3 = 1024 + (a >>> 24);
      const i4 = 768 + (b & 255);
      const i5 = 512 + ((b >>> 8) & 255);
      const i6 = 256 + ((b >>> 16) & 255);
      const i7 = b >>> 24;
      low = xorOf(LOW, i0, i1, i2, i3) ^ xorOf(LOW, i4, i5, i6, i7);
      high = xorOf(HIGH, i0, i1, i2, i3) ^ xorOf(HIGH, i4, i5, i6, i7);
    }
    for (; at < bytes.length; at++) {
      const index = (low ^ (bytes[at] ?? 0)) & 255;
      low = ((low >>> 8) | (high << 24)) ^ (LOW[index] ?? 0);
      high = (high >>> 8) ^ (HIGH[index] ?? 0);
    }
    this.low = low;
    this.high = high;
  }
}

function xorOf(table: Int32Array, a: number, b: number, c: number, d: number): number {
  return (table[a] ?? 0) ^ (table[b] ?? 0) ^ (table[c] ?? 0) ^ (table[d] ?? 0);
}

export function crc64(bytes: Uint8Array): bigint {
  const checksum = new Crc64();
  checksum.add(bytes);
  return checksum.value;
}
