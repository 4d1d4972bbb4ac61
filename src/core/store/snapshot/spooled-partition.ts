/**
 * This module reads the records of one partition from the spool of a backup. Only the fragments and buckets are indexed,
 * because keys are read in the order of their segments.
 */
import { assert } from '../../../base/assert.js';
import type { RecordContents } from '../compression/record-contents.js';
import { HashIndex } from '../index/hash-index.js';
import type { KeyHash } from '../index/key-hash.js';
import { type Location, locationAt, offsetOf, type SegmentLayout, segmentOf } from '../segments/layout.js';
import type { RecordSource } from '../segments/partition-store.js';
import { type DeadKeys, isDeadKey, isKeyRecord, isNumbered, RecordView } from '../segments/record.js';
import { bitAt } from '../segments/segment.js';
import { type CutSegment, damagedSegment } from './cut-segments.js';

/** The state of a partition at its cut, apart from its segments. */
export interface PartitionCut extends DeadKeys {
  readonly partition: number;
  readonly sizeBytes: number;
  /** The log time, and how far it is ahead of the wall clock (log/log-clock.ts). */
  readonly timeMs: number;
  readonly clockOffsetMs: number;
}

/** The positions of a segment in the spool. Its live bitmap precedes its records. */
export interface SpooledSegment {
  readonly liveAt: number;
  readonly recordsAt: number;
  readonly end: number;
  readonly hasNumbered: boolean;
}

export interface SpooledCut extends PartitionCut {
  /** The segments by number. */
  readonly segments: ReadonlyMap<number, SpooledSegment>;
}

/** Iterates over the live records of a segment. */
export class LiveRecords {
  readonly record = new RecordView();
  offset = 0;
  private readonly live: Uint8Array;
  private readonly bytes: Uint8Array;

  constructor({ live, bytes }: Pick<CutSegment, 'live' | 'bytes'>) {
    this.live = live;
    this.bytes = bytes;
  }

  next(): boolean {
    while ((this.offset += this.record.sizeBytes) < this.bytes.length) {
      this.record.read(this.bytes, this.offset);
      if (bitAt(this.live, this.offset)) return true;
    }
    return false;
  }
}

/** Returns whether a live record begins a key that was neither flushed nor expired at the cut. */
export function isKeyAt(cut: PartitionCut, record: RecordView): boolean {
  const { kind, expiresAtMs } = record;
  return isKeyRecord(kind) && !isDeadKey(cut, record) && (expiresAtMs === 0 || expiresAtMs > cut.timeMs);
}

/** @throws DcacheError CHECKSUM_MISMATCH if the live bitmap does not match the records. */
export function surveySegment(cut: PartitionCut, segment: CutSegment): { keys: number; hasNumbered: boolean } {
  let [keys, liveBytes, hasNumbered] = [0, 0, false];
  for (const records = new LiveRecords(segment); records.next();) {
    const { record } = records;
    liveBytes += record.sizeBytes;
    hasNumbered ||= isNumbered(record.kind);
    if (isKeyAt(cut, record)) keys++;
  }
  if (liveBytes !== segment.liveBytes) throw damagedSegment(segment);
  return { keys, hasNumbered };
}

/** Most buckets fit in this many bytes, so they take one read. */
const FIRST_READ_BYTES = 4096;

export interface SpooledPartitionDeps {
  readonly hash: KeyHash;
  readonly layout: SegmentLayout;
  readonly contents: RecordContents;
  readonly spool: { readSync(target: Uint8Array, at: number): void };
}

/** Every record that a lookup finds has its own memory, so views of it stay valid. */
export class SpooledPartition implements RecordSource {
  readonly cut: SpooledCut;
  readonly hash: KeyHash;
  readonly table: RecordSource['table'];
  readonly index = new HashIndex();
  readonly found = new RecordView();
  readonly contents: RecordContents;
  /** All segments are present, and were verified when they arrived. */
  readonly unsettled = 0;
  readonly isVerified = (): boolean => true;
  readonly isReadable = this.isVerified;
  private readonly spool: SpooledPartitionDeps['spool'];
  private readonly scratch = new Uint8Array(FIRST_READ_BYTES);

  constructor(cut: SpooledCut, { hash, layout, contents, spool }: SpooledPartitionDeps) {
    this.cut = cut;
    this.hash = hash;
    this.table = { layout };
    this.contents = contents;
    this.spool = spool;
  }

  indexSegment(number: number, records: LiveRecords): void {
    const { record } = records;
    while (records.next()) {
      if (!isNumbered(record.kind)) continue;
      const tag = this.hash.fragmentTag(this.keyTag(record.key()), record.version, record.number);
      this.index.insert(tag, locationAt(number, records.offset));
    }
  }

  keyTag(key: Uint8Array): number {
    return this.hash.keyTag(key, 0, key.length);
  }

  findFragment(key: Uint8Array, keyTag: number, version: number, number: number): Location {
    const tag = this.hash.fragmentTag(keyTag, version, number);
    for (let location = this.index.first(tag); location !== 0; location = this.index.next(tag)) {
      this.read(location);
      if (this.found.isPartOf(key, version, number)) return location;
    }
    return 0;
  }

  private read(location: Location): void {
    const { found, scratch, spool } = this;
    const segment = this.cut.segments.get(segmentOf(location));
    assert(segment !== undefined, 'an indexed segment is in the spool');
    const at = segment.recordsAt + offsetOf(location);
    spool.readSync(scratch.subarray(0, segment.end - at), at);
    found.read(scratch, 0);
    const bytes = new Uint8Array(found.sizeBytes);
    if (bytes.length > scratch.length) spool.readSync(bytes, at);
    else bytes.set(scratch.subarray(0, bytes.length));
    found.read(bytes, 0);
  }
}
