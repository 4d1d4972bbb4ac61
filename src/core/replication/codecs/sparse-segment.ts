/**
 * Encodes the bytes of a released segment without the records that its own entry has moved, and therefore already
 * carries (docs/internals/replication.md, I146). Integers are varints.
 *
 *   sparse := distance count (literal gap length)* literal       a literal is a length and that many bytes
 *
 * `distance` leads back from the first byte of `sparse` to the first moved record. Each piece is a literal followed by
 * `length` bytes of the entry, which begin `gap` bytes after those of the piece before.
 */
import { type ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { setBytes } from '../../../base/bytes.js';
import { type Location, offsetOf, segmentOf, STANDARD_LAYOUT } from '../../store/segments/layout.js';

interface MovedRecord {
  /** The record's offset in its segment, and that of its copy among the entry's commands. */
  readonly offset: number;
  readonly at: number;
  readonly length: number;
}

/** Remembers where an entry has the records of the segment that is being emptied. */
export class MovedRecords {
  /** The number of that segment, or 0. Read-only for other classes. */
  segment = 0;
  /** In ascending order of their offsets. */
  private readonly records: MovedRecord[] = [];

  add(from: Location, at: number, length: number): void {
    const offset = offsetOf(from);
    if (segmentOf(from) !== this.segment || offset <= (this.records.at(-1)?.offset ?? -1)) this.clear();
    this.segment = segmentOf(from);
    this.records.push({ offset, at, length });
  }

  /** Must be called when the entry ends, or the segment is replaced. */
  clear(): void {
    this.segment = this.records.length = 0;
  }

  /** Appends the segment's bytes to the commands that have its moves. */
  write(writer: ByteWriter, bytes: Uint8Array): void {
    let [written, copiedTo] = [0, this.records[0]?.at ?? 0];
    writer.varint(writer.length - copiedTo).varint(this.records.length);
    for (const { offset, at, length } of this.records) {
      writer
        .lengthAndBytes(bytes.subarray(written, offset))
        .varint(at - copiedTo)
        .varint(length);
      written = offset + length;
      copiedTo = at + length;
    }
    writer.lengthAndBytes(bytes.subarray(written));
    this.clear();
  }
}

let assembled: Uint8Array | undefined;

/**
 * Returns the segment's bytes, which are valid until the next call.
 * @param reader It reads `entry` to its end.
 * @param isWanted If it is false, the bytes are only skipped, and the result has no meaning.
 * @throws MalformedBytes
 */
export function readSparseSegment(reader: ByteReader, entry: Uint8Array, isWanted: boolean): Uint8Array {
  const segment = (assembled ??= new Uint8Array(STANDARD_LAYOUT.largestBytes));
  const start = entry.length - reader.remaining;
  let [length, at] = [0, start - reader.varint()];
  const append = (from: number, count: number): void => {
    if (length + count > segment.length) throw new MalformedBytes('a released segment is too long');
    if (isWanted && count > 0) setBytes(segment, entry.subarray(from, from + count), length);
    length += count;
  };
  const appendLiteral = (): void => {
    const count = reader.varint();
    reader.skip(count);
    append(entry.length - reader.remaining - count, count);
  };
  for (let left = reader.varint(); left > 0; left--) {
    appendLiteral();
    at += reader.varint();
    const count = reader.varint();
    if (at < 0 || at + count > start) throw new MalformedBytes('a release refers to bytes outside its entry');
    append(at, count);
    at += count;
  }
  appendLiteral();
  return segment.subarray(0, length);
}
