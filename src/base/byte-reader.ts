/**
 * This module reads what a ByteWriter wrote. The input is untrusted: every read is bounds-checked, and
 * {@link MalformedBytes} reports where decoding failed.
 */
import type { ByteWriter } from './byte-writer.js';
import { ITEMS_PER_SLICE, type Paced } from './paced.js';

/**
 * Signals that bytes are not in the expected format. The caller that knows their source converts it into an error from
 * the public error table.
 */
export class MalformedBytes extends Error {
  override readonly name = 'MalformedBytes';
}

export class ByteReader {
  private readonly bytes: Uint8Array;
  private position: number;
  private readonly limit: number;

  /** Borrows `bytes[from..to)` for as long as the reader, or any view that it has returned, is in use. */
  constructor(bytes: Uint8Array, from = 0, to = bytes.length) {
    this.position = from;
    this.limit = Math.min(to, bytes.length);
    // The views of a Buffer are Buffers, whose `slice()` does not copy.
    this.bytes =
      bytes.constructor === Uint8Array ? bytes : new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  get remaining(): number {
    return this.limit - this.position;
  }

  uint8(): number {
    const value = this.position < this.limit ? this.bytes[this.position] : undefined;
    if (value === undefined) throw new MalformedBytes(`ends at byte ${this.position}`);
    this.position++;
    return value;
  }

  /** Returns the next byte without consuming it, or undefined at the end. */
  peek(): number | undefined {
    return this.position < this.limit ? this.bytes[this.position] : undefined;
  }

  varint(): number {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 8; i++) {
      const byte = this.position < this.limit ? this.bytes[this.position] : undefined;
      if (byte === undefined) throw new MalformedBytes(`ends at byte ${this.position}`);
      this.position++;
      // Most integers are one byte, and need no floating-point arithmetic.
      if (i === 0 && byte < 0x80) return byte;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (value > Number.MAX_SAFE_INTEGER) break;
        return value;
      }
      scale *= 0x80;
    }
    throw new MalformedBytes(`integer too large at byte ${this.position}`);
  }

  /** Reads a signed 32-bit integer. */
  int32(): number {
    const { bytes, position } = this;
    if (position + 4 > this.limit) throw this.tooShort(4);
    this.position += 4;
    // `raw` would allocate a view, which costs more than this, and entries are full of tags and locations.
    const low = (bytes[position] ?? 0) | ((bytes[position + 1] ?? 0) << 8);
    return low | ((bytes[position + 2] ?? 0) << 16) | ((bytes[position + 3] ?? 0) << 24);
  }

  int64(): bigint {
    const part = this.raw(8);
    return new DataView(part.buffer, part.byteOffset, 8).getBigInt64(0, true);
  }

  float64(): number {
    const part = this.raw(8);
    return new DataView(part.buffer, part.byteOffset, 8).getFloat64(0, true);
  }

  /** Skips the zeros that ByteWriter.align wrote. */
  align(unitBytes: number): void {
    for (; this.position % unitBytes !== 0; this.position++) {
      if (this.position >= this.limit || this.bytes[this.position] !== 0)
        throw new MalformedBytes(`padding is not zero at byte ${this.position}`);
    }
  }

  /** Reads a length-prefixed byte string and returns a view into the input. */
  lengthAndBytes(): Uint8Array {
    return this.raw(this.varint());
  }

  /** Returns a view of the next `count` bytes. */
  raw(count: number): Uint8Array {
    if (count > this.limit - this.position) throw this.tooShort(count);
    const part = this.bytes.subarray(this.position, this.position + count);
    this.position += count;
    return part;
  }

  skip(count: number): void {
    if (count > this.limit - this.position) throw this.tooShort(count);
    this.position += count;
  }

  /** Moves the next bytes to `target`, without a view if they are few. */
  copyTo(target: ByteWriter, count: number): void {
    this.skip(count);
    target.range(this.bytes, this.position - count, count);
  }

  /** Returns an independent reader at the same position. */
  fork(): ByteReader {
    return new ByteReader(this.bytes, this.position, this.limit);
  }

  /** Throws unless everything has been read. */
  end(): void {
    if (this.position < this.limit) throw new MalformedBytes(`${this.remaining} bytes too many`);
  }

  private tooShort(count: number): MalformedBytes {
    return new MalformedBytes(`${count} bytes wanted at byte ${this.position}, ${this.remaining} left`);
  }
}

/** Reads a count followed by that many items, each of which takes at least one byte. */
export function readList<T>(reader: ByteReader, readItem: (at: number) => T, max = Infinity): T[] {
  const count = readCount(reader, max);
  const items: T[] = [];
  for (let at = 0; at < count; at++) items.push(readItem(at));
  return items;
}

export function* readListPaced<T>(reader: ByteReader, readItem: () => T, max = Infinity): Paced<T[]> {
  const items: T[] = [];
  for (let left = readCount(reader, max); left > 0; left--) if (items.push(readItem()) % ITEMS_PER_SLICE === 0) yield;
  return items;
}

function readCount(reader: ByteReader, max: number): number {
  const count = reader.varint();
  if (count > reader.remaining) throw new MalformedBytes(`a list of ${count} in ${reader.remaining} bytes`);
  if (count > max) throw new MalformedBytes(`a list of ${count} where ${max} are possible`);
  return count;
}

export function readByteStrings(reader: ByteReader): Uint8Array[] {
  return readList(reader, () => reader.lengthAndBytes());
}

const decoder = new TextDecoder();

/** Reads a string. Invalid UTF-8 becomes replacement characters. */
export function readText(reader: ByteReader): string {
  return decoder.decode(reader.lengthAndBytes());
}
