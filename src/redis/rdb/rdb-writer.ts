/** Writes the primitives of the RDB format (dump-strings.ts), and measures the work between two pauses. */
import { ByteWriter } from '../../base/byte-writer.js';
import { ITEMS_PER_SLICE } from '../../base/paced.js';

const BYTES_PER_PIECE = 256 * 1024;

export class RdbWriter extends ByteWriter {
  private work = 0;

  /** Writes a number in the encoding of lengths. */
  count(value: number | bigint): this {
    if (value < 1 << 6) return this.uint8(Number(value));
    if (value < 1 << 14) return this.uint8(0x40 | (Number(value) >> 8)).uint8(Number(value));
    if (value < 2 ** 32) return this.uint8(0x80).bigEndian(Number(value));
    const long = BigInt(value);
    return this.uint8(0x81)
      .bigEndian(Number(long >> 32n))
      .bigEndian(Number(long & 0xffffffffn));
  }

  string(bytes: Uint8Array): this {
    return this.count(bytes.length).raw(bytes);
  }

  /** Writes a time in ms since 1970, or -1. */
  time(ms: number): this {
    return this.int32(ms | 0).int32(Math.floor(ms / 2 ** 32));
  }

  /** Writes the type byte of a value. In a file, the key's name follows it. */
  begin(type: number, name: Uint8Array | undefined): this {
    return name === undefined ? this.uint8(type) : this.uint8(type).string(name);
  }

  /** Counts items of this total size as processed, and returns whether paced work should yield now. */
  isPauseDue(bytes: number, items = 1): boolean {
    this.work += bytes / BYTES_PER_PIECE + items / ITEMS_PER_SLICE;
    if (this.work < 1) return false;
    this.work = 0;
    return true;
  }

  bigEndian(word: number): this {
    for (let shift = 24; shift >= 0; shift -= 8) this.uint8(word >>> shift);
    return this;
  }
}
