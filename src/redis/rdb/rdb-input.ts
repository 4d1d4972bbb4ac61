/**
 * Buffers an RDB file that arrives in chunks, and reads its primitives (dump-strings.ts). It keeps the current entry in
 * one buffer, or a large value in a temporary file. It never waits for a byte that it does not need, because a
 * replication link is silent after the file.
 */
import { LIMITS } from '../../base/limits.js';
import { Scratch, type ScratchSpace } from '../scratch/scratch.js';
import { Crc64 } from './crc64.js';
import { badFormat, DumpError, DumpReader, INTEGER_BYTES, lengthWidth, readLength } from './dump-strings.js';

/** A parser that yields whenever it needs another chunk. */
export type Parse<Result = void> = Generator<undefined, Result, undefined>;

const COMPRESSED = 0xc3;

/** Returns a copy. */
const decodeString = (encoded: Buffer): Buffer =>
  Buffer.from(new DumpReader(encoded, LIMITS.maxRdbEntryBytes).string());

export class RdbInput {
  /** The file offset of the next byte to read. */
  offset = 0;
  /** The file offset of the current entry. Earlier bytes may be dropped. */
  entryOffset = 0;
  /** The decompressed length of the longest string in the current or last value, if it is not short. */
  maxStringBytes = 0;
  /** Bytes are only appended, so views of them stay valid. */
  private buffer: Buffer = Buffer.alloc(0);
  /** The file offsets of the buffer's first byte and of the end of its content. */
  private base = 0;
  private end = 0;
  /** Covers the bytes before `base`. */
  private readonly checksum = new Crc64();
  private readonly scratch: ScratchSpace;
  /** While a value is read, the offset of its first byte that is not in `file`. */
  private valueOffset: number | undefined;
  /** The current or last value, if it is large. */
  private file: Scratch | undefined;

  constructor(scratch: ScratchSpace) {
    this.scratch = scratch;
  }

  /** Copies a chunk. */
  push(chunk: Buffer): void {
    const { valueOffset, file } = this;
    if (valueOffset !== undefined && (file !== undefined || this.offset - valueOffset > this.scratch.memoryBytes))
      this.spill(valueOffset);
    if (this.end - this.base + chunk.length > this.buffer.length) {
      this.dropBefore(Math.max(this.base, this.entryOffset));
      const bufferedBytes = this.end - this.base;
      const grown = Buffer.allocUnsafe(Math.min(2 * bufferedBytes, LIMITS.maxRdbEntryBytes) + chunk.length);
      this.buffer.copy(grown, 0, 0, bufferedBytes);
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

  /** Returns the bytes that `skip` passes. A temporary file stays open until the next value, or until `close`. */
  *value(skip: (input: RdbInput) => Parse<unknown>): Parse<Buffer | Scratch> {
    this.close();
    this.maxStringBytes = 0;
    this.valueOffset = this.offset;
    yield* skip(this);
    const value = this.file === undefined ? this.since(this.valueOffset) : this.spill(this.valueOffset);
    this.valueOffset = undefined;
    return value;
  }

  close(): void {
    this.file?.close();
    this.file = undefined;
  }

  *skip(bytes: number): Parse {
    const target = this.offset + bytes;
    if (this.valueOffset === undefined && target - this.entryOffset > LIMITS.maxRdbEntryBytes)
      throw new DumpError(`an entry has more than ${LIMITS.maxRdbEntryBytes} bytes`);
    while (target > this.end) {
      this.offset = this.end;
      yield;
    }
    this.offset = target;
  }

  *take(bytes: number): Parse<Buffer> {
    while (this.offset + bytes > this.end) yield;
    this.offset += bytes;
    return this.since(this.offset - bytes);
  }

  *byte(): Parse<number> {
    while (this.offset === this.end) yield;
    return this.buffer.readUInt8(this.offset++ - this.base);
  }

  *length(): Parse<number> {
    while (this.offset === this.end) yield;
    const width = lengthWidth(this.peek());
    if (width === Infinity) throw badFormat();
    while (this.offset + width > this.end) yield;
    this.offset += width;
    return readLength(this.buffer, this.offset - width - this.base).length;
  }

  *skipLengths(count: number): Parse {
    for (let left = count; left > 0; left--) yield* this.length();
  }

  /**
   * The fast path for an entry that is a byte and two strings, and has arrived in full. It returns a copy of the first
   * string, and the second like `value`. For any other entry it returns undefined, and does not move.
   */
  tryPair(opcode: number): readonly [name: Buffer, value: Buffer] | undefined {
    const { offset } = this;
    if (offset === this.end || this.peek() !== opcode) return undefined;
    this.offset++;
    const valueOffset = this.trySkipString() ? this.offset : undefined;
    this.maxStringBytes = 0;
    if (valueOffset === undefined || !this.trySkipString()) return void (this.offset = offset);
    this.close();
    return [
      decodeString(this.buffer.subarray(offset + 1 - this.base, valueOffset - this.base)),
      this.since(valueOffset),
    ];
  }

  /** Returns false, and does not move, unless the next string has arrived in full. */
  private trySkipString(): boolean {
    const { buffer, base, end } = this;
    let at = this.offset - base;
    const first = buffer[at] ?? 0;
    let storedBytes = INTEGER_BYTES.get(first);
    let length = 0;
    if (storedBytes !== undefined || first === COMPRESSED) at++;
    for (let lengths = storedBytes !== undefined ? 0 : first === COMPRESSED ? 2 : 1; lengths > 0; lengths--) {
      if (base + at + lengthWidth(buffer[at] ?? 0) > end) return false;
      ({ length, next: at } = readLength(buffer, at));
      storedBytes ??= length;
    }
    const target = base + at + (storedBytes ?? 0);
    if (target > end) return false;
    this.offset = target;
    this.maxStringBytes = Math.max(this.maxStringBytes, length);
    return true;
  }

  *skipStrings(count: number): Parse {
    for (let left = count; left > 0; left--) {
      if (this.trySkipString()) continue;
      while (this.offset === this.end) yield;
      const first = this.peek();
      const bytes = lengthWidth(first) === 1 ? first : INTEGER_BYTES.get(first);
      if (bytes !== undefined) yield* this.skip(1 + bytes);
      else {
        if (first === COMPRESSED) this.offset++;
        const storedBytes = yield* this.length();
        const length = first === COMPRESSED ? yield* this.length() : storedBytes;
        this.maxStringBytes = Math.max(this.maxStringBytes, length);
        yield* this.skip(storedBytes);
      }
    }
  }

  /** Reads a string, and returns a copy of it. */
  *string(): Parse<Buffer> {
    const { offset } = this;
    yield* this.skipStrings(1);
    return decodeString(this.since(offset));
  }

  private peek(): number {
    return this.buffer.readUInt8(this.offset - this.base);
  }

  /** Moves what has been read of the value to its file. */
  private spill(valueOffset: number): Scratch {
    const file = (this.file ??= new Scratch({ ...this.scratch, memoryBytes: 0 }));
    file.append(this.since(valueOffset));
    this.valueOffset = this.offset;
    this.dropBefore(this.offset);
    return file;
  }

  private dropBefore(offset: number): void {
    this.checksum.add(this.buffer.subarray(0, offset - this.base));
    this.buffer = this.buffer.subarray(offset - this.base);
    this.base = offset;
  }
}
