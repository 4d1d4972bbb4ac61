/**
 * This module has the commands that change the segments and the index of one store, which record-lookup.ts reads.
 * Every location is given by the caller, and nothing is decided here. Replicas that execute the same commands hold
 * byte-identical stores with the same `hashOfPartition`, although their underlying memory, index growth phase and pins
 * differ.
 *
 * Appending bytes to an open segment (`append`, `appendCopy`, `appendMove`) and making the record visible (`put`,
 * `move`) are two steps, because in ecc mode a log lies between them. `rewind` rolls back an uncommitted suffix.
 */
import { assert } from '../../../base/assert.js';
import { setBytes } from '../../../base/bytes.js';
import type { Paced } from '../../../base/paced.js';
import { ValueCompressor } from '../../compression/value-compressor.js';
import { RecordContents } from '../compression/record-contents.js';
import { sweepDueMs } from '../collections/hash-head.js';
import { Formats } from '../formats.js';
import { applyPlug, type Plug } from '../holes/plug.js';
import { Predecessors } from '../holes/predecessors.js';
import { FIRST_TAG, HashIndex, IndexCursor } from '../index/hash-index.js';
import { decodeHeadValue, hasExtents, HeadlessFragments } from './fragments.js';
import { type Location, locationAt, offsetOf, segmentOf } from './layout.js';
import type { LocationCommands } from './location-commands.js';
import {
  isDeadKey,
  copyWords,
  RECORD_FRAGMENT,
  RECORD_HEAD,
  type RecordKind,
  type RecordRefs,
  type RecordView,
  writeRecord,
} from './record.js';
import { RecordLookup } from './record-lookup.js';
import type { Head, Segment } from './segment.js';
import type { SealedListing, SegmentTable } from './segment-table.js';

/** What is needed to read a large value. The spool of a backup offers it too. */
export interface RecordSource extends Readonly<
  Pick<
    PartitionStore,
    'hash' | 'index' | 'found' | 'contents' | 'unsettled' | 'keyTag' | 'findFragment' | 'isVerified' | 'isReadable'
  >
> {
  readonly table: Pick<SegmentTable, 'layout'>;
}

export class PartitionStore extends RecordLookup implements LocationCommands {
  readonly headless = new HeadlessFragments();
  /** Empty except at a primary. They are not part of the state. */
  readonly predecessors = new Predecessors();
  /**
   * A lower bound on the earliest expiry time of every segment. It is lowered here whenever a record is placed, and
   * raised by the search for due segments. It is not part of the state: a value of 0 only costs a search.
   */
  nothingDueBeforeMs = 0;
  /** Decompresses records. The SegmentStore that decides for this store provides it, since replicas never read values. */
  contents = new RecordContents(new ValueCompressor());
  /** Keys in lower slots have moved to another partition, and are treated as flushed (I75). A primary sets it. */
  movedBelow = 0;
  /** The numbers of the segments that may hold flushed records. */
  readonly flushedIn = new Set<number>();
  /** While an entry is applied, the tag of its latest put, or what else it does. It tells an error's trigger (I167). */
  applying: number | 'maintenance' | undefined = undefined;
  /** The record that has been appended and is not visible yet, or 0. It is undefined while a segment grows. */
  private unplaced: Location | undefined = 0;
  readonly formats = new Formats();

  /**
   * Appends a record to an open segment that has space for it, copying the arguments. The record is not visible before
   * `put`.
   */
  append(
    segmentNumber: number,
    kind: RecordKind,
    key: Uint8Array,
    value: Uint8Array,
    version: number,
    expiresAtMs: number,
    fragment: number,
    sizeBytes: number,
    isCompressed = false,
  ): Location {
    const segment = this.table.get(segmentNumber);
    const at = this.grow(segment, sizeBytes);
    const written = writeRecord(segment.bytes, at, kind, key, value, version, expiresAtMs, fragment, isCompressed);
    assert(written === sizeBytes, 'a record takes the size that was planned');
    return locationAt(segmentNumber, at);
  }

