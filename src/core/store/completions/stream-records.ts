/** Holds the completion records of one stream. They share a buffer, so that a write leaves no objects to collect. */
import { ByteReader } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import type { WriteId } from '../../../protocol/write-ids.js';

const OBJECT_BYTES = 512;
/** The memory of a large reply's own buffer and map entry. */
const LARGE_OVERHEAD_BYTES = 320;

export class StreamRecords {
  /** The table's tick of the last record. */
  lastTick = 0;
  /** (sequence(varint) reply(length, bytes))*, in the order of the log. A large reply is empty here. */
  private readonly records = new ByteWriter(32);
  private large: Map<number, Uint8Array> | undefined;
  private largeBytes = 0;
  /** The highest recorded sequence number. Callers only read it. */
  highest = -1;
  private compactAtBytes = THRESHOLDS.compactedCompletionBytes;

  /** The estimated memory. */
  get bytes(): number {
    return OBJECT_BYTES + this.records.capacity + this.largeBytes + (this.large?.size ?? 0) * LARGE_OVERHEAD_BYTES;
  }

  /** Copies the reply from the next `count` bytes of `source`. */
  add({ sequence, acknowledged }: WriteId, source: ByteReader, count: number): void {
    const { records } = this;
    if (acknowledged > this.highest) records.reset();
    else if (records.length > this.compactAtBytes) this.compact(acknowledged);
    if (this.largeBytes > 0) this.dropLargeBelow(acknowledged);
    this.highest = Math.max(this.highest, sequence);
    records.varint(sequence).varint(count > THRESHOLDS.inlineCompletionBytes ? 0 : count);
    if (count <= THRESHOLDS.inlineCompletionBytes) return source.copyTo(records, count);
    this.largeBytes += count - (this.large?.get(sequence)?.length ?? 0);
    (this.large ??= new Map()).set(sequence, source.raw(count).slice());
  }

  /** Returns the borrowed replies by sequence number. A later one replaces an earlier, as the steps of a flush do. */
  replies(): Map<number, Uint8Array> {
    const replies = new Map<number, Uint8Array>();
    for (const reader = new ByteReader(this.records.written()); reader.remaining > 0;) {
      const [sequence, inline] = [reader.varint(), reader.lengthAndBytes()];
      replies.set(sequence, this.large?.get(sequence) ?? inline);
    }
    return replies;
  }

  /** Drops large replies, and keeps their records. */
  dropLarge(isDropped: (sequence: number) => boolean): void {
    for (const [sequence, { length }] of this.large ?? [])
      if (isDropped(sequence) && this.large?.delete(sequence) === true) this.largeBytes -= length;
  }

  private dropLargeBelow(acknowledged: number): void {
    this.dropLarge((sequence) => sequence < acknowledged);
  }

  private compact(acknowledged: number): void {
    const { records } = this;
    // The writer stays behind the reader in their common buffer.
    const reader = new ByteReader(records.written());
    records.clear();
    while (reader.remaining > 0) {
      const sequence = reader.varint();
      const count = reader.varint();
      if (sequence < acknowledged) reader.skip(count);
      else reader.copyTo(records.varint(sequence).varint(count), count);
    }
    this.compactAtBytes = Math.max(THRESHOLDS.compactedCompletionBytes, 2 * records.length);
  }
}
