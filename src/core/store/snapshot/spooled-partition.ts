/**
 * This module reads the records of one partition from the spool of a backup. Only the fragments and buckets are indexed,
 * because keys are read in the order of their segments.
 */
import { assert } from '../../../base/assert.js';
import { ByteReader } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { LIMITS } from '../../../base/limits.js';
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
  readonly hasKeys: boolean;
  readonly hasNumbered: boolean;
}

export interface SpooledCut extends PartitionCut {
  /** The encoded positions of its segments. As objects, those of a large cache would be slow to send to a thread. */
  readonly directory: Uint8Array;
}

export function encodeDirectoryEntry(directory: ByteWriter, number: number, segment: SpooledSegment): void {
  const { liveAt, recordsAt, end, hasKeys, hasNumbered } = segment;
  directory
    .varint(number)
    .varint(liveAt)
    .varint(recordsAt - liveAt)
    .varint(end - recordsAt);
  directory.uint8(Number(hasKeys)).uint8(Number(hasNumbered));
}

/** Returns the segments by number, in the order of the spool. */
function decodeDirectory(directory: Uint8Array): ReadonlyMap<number, SpooledSegment> {
  const segments = new Map<number, SpooledSegment>();
  for (const reader = new ByteReader(directory); reader.remaining > 0;) {
    const [number, liveAt] = [reader.varint(), reader.varint()];
    const recordsAt = liveAt + reader.varint();
    const end = recordsAt + reader.varint();
    assert(!segments.has(number), 'a segment arrives once');
    segments.set(number, { liveAt, recordsAt, end, hasKeys: reader.uint8() > 0, hasNumbered: reader.uint8() > 0 });
  }
  return segments;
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
/** The longest header of a record (segments/record.ts). */
const MAX_HEADER_BYTES = 25;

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
  private readonly segments: ReadonlyMap<number, SpooledSegment>;
  private readonly scratch = new Uint8Array(FIRST_READ_BYTES + LIMITS.maxKeyBytes);
  private isIndexed = false;

  constructor(cut: SpooledCut, { hash, layout, contents, spool }: SpooledPartitionDeps) {
    this.cut = cut;
    this.hash = hash;
    this.table = { layout };
    this.contents = contents;
    this.spool = spool;
    this.segments = decodeDirectory(cut.directory);
  }

  /**
   * Yields the segments that have keys and begin in this range of the partition's `sizeBytes`. Each is borrowed until the
   * next is requested.
   */
  *segmentsWithKeys(from: number, to: number): Generator<LiveRecords, void> {
    const buffer = new ByteWriter();
    let at = 0;
    for (const segment of this.segments.values()) {
      if (segment.hasKeys && at >= from && at < to) yield this.readSegment(segment, buffer);
      at += segment.end - segment.recordsAt;
    }
  }

  /** Call it before the first lookup. A partition without large values never needs its index. */
  requireIndex(): void {
    if (this.isIndexed) return;
    this.isIndexed = true;
    const buffer = new ByteWriter();
    for (const [number, segment] of this.segments) {
      if (!segment.hasNumbered) continue;
      for (const records = this.readSegment(segment, buffer); records.next();) {
        const { kind, bytes, keyStart, keyEnd, version } = records.record;
        if (!isNumbered(kind)) continue;
        const tag = this.hash.fragmentTag(this.hash.keyTag(bytes, keyStart, keyEnd), version, records.record.number);
        this.index.insert(tag, locationAt(number, records.offset));
      }
    }
  }

  keyTag(key: Uint8Array): number {
    return this.hash.keyTag(key, 0, key.length);
  }

  findFragment(key: Uint8Array, keyTag: number, version: number, number: number): Location {
    const { found, scratch, spool } = this;
    const firstBytes = Math.max(FIRST_READ_BYTES, MAX_HEADER_BYTES + key.length);
    const location = this.locate(key, this.hash.fragmentTag(keyTag, version, number), version, number, firstBytes);
    if (location === 0) return 0;
    const bytes = new Uint8Array(found.sizeBytes);
    bytes.set(scratch.subarray(0, Math.min(firstBytes, bytes.length)));
    if (bytes.length > firstBytes)
      spool.readSync(bytes.subarray(firstBytes), this.segmentAt(location).recordsAt + offsetOf(location) + firstBytes);
    found.read(bytes, 0);
    return location;
  }

  /** Works like `findFragment`, but reads no value, so that `found` is unusable afterwards. */
  hasFragment(key: Uint8Array, tag: number, version: number, number: number): boolean {
    return this.locate(key, tag, version, number, MAX_HEADER_BYTES + key.length) !== 0;
  }

  /** Leaves the first `firstBytes` of the record in `scratch`, and describes them in `found`. */
  private locate(key: Uint8Array, tag: number, version: number, number: number, firstBytes: number): Location {
    assert(this.isIndexed, 'a partition is indexed before a lookup');
    const { found, scratch, index } = this;
    for (let location = index.first(tag); location !== 0; location = index.next(tag)) {
      const { recordsAt, end } = this.segmentAt(location);
      const at = recordsAt + offsetOf(location);
      this.spool.readSync(scratch.subarray(0, Math.min(firstBytes, end - at)), at);
      found.read(scratch, 0);
      if (found.isPartOf(key, version, number)) return location;
    }
    return 0;
  }

  private segmentAt(location: Location): SpooledSegment {
    const segment = this.segments.get(segmentOf(location));
    assert(segment !== undefined, 'an indexed segment is in the spool');
    return segment;
  }

  /** Each call returns new views, by which RecordContents tells segments apart. */
  private readSegment({ liveAt, recordsAt, end }: SpooledSegment, buffer: ByteWriter): LiveRecords {
    buffer.clear();
    const bytes = buffer.take(end - liveAt);
    this.spool.readSync(bytes, liveAt);
    return new LiveRecords({ live: bytes, bytes: bytes.subarray(recordsAt - liveAt) });
  }
}
