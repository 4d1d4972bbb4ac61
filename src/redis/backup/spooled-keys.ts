/** Reads keys from the spool of a capture, in any thread (docs/internals/backup.md). */
import { toLatin1 } from '../../base/bytes.js';
import type { OmissionReport } from '../../base/omission-report.js';
import { type NumberedDictionary, ValueCompressor } from '../../core/compression/value-compressor.js';
import type { Zstandard } from '../../core/compression/zstandard.js';
import { RecordContents } from '../../core/store/compression/record-contents.js';
import { documentOf } from '../../protocol/data-types.js';
import { databaseOf, displayName, nameOf } from '../../protocol/databases.js';
import { seedOfCluster, SipKeyHash } from '../../core/store/index/key-hash.js';
import { type SegmentLayout, STANDARD_LAYOUT } from '../../core/store/segments/layout.js';
import { isHead, RECORD_HEAD, RECORD_VALUE, type RecordView } from '../../core/store/segments/record.js';
import {
  type LiveRecords,
  type SpooledCut,
  SpooledPartition,
  type SpooledPartitionDeps,
} from '../../core/store/snapshot/spooled-partition.js';
import { isPartialCopy } from '../../service/whole-collections.js';
import { writeValue } from '../rdb/codecs.js';
import type { BackLengths } from '../rdb/packed-lists.js';
import { RdbWriter } from '../rdb/rdb-writer.js';
import type { CapturedKey, RdbFormat } from '../rdb/write-rdb.js';
import { ENCODINGS, sourceOf, type ValueSource } from '../rdb/write-values.js';
import { isComplete, largeString, SpooledCollection } from './spooled-values.js';

/** The keys that begin in a range of a capture's segments, as plain data that can be sent to another thread. */
export interface CaptureShare {
  readonly clusterId: string;
  readonly dictionaries: readonly NumberedDictionary[];
  /** The ranges refer to the `sizeBytes` of their cut, and may exceed them. */
  readonly ranges: readonly { readonly cut: SpooledCut; readonly from: number; readonly to: number }[];
}

export interface SpooledKeysDeps extends Pick<SpooledPartitionDeps, 'spool'> {
  readonly zstandard: Zstandard;
  readonly layout?: SegmentLayout | undefined;
}

export class SpooledKeys {
  readonly compressor: ValueCompressor;
  private readonly share: CaptureShare;
  private readonly deps: SpooledPartitionDeps;

  constructor(share: CaptureShare, { spool, zstandard, layout = STANDARD_LAYOUT }: SpooledKeysDeps) {
    this.share = share;
    this.compressor = new ValueCompressor(zstandard);
    this.compressor.take(share.dictionaries, 0);
    const hash = new SipKeyHash(seedOfCluster(share.clusterId));
    this.deps = { hash, layout, spool, contents: new RecordContents(this.compressor) };
  }

  /** Each segment is borrowed until the next is requested. Only one partition's index exists at a time. */
  *segments(): Generator<readonly [SpooledPartition, LiveRecords], void> {
    for (const { cut, from, to } of this.share.ranges) {
      const partition = new SpooledPartition(cut, this.deps);
      for (const records of partition.segmentsWithKeys(from, to)) yield [partition, records];
    }
  }
}

/** Returns the key that a record begins (`isKeyAt`), or undefined if a backup omits it. */
export function keyAt(
  partition: SpooledPartition,
  record: RecordView,
  omissions: OmissionReport,
): CapturedKey | undefined {
  if (isHead(record.kind)) partition.requireIndex();
  const key = record.key();
  const expiresAtMs = record.expiresAtMs === 0 ? null : record.expiresAtMs - partition.cut.clockOffsetMs;
  const value = valueOf(partition, record);
  const isCollection = value instanceof SpooledCollection;
  if (isCollection && expiresAtMs !== null && isPartialCopy(toLatin1(key)))
    omissions.addTolerated('leftover', displayName(key), 'it is a temporary key of an unfinished command');
  else if (isHead(record.kind) && !isComplete(partition, record))
    omissions.addTolerated('leftover', displayName(key), 'it is partly evicted or lost, and counts as missing');
  else if (!isCollection || !value.hasExpiringFields || value.fields().next().done !== true)
    return new SpooledKey(key, expiresAtMs, value);
  return undefined;
}

function valueOf(partition: SpooledPartition, record: RecordView): ValueSource {
  if (record.kind !== RECORD_VALUE && record.kind !== RECORD_HEAD) return new SpooledCollection(partition, record);
  const type = documentOf(record.number);
  if (record.kind === RECORD_HEAD) return { ...largeString(partition, record), ...(type && { type }) };
  return type === undefined ? partition.contents.of(record) : sourceOf(type, partition.contents.of(record));
}

class SpooledKey implements CapturedKey {
  readonly database: number;
  readonly name: Uint8Array;
  readonly expiresAtMs: number | null;
  readonly value: ValueSource;

  constructor(key: Uint8Array, expiresAtMs: number | null, value: ValueSource) {
    this.database = databaseOf(key);
    this.name = nameOf(key);
    this.expiresAtMs = expiresAtMs;
    this.value = value;
  }

  *encode(format: RdbFormat, form?: BackLengths): Generator<Uint8Array> {
    const out = new RdbWriter(64);
    for (const _ of writeValue(out, this.value, { ...ENCODINGS[format], ...form }))
      if (out.length > 0) yield out.finishView();
    if (out.length > 0) yield out.finishView();
  }

  *expiringFields(): Generator<readonly [name: Uint8Array, atMs: number]> {
    if (!(this.value instanceof SpooledCollection) || !this.value.hasExpiringFields) return;
    for (const { name, expiresAtMs } of this.value.fields()) if (expiresAtMs !== undefined) yield [name, expiresAtMs];
  }
}
