/** Reads the keys of a collected capture from its spool, one partition at a time (docs/internals/backup.md). */
import { toLatin1 } from '../../base/bytes.js';
import { OmissionReport } from '../../base/omission-report.js';
import { ValueCompressor } from '../../core/compression/value-compressor.js';
import type { Zstandard } from '../../core/compression/zstandard.js';
import { RecordContents } from '../../core/store/compression/record-contents.js';
import { databaseOf, nameOf, displayName } from '../../core/store/databases.js';
import { seedOfCluster, SipKeyHash } from '../../core/store/index/key-hash.js';
import { type SegmentLayout, STANDARD_LAYOUT } from '../../core/store/segments/layout.js';
import { isHead, RECORD_HEAD, RECORD_VALUE, type RecordView } from '../../core/store/segments/record.js';
import {
  isKeyAt,
  LiveRecords,
  SpooledPartition,
  type SpooledSegment,
} from '../../core/store/snapshot/spooled-partition.js';
import type { Collected, Spool } from '../../service/collect-capture.js';
import { isPartialCopy } from '../../service/whole-collections.js';
import { librarySourcesOf } from '../program/library.js';
import { writeValue } from '../rdb/codecs.js';
import type { BackLengths } from '../rdb/packed-lists.js';
import { RdbWriter } from '../rdb/rdb-writer.js';
import type { CapturedKey, RdbFormat, RdbSource } from '../rdb/write-rdb.js';
import { ENCODINGS, type ValueSource, sourceOf } from '../rdb/write-values.js';
import { isComplete, largeString, SpooledCollection } from './spooled-values.js';
import { documentOf } from '../../core/store/data-types.js';

export class SpooledCapture implements RdbSource {
  readonly moment: Collected['moment'];
  readonly atMs: number;
  readonly keyCount: number;
  readonly libraries: readonly string[];
  readonly groupsWithLoss: readonly number[];
  private readonly collected: Collected;
  private readonly spool: Spool;
  private readonly layout: SegmentLayout;
  private readonly contents: RecordContents;

  /** Takes ownership of the spool. */
  constructor(collected: Collected, spool: Spool, zstandard: Zstandard, layout = STANDARD_LAYOUT) {
    this.collected = collected;
    this.spool = spool;
    this.layout = layout;
    this.moment = collected.moment;
    this.atMs = Math.max(...collected.partitions.map(({ timeMs, clockOffsetMs }) => timeMs - clockOffsetMs));
    this.keyCount = collected.keyCount;
    this.libraries = librarySourcesOf(collected.registry.entries);
    this.groupsWithLoss = collected.plan.groupsWithLoss;
    const compressor = new ValueCompressor(zstandard);
    compressor.take(collected.dictionaries, 0);
    this.contents = new RecordContents(compressor);
  }

  async *keys(omissions = new OmissionReport()): AsyncGenerator<CapturedKey> {
    for await (const batch of this.batches(omissions)) for (const key of batch) if (key !== undefined) yield key;
  }

  async *batches(omissions: OmissionReport): AsyncGenerator<Iterable<CapturedKey | undefined>> {
    const { collected, spool, layout, contents } = this;
    const hash = new SipKeyHash(seedOfCluster(collected.plan.clusterId));
    for (const cut of collected.partitions) {
      const partition = new SpooledPartition(cut, { hash, layout, contents, spool });
      for (const [number, segment] of cut.segments)
        if (segment.hasNumbered) partition.indexSegment(number, await this.read(segment));
      for (const segment of cut.segments.values()) yield this.keysIn(partition, await this.read(segment), omissions);
    }
  }

  close(): Promise<void> {
    return this.spool.close();
  }

  private async read({ liveAt, recordsAt, end }: SpooledSegment): Promise<LiveRecords> {
    const bytes = new Uint8Array(end - liveAt);
    await this.spool.read(bytes, liveAt);
    return new LiveRecords({ live: bytes, bytes: bytes.subarray(recordsAt - liveAt) });
  }

  private *keysIn(
    partition: SpooledPartition,
    records: LiveRecords,
    omissions: OmissionReport,
  ): Generator<CapturedKey | undefined, void, undefined> {
    const { cut } = partition;
    const { record } = records;
    while (records.next()) {
      if (!isKeyAt(cut, record)) continue;
      const key = record.key();
      const expiresAtMs = record.expiresAtMs === 0 ? null : record.expiresAtMs - cut.clockOffsetMs;
      const value = this.valueOf(partition, record);
      const isCollection = value instanceof SpooledCollection;
      if (isCollection && expiresAtMs !== null && isPartialCopy(toLatin1(key)))
        omissions.addTolerated('leftover', displayName(key), 'it is a temporary key of an unfinished command');
      else if (isHead(record.kind) && !(yield* isComplete(partition, record)))
        omissions.addTolerated('leftover', displayName(key), 'it is partly evicted or lost, and counts as missing');
      else if (!isCollection || !value.hasExpiringFields || value.fields().next().done !== true)
        yield new SpooledKey(key, expiresAtMs, value);
    }
  }

  private valueOf(partition: SpooledPartition, record: RecordView): ValueSource {
    if (record.kind !== RECORD_VALUE && record.kind !== RECORD_HEAD) return new SpooledCollection(partition, record);
    const type = documentOf(record.number);
    if (record.kind === RECORD_HEAD) return { ...largeString(partition, record), ...(type && { type }) };
    return type === undefined ? this.contents.of(record) : sourceOf(type, this.contents.of(record));
  }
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