  /** Appends a copy of an encoded record, as `append` does. */
  appendCopy(segmentNumber: number, record: Uint8Array): Location {
    const segment = this.table.get(segmentNumber);
    const at = this.grow(segment, record.length);
    setBytes(segment.bytes, record, at);
    return locationAt(segmentNumber, at);
  }

  /** Appends a copy of the record of `sizeBytes` at `from`, as `append` does, in order to move it. */
  appendMove(segmentNumber: number, from: Location, sizeBytes: number): Location {
    const source = this.table.get(segmentOf(from));
    const segment = this.table.get(segmentNumber);
    const at = this.grow(segment, sizeBytes);
    copyWords(source.words, offsetOf(from) >>> 2, sizeBytes >>> 2, segment.words, at >>> 2);
    return locationAt(segmentNumber, at);
  }

  private grow(segment: Segment, sizeBytes: number): number {
    this.unplaced = undefined;
    const at = this.table.grow(segment, sizeBytes);
    this.unplaced = locationAt(segment.number, at);
    return at;
  }

  /** Rolls back a record that was appended but not made visible. Returns false if the table is inconsistent (I164). */
  tryDropUnplaced(): boolean {
    const { unplaced } = this;
    if (unplaced === undefined) return false;
    if (unplaced !== 0) this.rewind(segmentOf(unplaced), offsetOf(unplaced));
    this.unplaced = 0;
    return true;
  }

  /** Rolls back and zeroes the bytes of an open segment from `length` on, which were appended but never put. */
  rewind(segmentNumber: number, length: number): void {
    this.table.rewind(segmentNumber, length);
  }

  atomically(_bytes: number, work: () => void): void {
    work();
  }

  open(number: number, head: Head = 'write'): void {
    this.table.open(number, head);
  }

  /** @param checksum The primary's checksum, if the caller verifies the bytes and computes the line sums later (I111). */
  seal(number: number, stripe: number, checksum?: number): void {
    this.table.seal(number, stripe, checksum);
    if (this.verifiesBytes && checksum === undefined) this.table.computeLineSums(this.table.get(number));
  }

  /** Frees a segment's bytes and number immediately. It is used in raft mode, and where a release is applied. */
  release(number: number): void {
    this.table.release(number);
  }

  drop(number: number): void {
    this.table.release(number, 'open');
  }

  /**
   * Starts a release at the node that decides it, in ecc mode. The bytes and number are retained until `finishRelease`.
   */
  beginRelease(number: number): void {
    this.table.beginRelease(number);
  }

  finishRelease(number: number): void {
    this.table.finishRelease(number);
  }

  /** Applies a loss: removes the records of a segment whose bytes exist nowhere, and frees it immediately. */
  lose(number: number, records: RecordRefs): void {
    this.beginLoss(number, records);
    this.table.finishRelease(number);
  }

  /**
   * Starts a loss at the node that decides it. The number is retained until `finishRelease`. Returns the bytes of the
   * records that were live.
   */
  beginLoss(number: number, records: RecordRefs): number {
    for (let i = 0; i < records.count; i++) {
      const location = records.location(i);
      assert(segmentOf(location) === number, 'a record that is lost with a segment was in that segment');
      this.index.remove(records.tag(i), location);
      if (this.headless.count > 0) this.headless.remove(location);
    }
    return this.table.beginLoss(number);
  }

  /** Yields every index entry that points into these segments. It traverses the whole index. */
  *recordsIn(numbers: ReadonlySet<number>): IterableIterator<{ readonly tag: number; readonly location: Location }> {
    const cursor = new IndexCursor();
    for (let more = this.index.seek(cursor, FIRST_TAG); more; more = this.index.advance(cursor)) {
      if (numbers.has(segmentOf(cursor.location))) yield { tag: cursor.tag, location: cursor.location };
    }
  }

  /** Returns the numbers of the segments whose release has started, in ascending order. */
  releasingNumbers(): number[] {
    return this.table.inState('releasing').map(({ number }) => number);
  }

