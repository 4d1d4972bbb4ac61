import { copyInto } from './bytes.js';

const NO_ROOM = new Uint8Array(0);

/**
 * Appends integers and byte strings to a buffer that grows by doubling. For the formats of our own that have to be
 * fast (log entries, Raft messages); everything that a client sees is protobuf.
 *
 * Integers are varints (LEB128: seven bits a byte, lowest first) of non-negative safe integers.
 */
export class ByteWriter {
  private bytes: Uint8Array<ArrayBuffer>;
  /** Bytes written so far. Only read by others. */
  length = 0;

  /** @param initial how many bytes there is room for at first, or the memory itself, which is handed over. */
  constructor(initial: number | Uint8Array<ArrayBuffer> = 256) {
    this.bytes = typeof initial === 'number' ? new Uint8Array(Math.max(16, initial)) : initial;
  }

  uint8(value: number): this {
    if (this.length + 1 > this.bytes.length) this.grow(1);
    this.bytes[this.length++] = value;
    return this;
  }

  /** A non-negative safe integer, in 1 to 8 bytes. */
  varint(value: number): this {
    if (this.length + 8 > this.bytes.length) this.grow(8);
    const { bytes } = this;
    let rest = value;
    if ((rest & 0x7fffffff) !== rest) {
      if (!(Number.isSafeInteger(value) && value >= 0)) throw new RangeError(`not a non-negative integer: ${value}`);
      for (; rest > 0x7fffffff; rest = Math.floor(rest / 0x80)) bytes[this.length++] = rest | 0x80;
    }
    for (; rest >= 0x80; rest >>= 7) bytes[this.length++] = rest | 0x80;
    bytes[this.length++] = rest;
    return this;
  }

  /** The lowest 32 bits, 4 bytes, little-endian. */
  int32(value: number): this {
    if (this.length + 4 > this.bytes.length) this.grow(4);
    this.bytes[this.length++] = value;
    this.bytes[this.length++] = value >>> 8;
    this.bytes[this.length++] = value >>> 16;
    this.bytes[this.length++] = value >>> 24;
    return this;
  }

  /** A signed 64-bit integer, 8 bytes, little-endian. */
  int64(value: bigint): this {
    if (this.length + 8 > this.bytes.length) this.grow(8);
    new DataView(this.bytes.buffer, this.bytes.byteOffset).setBigInt64(this.length, value, true);
    this.length += 8;
    return this;
  }

  /** 8 bytes, little-endian. For what may be above the safe integers, infinite or negative. */
  float64(value: number): this {
    if (this.length + 8 > this.bytes.length) this.grow(8);
    new DataView(this.bytes.buffer, this.bytes.byteOffset).setFloat64(this.length, value, true);
    this.length += 8;
    return this;
  }

  /** Zeros up to the next multiple of `unitBytes`, counted from the first byte that was written. */
  align(unitBytes: number): this {
    const padding = (unitBytes - (this.length % unitBytes)) % unitBytes;
    if (this.length + padding > this.bytes.length) this.grow(padding);
    for (let i = 0; i < padding; i++) this.bytes[this.length++] = 0;
    return this;
  }

  /** Leaves room, of any content, for what is filled in later. */
  skip(count: number): this {
    if (this.length + count > this.bytes.length) this.grow(count);
    this.length += count;
    return this;
  }

  /** Length, then the bytes, copied. */
  lengthAndBytes(value: Uint8Array): this {
    this.varint(value.length);
    return this.raw(value);
  }

  /** The bytes alone, copied. */
  raw(value: Uint8Array): this {
    if (this.length + value.length > this.bytes.length) this.grow(value.length);
    this.bytes.set(value, this.length);
    this.length += value.length;
    return this;
  }

  /** What has been written, in a buffer of exactly that size which the caller owns. The writer is empty afterwards. */
  finish(): Uint8Array<ArrayBuffer> {
    const exact = this.length > 0 && this.length === this.bytes.length ? this.bytes : this.bytes.slice(0, this.length);
    this.bytes = NO_ROOM;
    this.length = 0;
    return exact;
  }

  /** What has been written so far, borrowed until the next call. */
  written(): Uint8Array {
    return this.bytes.subarray(0, this.length);
  }

  /** Copies what has been written to `target`, which it returns, and starts anew in the memory that it has. */
  moveTo(target: Uint8Array, at: number): Uint8Array {
    copyInto(target, at, this.bytes, 0, this.length);
    this.length = 0;
    return target;
  }

  /** Starts anew in the memory that it has. */
  clear(): void {
    this.length = 0;
  }

  /**
   * What has been written, as a view that begins at the first byte of a buffer which may be larger; the caller owns both. Saves
   * the copy where the size could be told beforehand, nearly. The writer is empty afterwards.
   */
  finishView(): Uint8Array<ArrayBuffer> {
    const written = this.bytes.subarray(0, this.length);
    this.bytes = NO_ROOM;
    this.length = 0;
    return written;
  }

  private grow(count: number): void {
    const grown = new Uint8Array(Math.max(16, this.length + count, this.bytes.length * 2));
    grown.set(this.bytes.subarray(0, this.length));
    this.bytes = grown;
  }
}
