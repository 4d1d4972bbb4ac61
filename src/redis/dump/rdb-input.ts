/**
 * Buffers an RDB file that arrives in chunks, and reads its primitives (dump-strings.ts). It keeps the current entry in
 * one buffer, and never waits for a byte that it does not need, because a replication link is silent after the file.
 */
import { LIMITS } from '../../base/limits.js';
import { Crc64 } from './crc64.js';
import { badFormat, DumpError, DumpReader, INTEGER_BYTES, lengthWidth, readLength } from './dump-strings.js';

/** A parser that yields whenever it needs another chunk. */
export type Reading<Result = void> = Generator<undefined, Result, undefined>;

const COMPRESSED = 0xc3;

export class RdbInput {
  /** The file offset of the next byte to read. */
  offset = 0;
  /** The file offset of the current entry. Earlier bytes may be dropped. */
  entryOffset = 0;
  /** Bytes are only appended, so views of them stay valid. */
  private buffer: Buffer = Buffer.alloc(0);
  /** The file offsets of the buffer's first byte and of the end of its content. */
  private base = 0;
  private end = 0;
  /** Covers the bytes before `base`. */
  private readonly checksum = new Crc64();

  /** Copies a chunk. */
  push(chunk: Buffer): void {
    if (this.end - this.base + chunk.length > this.buffer.length) {
      this.dropBefore(this.entryOffset);
      const kept = this.end - this.base;
      const grown = Buffer.allocUnsafe(Math.min(2 * kept, LIMITS.maxRdbEntryBytes) + chunk.length);
      this.buffer.copy(grown, 0, 0, kept);
      this.buffer = grown;
    }
    this.end += chunk.copy(this.buffer, this.end - this.base);
  }

  get unread(): Buffer {
    return this.buffer.subarray(this.offset - this.base, this.end - this.base);
  }

  /** Ends the current entry, and returns the checksum of all that has been read. */
  checksumSoFar(): bigint {
    this.entryOffset = this.offset;
    this.dropBefore(this.offset);
    return this.checksum.value;
  }

  /** Returns a view of what has been read since an offset within the current entry. */
  since(offset: number): Buffer {
    return this.buffer.subarray(offset - this.base, this.offset - this.base);
  }

  *skip(bytes: number): Reading {
    if (this.offset + bytes - this.entryOffset > LIMITS.maxRdbEntryBytes)
      throw new DumpError(`an entry has more than ${LIMITS.maxRdbEntryBytes} bytes`);
    while (this.offset + bytes > this.end) yield;
    this.offset += bytes;
  }

  *take(bytes: number): Reading<Buffer> {
    yield* this.skip(bytes);
    return this.since(this.offset - bytes);
  }

  *byte(): Reading<number> {
    while (this.offset === this.end) yield;
    return this.buffer.readUInt8(this.offset++ - this.base);
  }

  *length(): Reading<number> {
    while (this.offset === this.end) yield;
    const width = lengthWidth(this.peek());
    if (width === Infinity) throw badFormat();
    yield* this.skip(width);
    return readLength(this.buffer, this.offset - width - this.base).length;
  }

  *skipLengths(count: number): Reading {
    for (let left = count; left > 0; left--) yield* this.length();
  }

  *skipStrings(count: number): Reading {
    for (let left = count; left > 0; left--) {
      while (this.offset === this.end) yield;
      const first = this.peek();
      const bytes = lengthWidth(first) === 1 ? first : INTEGER_BYTES.get(first);
      if (bytes !== undefined) yield* this.skip(1 + bytes);
      else if (first === COMPRESSED) {
        this.offset++;
        const packedBytes = yield* this.length();
        yield* this.length();
        yield* this.skip(packedBytes);
      } else yield* this.skip(yield* this.length());
    }
  }

  /** Reads a string, and returns a copy of it. */
  *string(): Reading<Buffer> {
    const { offset } = this;
    yield* this.skipStrings(1);
    return Buffer.from(new DumpReader(this.since(offset), LIMITS.maxRdbEntryBytes).string());
  }

  private peek(): number {
    return this.buffer.readUInt8(this.offset - this.base);
  }

  private dropBefore(offset: number): void {
    this.checksum.add(this.buffer.subarray(0, offset - this.base));
    this.buffer = this.buffer.subarray(offset - this.base);
    this.base = offset;
  }
}
