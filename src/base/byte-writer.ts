import { copyInto, MEMCPY_BYTES, setBytes } from './bytes.js';

const NO_CAPACITY = new Uint8Array(0);
const MAX_KEPT_BYTES = 64 * 1024;
const LARGE_BYTES = 1024 * 1024;
/** Up to this length, a loop copies faster than a view and a call into the engine. */
const SHORT_RANGE_BYTES = 32;

/** Lends uninitialized buffers (base/buffer-pool.ts). */
interface Lender {
  take(length: number): Uint8Array<ArrayBuffer>;
  release(bytes: Uint8Array): void;
}

/**
 * Appends integers and byte strings to a buffer that grows by doubling. It serves the internal formats that must be
 * fast (log entries, Raft messages); everything that a client sees is protobuf.
 *
 * Integers are varints (LEB128: seven bits per byte, lowest first) of non-negative safe integers.
 */
export class ByteWriter {
  private bytes: Uint8Array<ArrayBuffer>;
  /** The number of bytes written so far. Callers must not modify it. */
  length = 0;
  /** The last result of `written`, while it is a view of `bytes`. Reused writers mostly repeat its length. */
  private view = NO_CAPACITY;
  private readonly pool: Lender | undefined;
  private readonly maxKeptBytes: number;
  /** The buffer that a pooled one has replaced, and that `reset` returns to. */
  private kept = NO_CAPACITY;

  /**
   * @param initial The initial capacity in bytes, or the initial buffer, whose ownership passes to the writer.
   * @param pool Lends the buffers above `maxKeptBytes`, until `reset`.
   */
  constructor(initial: number | Uint8Array<ArrayBuffer> = 256, pool?: Lender, maxKeptBytes = MAX_KEPT_BYTES) {
    this.maxKeptBytes = maxKeptBytes;
    this.pool = pool;
    this.bytes = typeof initial === 'number' ? new Uint8Array(Math.max(16, initial)) : initial;
  }

  get capacity(): number {
    return this.bytes.length;
  }

  uint8(value: number): this {
    if (this.length + 1 > this.bytes.length) this.grow(1);
    this.bytes[this.length++] = value;
    return this;
  }

  /** Writes a non-negative safe integer in 1 to 8 bytes. */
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

  /** Writes the lowest 32 bits as 4 little-endian bytes. */
  int32(value: number): this {
    if (this.length + 4 > this.bytes.length) this.grow(4);
    this.bytes[this.length++] = value;
    this.bytes[this.length++] = value >>> 8;
    this.bytes[this.length++] = value >>> 16;
    this.bytes[this.length++] = value >>> 24;
    return this;
  }

  /** Writes a signed 64-bit integer as 8 little-endian bytes. */
  int64(value: bigint): this {
    if (this.length + 8 > this.bytes.length) this.grow(8);
    new DataView(this.bytes.buffer, this.bytes.byteOffset).setBigInt64(this.length, value, true);
    this.length += 8;
    return this;
  }

  /**
   * Writes a double as 8 little-endian bytes. Use it for numbers that may be negative, infinite or above the safe
   * integers.
   */
  float64(value: number): this {
    if (this.length + 8 > this.bytes.length) this.grow(8);
    new DataView(this.bytes.buffer, this.bytes.byteOffset).setFloat64(this.length, value, true);
    this.length += 8;
    return this;
  }

  /** Pads with zeros to the next multiple of `unitBytes`, counted from the first byte written. */
  align(unitBytes: number): this {
    const padding = (unitBytes - (this.length % unitBytes)) % unitBytes;
    if (this.length + padding > this.bytes.length) this.grow(padding);
    for (let i = 0; i < padding; i++) this.bytes[this.length++] = 0;
    return this;
  }

  /** Reserves `count` uninitialized bytes to be filled in later. */
  skip(count: number): this {
    if (this.length + count > this.bytes.length) this.grow(count);
    this.length += count;
    return this;
  }

