/** Computes the checksum of RDB files and of DUMP payloads. */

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
      for (let bit = 0; bit < 8; bit++) crc = (crc & 1n) === 1n ? (crc >> 1n) ^ 0x95ac9329ac4bc9b5n : crc >> 1n;
      low[256 * zeros + byte] = Number(BigInt.asIntN(32, crc));
      high[256 * zeros + byte] = Number(BigInt.asIntN(32, crc >> 32n));
    }
  }
  return [low, high];
})();

export class Crc64 {
  private low = 0;
  private high = 0;

  add(bytes: Uint8Array): void {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    const [tables, tablesHigh] = [LOW, HIGH];
    let { low, high } = this;
    let at = 0;
    for (const end = bytes.length - 7; at < end; at += 8) {
      const a = low ^ view.getInt32(at, true);
      const b = high ^ view.getInt32(at + 4, true);
      const [i0, i1, i2, i3] = [
        1792 + (a & 255),
        1536 + ((a >>> 8) & 255),
        1280 + ((a >>> 16) & 255),
        1024 + (a >>> 24),
      ];
      const [i4, i5, i6, i7] = [768 + (b & 255), 512 + ((b >>> 8) & 255), 256 + ((b >>> 16) & 255), b >>> 24];
      low = xorOf(tables, i0, i1, i2, i3) ^ xorOf(tables, i4, i5, i6, i7);
      high = xorOf(tablesHigh, i0, i1, i2, i3) ^ xorOf(tablesHigh, i4, i5, i6, i7);
    }
    for (; at < bytes.length; at++) {
      const index = (low ^ (bytes[at] ?? 0)) & 255;
      low = ((low >>> 8) | (high << 24)) ^ (tables[index] ?? 0);
      high = (high >>> 8) ^ (tablesHigh[index] ?? 0);
    }
    this.low = low;
    this.high = high;
  }

  get value(): bigint {
    return (BigInt(this.high >>> 0) << 32n) | BigInt(this.low >>> 0);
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
