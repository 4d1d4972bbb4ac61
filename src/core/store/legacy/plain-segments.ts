/**
 * This module converts cut segments for the collector of release 0.4.0, which knows neither Zstandard nor moved keys
 * (docs/internals/backup.md, I82). Records find each other by key and number, so they may be placed in new segments.
 * Those have no gaps, which makes their total size known in advance.
 */
import { DcacheError } from '../../../base/errors.js';
import type { ValueCompressor } from '../../compression/value-compressor.js';
import { hashBytes } from '../segments/byte-hash.js';
import { MAX_SEGMENTS, SPAN_BYTES, STANDARD_LAYOUT } from '../segments/layout.js';
import { type DeadKeys, isDeadKey, recordBytes, type RecordView, writeRecord } from '../segments/record.js';
import { setBit } from '../segments/segment.js';
import type { CutSegment } from '../snapshot/cut-segments.js';
import { LiveRecords } from '../snapshot/spooled-partition.js';

const SEGMENT_BYTES = STANDARD_LAYOUT.largestBytes;

/** The conversion of one partition. */
export class PlainSegments {
  /** The converted size of the segments that have been measured. */
  sizeBytes = 0;
  private readonly dead: DeadKeys;
  private readonly compressor: ValueCompressor;
  private count = 0;

  /** @param compressor It must keep the dictionaries of the cut. */
  constructor(dead: DeadKeys, compressor: ValueCompressor) {
    this.dead = dead;
    this.compressor = compressor;
  }

  measure(segment: CutSegment): void {
    for (const record of this.recordsOf(segment)) this.sizeBytes += plainBytesOf(record);
  }

  /** Converts a segment lazily, because it may grow a thousandfold. Its bytes must not change meanwhile. */
  *convert(segment: CutSegment): Generator<CutSegment, void> {
    const records = this.recordsOf(segment);
    for (let record = records.next().value; record !== undefined;) {
      const bytes = new Uint8Array(SEGMENT_BYTES);
      const live = new Uint8Array(SEGMENT_BYTES / SPAN_BYTES / 8);
      let end = 0;
      for (; record !== undefined && end + plainBytesOf(record) <= SEGMENT_BYTES; record = records.next().value) {
        const { kind, version, expiresAtMs, number, keyEnd, valueEnd } = record;
        const value = record.isCompressed ? this.compressor.decompress(record.bytes, keyEnd, valueEnd) : record.value();
        setBit(live, end);
        end += writeRecord(bytes, end, kind, record.key(), value, version, expiresAtMs, number);
      }
      if (++this.count > MAX_SEGMENTS) {
        const message = 'without compression, a partition is too large for this release of `dcache backup`';
        throw new DcacheError('INVALID_ARGUMENT', `${message}; use that of the nodes`);
      }
      const checksum = hashBytes(bytes, end, 0);
      yield { ...segment, number: this.count, liveBytes: end, checksum, live, bytes: bytes.subarray(0, end) };
    }
  }

  private *recordsOf(segment: CutSegment): Generator<RecordView, undefined> {
    for (const records = new LiveRecords(segment); records.next();)
      if (!isDeadKey(this.dead, records.record)) yield records.record;
  }
}

function plainBytesOf({ kind, keyStart, keyEnd, contentBytes, expiresAtMs }: RecordView): number {
  return recordBytes(kind, keyEnd - keyStart, contentBytes, expiresAtMs > 0);
}