  /** Writes the length, followed by a copy of the bytes. */
  lengthAndBytes(value: Uint8Array): this {
    this.varint(value.length);
    return this.raw(value);
  }

  /** Writes a copy of the bytes without a length prefix. */
  raw(value: Uint8Array): this {
    if (this.length + value.length > this.bytes.length) this.grow(value.length);
    if (value.length < MEMCPY_BYTES) this.bytes.set(value, this.length);
    else setBytes(this.bytes, value, this.length);
    this.length += value.length;
    return this;
  }

  /** Works like `raw` for a part of `source`, and needs no view if that is short. */
  range(source: Uint8Array, from: number, count: number): this {
    if (count > SHORT_RANGE_BYTES) return this.raw(source.subarray(from, from + count));
    if (this.length + count > this.bytes.length) this.grow(count);
    const { bytes, length } = this;
    for (let i = 0; i < count; i++) bytes[length + i] = source[from + i]!;
    this.length += count;
    return this;
  }

  /** Works like `skip`, and returns the reserved bytes, which are borrowed until the next call. */
  take(count: number): Uint8Array<ArrayBuffer> {
    this.skip(count);
    return this.bytes.subarray(this.length - count, this.length);
  }

  /** Returns the written bytes in an exactly sized buffer that the caller owns. The writer is empty afterwards. */
  finish(): Uint8Array<ArrayBuffer> {
    const exact = this.length > 0 && this.length === this.bytes.length ? this.bytes : this.bytes.slice(0, this.length);
    this.bytes = this.view = NO_CAPACITY;
    this.length = 0;
    return exact;
  }

  /** Returns the bytes written so far, borrowed until the next call. */
  written(): Uint8Array {
    if (this.view.length !== this.length) this.view = this.bytes.subarray(0, this.length);
    return this.view;
  }

  /** Copies the written bytes to `target`, resets the writer while keeping its buffer, and returns `target`. */
  moveTo(target: Uint8Array, at: number): Uint8Array {
    copyInto(target, at, this.bytes, 0, this.length);
    this.length = 0;
    return target;
  }

  /** Discards all but the first `keptBytes`, and keeps the buffer. */
  clear(keptBytes = 0): void {
    this.length = keptBytes;
  }

  /** Works like `clear`, but drops a large buffer. */
  reset(): void {
    this.length = 0;
    if (this.bytes.length <= this.maxKeptBytes) return;
    this.pool?.release(this.bytes);
    this.bytes = this.kept;
    this.kept = this.view = NO_CAPACITY;
  }

  /**
   * Returns the written bytes as a view at the start of a possibly larger buffer; the caller owns both. This saves the
   * copy when the approximate size was known in advance. The writer is empty afterwards.
   */
  finishView(): Uint8Array<ArrayBuffer> {
    const written = this.bytes.subarray(0, this.length);
    this.bytes = this.view = NO_CAPACITY;
    this.length = 0;
    return written;
  }

  /** Reserves capacity for `count` more bytes at once, which saves the copies of repeated doubling. */
  reserve(count: number): void {
    if (this.length + count > this.bytes.length) this.grow(count);
  }

  private grow(count: number): void {
    // What follows a large string is usually short, and should not cause another copy of it.
    const spare = count > LARGE_BYTES ? count >> 4 : this.pool === undefined ? 0 : count >> 6;
    const capacity = Math.max(16, this.length + count + spare, this.bytes.length * 2);
    const pool = capacity > this.maxKeptBytes ? this.pool : undefined;
    const grown = pool?.take(capacity) ?? new Uint8Array(capacity);
    grown.set(this.bytes.subarray(0, this.length));
    if (this.bytes.length > this.maxKeptBytes) pool?.release(this.bytes);
    else if (pool !== undefined) this.kept = this.bytes;
    this.bytes = grown;
    this.view = NO_CAPACITY;
  }
}

export function writeByteStrings(writer: ByteWriter, strings: readonly Uint8Array[]): ByteWriter {
  writer.varint(strings.length);
  for (const bytes of strings) writer.lengthAndBytes(bytes);
  return writer;
}