  /** Returns the sealed segments that hold something, in order of number. */
  sealedListings(): SealedListing[] {
    const sealed = [...this.table.all()].filter(({ state }) => state === 'sealed');
    return sealed.map(({ number, checksum }) => ({ number, checksum }));
  }

  /** Drops the raw bytes of all sealed segments, and yields after each segment. */
  *dropSealedBytes(): Paced<void> {
    for (const { number, state, heldBytes } of this.table.all()) {
      if (!this.table.hasSealedBytes) return;
      if (state === 'sealed' && heldBytes > 0) this.dropBytes(number);
      yield;
    }
  }

  /** Adopts the given checksum for a just-sealed segment whose local bytes do not match it, and drops those bytes. */
  adoptSeal(number: number, checksum: number): void {
    this.dropBytes(number);
    const segment = this.table.get(number);
    this.table.setChecksum(segment, checksum);
    this.table.setLineSums(segment, undefined);
  }

  /** Restores the dropped bytes of a segment. It copies `bytes`, which must match the checksum. */
  restoreBytes(number: number, bytes: Uint8Array): void {
    this.table.restoreBytes(number, bytes);
    this.onBytesRestored(number);
  }

  /** Restores a segment's bytes through `read`, like the SegmentTable method of the same name. */
  readBytes(number: number, read: (target: Uint8Array) => boolean): void {
    if (this.table.readBytes(number, read)) this.onBytesRestored(number);
  }

  private onBytesRestored(number: number): void {
    const dueMs = this.flushedIn.has(number) ? 0 : this.table.get(number).soonestExpiryMs;
    this.nothingDueBeforeMs = Math.min(this.nothingDueBeforeMs, dueMs);
  }

  /** Resets the store to empty. It must not be called while a SegmentStore decides for it. */
  clear(): void {
    this.predecessors.clear();
    this.table.clear();
    this.headless.clear();
    this.index = new HashIndex();
    this.nothingDueBeforeMs = 0;
    this.flush(0);
    this.unsettled = 0;
  }

  put(to: Location, tag: number, supersedes: RecordRefs): void {
    const record = this.scratch;
    this.unplaced = 0;
    this.readAt(to, record);
    const { sizeBytes } = record;
    this.trackExpiry(this.table.setLive(to, sizeBytes), record);
    if (record.kind === RECORD_FRAGMENT) this.headless.add({ tag, location: to, sizeBytes, version: record.version });
    if (record.kind === RECORD_HEAD) this.adoptFragments(record, tag);
    if (supersedes.count > 0 && supersedes.tag(0) === tag) {
      this.index.replace(tag, supersedes.location(0), to);
      this.removeRecord(supersedes, 0);
      if (supersedes.count > 1) this.removeFrom(supersedes, 1);
    } else {
      this.index.insert(tag, to);
      this.removeFrom(supersedes, 0);
    }
  }

  move(to: Location, from: Location, tag: number, sizeBytes: number, isRenewed = false): void {
    this.unplaced = 0;
    this.index.replace(tag, from, to);
    const target = this.table.get(segmentOf(to));
    const usedAt = isRenewed ? this.table.clock.openings : this.table.get(segmentOf(from)).usedAt;
    if (target.head === 'move') target.recordUse(usedAt, sizeBytes);
    this.table.setDead(from, sizeBytes);
    this.table.setLive(to, sizeBytes);
    const override = this.table.overrideAt(from);
    if (override !== undefined) this.table.setOverride(to, override);
    this.readAt(to, this.scratch);
    this.trackExpiry(target, this.scratch);
    if (this.scratch.kind === RECORD_FRAGMENT) target.outlive(this.table.get(segmentOf(from)).latestExpiryMs);
    if (this.headless.count > 0) this.headless.moved(from, to);
  }

