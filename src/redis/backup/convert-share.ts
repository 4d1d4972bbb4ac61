/** Converts a share of a capture to the keys of an RDB file (docs/internals/backup.md). */
import type { OmissionReport } from '../../base/omission-report.js';
import type { ValueCompressor } from '../../core/compression/value-compressor.js';
import { MARK_BYTE } from '../../protocol/databases.js';
import { RECORD_VALUE, type RecordView } from '../../core/store/segments/record.js';
import { isKeyAt, type LiveRecords, type PartitionCut } from '../../core/store/snapshot/spooled-partition.js';
import { TYPE } from '../rdb/rdb-types.js';
import type { RdbWriter } from '../rdb/rdb-writer.js';
import { KeyWriter, type RdbFormat } from '../rdb/write-rdb.js';
import { keyAt, type SpooledKeys } from './spooled-keys.js';

/** A chunk ends after the key with which it reaches this size, or within a key at twice the size. */
export const CHUNK_BYTES = 384 * 1024;

export interface KeyChunk {
  readonly bytes: Uint8Array;
  /** The number of keys that end in it. */
  readonly keys: number;
  /** If so, the chunk of another share may follow, because the next one selects its database. */
  readonly endsKey: boolean;
}

/** Each chunk is borrowed until the next is requested. The last one ends a key. */
export function* convertShare(
  source: SpooledKeys,
  format: RdbFormat,
  omissions: OmissionReport,
): Generator<KeyChunk, void> {
  const writer = new KeyWriter(format, omissions);
  const { out } = writer;
  function* flush(endsKey: boolean): Generator<KeyChunk, void> {
    yield { bytes: out.written(), keys: writer.keys, endsKey };
    writer.clear(endsKey);
  }
  for (const [partition, records] of source.segments()) {
    while (writeStrings(writer, partition.cut, records, source.compressor)) {
      const { record } = records;
      let wasSplit = false;
      const key = isPlainString(record) ? undefined : keyAt(partition, record, omissions);
      for (const _ of key === undefined ? [] : writer.write(key)) {
        if (out.length < 2 * CHUNK_BYTES) continue;
        yield* flush(false);
        wasSplit = true;
      }
      // The other shares wait for the end of a split key.
      if (wasSplit || out.length >= CHUNK_BYTES) yield* flush(true);
    }
  }
  if (out.length > 0) yield* flush(true);
}

/** Returns whether a record is a whole string of database 0. */
function isPlainString({ kind, number, bytes, keyStart }: RecordView): boolean {
  return kind === RECORD_VALUE && number === 0 && bytes[keyStart] !== MARK_BYTE;
}

/**
 * The fast path, which copies or decompresses plain strings from their records to the output, without objects for them.
 * It stops after the string that fills a chunk, or at any other key, and returns false at the end of the segment.
 */
function writeStrings(
  writer: KeyWriter,
  cut: PartitionCut,
  records: LiveRecords,
  compressor: ValueCompressor,
): boolean {
  const { record } = records;
  const { out } = writer;
  while (records.next()) {
    if (!isKeyAt(cut, record)) continue;
    if (!isPlainString(record)) return true;
    writer.select(0);
    writer.beginValue(record.expiresAtMs === 0 ? null : record.expiresAtMs - cut.clockOffsetMs);
    writeString(out, record, compressor);
    writer.keys++;
    if (out.length >= CHUNK_BYTES) return true;
  }
  return false;
}

function writeString(out: RdbWriter, record: RecordView, compressor: ValueCompressor): void {
  const { bytes, keyStart, keyEnd, valueEnd } = record;
  out
    .uint8(TYPE.string)
    .count(keyEnd - keyStart)
    .range(bytes, keyStart, keyEnd - keyStart)
    .count(record.contentBytes);
  if (record.isCompressed) compressor.decompress(bytes, keyEnd, valueEnd, out);
  else out.range(bytes, keyEnd, valueEnd - keyEnd);
}