  /**
   * Like `move`, for a record whose source segment has not arrived yet and will arrive without it. This happens in a
   * learner's store, which receives its primary's segments one by one.
   */
  moveIn(to: Location, from: Location, tag: number, sizeBytes: number): void {
    this.unplaced = 0;
    this.index.insert(tag, to);
    const target = this.table.setLive(to, sizeBytes);
    this.readAt(to, this.scratch);
    this.trackExpiry(target, this.scratch);
    if (this.headless.count > 0) this.headless.moved(from, to);
  }

  plug(plug: Plug): void {
    applyPlug(this, plug);
  }

  override(location: Location, expiresAtMs: number): void {
    this.table.setOverride(location, expiresAtMs);
    const segment = this.table.get(segmentOf(location));
    segment.outlive(expiresAtMs);
    if (expiresAtMs > 0) this.noteDue(segment, expiresAtMs);
  }

  setDue(number: number, dueMs: number): void {
    this.table.setSoonestExpiry(this.table.get(number), dueMs);
  }

  remove(records: RecordRefs): void {
    this.removeFrom(records, 0);
  }

  private removeFrom(records: RecordRefs, first: number): void {
    for (let i = first; i < records.count; i++) {
      this.index.remove(records.tag(i), records.location(i));
      this.removeRecord(records, i);
    }
  }

  private removeRecord(records: RecordRefs, i: number): void {
    const location = records.location(i);
    const sizeBytes = records.sizeBytes(i);
    this.table.setDead(location, sizeBytes);
    if (this.headless.count > 0) this.headless.remove(location);
  }

  /** Returns whether the record is the first record of a flushed key. */
  isFlushed(record: RecordView): boolean {
    return isDeadKey(this, record);
  }

  /** Flushes all keys whose value has a version below `liveFrom`. 0 means that no flushed record remains. */
  flush(liveFrom: number): void {
    this.liveFrom = liveFrom;
    this.flushedIn.clear();
    if (liveFrom > 0) this.markAllFlushed();
  }

  onSlotsMoved(movedBelow: number): void {
    this.movedBelow = movedBelow;
    if (movedBelow > 0) this.markAllFlushed();
  }

  private markAllFlushed(): void {
    for (const { number } of this.table.all()) this.flushedIn.add(number);
    this.nothingDueBeforeMs = 0;
  }

  private trackExpiry(segment: Segment, record: RecordView): void {
    if (this.isFlushed(record)) this.noteFlushed(segment.number);
    // Most segments have a record without a TTL, and save the call.
    if (segment.latestExpiryMs < Infinity && record.kind !== RECORD_FRAGMENT) segment.outlive(record.expiresAtMs);
    if (record.expiresAtMs !== 0 || record.hasExpiringFields) this.noteDue(segment, dueMsOf(record));
  }

  /** Makes the expirer search a segment for flushed records. */
  noteFlushed(number: number): void {
    this.flushedIn.add(number);
    this.nothingDueBeforeMs = 0;
  }

  /** Makes the expirer search a segment at `dueMs` at the latest. */
  noteDue(segment: Segment, dueMs: number): void {
    if (dueMs < segment.soonestExpiryMs) this.table.setSoonestExpiry(segment, dueMs);
    if (dueMs < this.nothingDueBeforeMs) this.nothingDueBeforeMs = dueMs;
  }

  private adoptFragments(head: RecordView, keyTag: number): void {
    if (this.headless.count === 0) return;
    const { version, count } = decodeHeadValue(head);
    const onAdopted = (location: Location): void => this.table.maybe(segmentOf(location))?.outlive(head.expiresAtMs);
    // A patch writes a few of thousands of pages.
    if (hasExtents(head)) return this.headless.adopt(version, undefined, onAdopted);
    const tags = new Set<number>();
    for (let number = 0; number < count; number++) tags.add(this.hash.fragmentTag(keyTag, version, number));
    this.headless.adopt(version, tags, onAdopted);
  }
}

/** Returns the time at which the expirer must visit a live record, or Infinity. */
export function dueMsOf(record: RecordView): number {
  return Math.min(record.expiresAtMs || Infinity, sweepDueMs(record));
}
