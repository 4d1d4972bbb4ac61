/**
 * This module holds the records of one store: the segments, the index over them, and the commands that change both.
 * Every location is given by the caller, and nothing is decided here. Replicas that execute the same commands hold
 * byte-identical stores with the same `hashOfPartition`, although their underlying memory, index growth phase and pins
 * differ.
 *
 * Appending bytes to an open segment (`append`, `appendCopy`, `appendMove`) and making the record visible (`put`,
 * `move`) are two steps, because in ecc mode a log lies between them. `rewind` rolls back an uncommitted suffix.
 */
import { assert } from '../../../base/assert.js';
import { EMPTY_BYTES, setBytes } from '../../../base/bytes.js';
import type { Paced } from '../../../base/paced.js';
import { ValueCompressor } from '../../compression/value-compressor.js';
import { RecordContents } from '../compression/record-contents.js';
import { sweepDueMs } from '../collections/hash-head.js';
import { applyPlug, type Plug } from '../holes/plug.js';
import { Predecessors } from '../holes/predecessors.js';
import { FIRST_TAG, HashIndex, IndexCursor } from '../index/hash-index.js';
import type { KeyHash } from '../index/key-hash.js';
import { hashBytes } from './byte-hash.js';
import type { Clearing } from './clearing.js';
import { decodeHeadValue, hasExtents, type HeadlessFragment, HeadlessFragments } from './fragments.js';
import { type Location, type SegmentLayout, locationAt, offsetOf, segmentOf } from './layout.js';
import type { LocationCommands } from './location-commands.js';
import {
  isDeadKey,
  isKeyRecord,
  copyWords,
  isNumbered,
  RECORD_FRAGMENT,
  RECORD_HEAD,
  type RecordKind,
  type RecordRefs,
  RecordView,
  writeRecord,
} from './record.js';
import { countBits, type Head, type Segment, type SegmentClock } from './segment.js';
import type { SegmentMetadata, SegmentImage } from './segment-image.js';
import { type SealedListing, SegmentTable } from './segment-table.js';
import type { SlabPool } from './slab-pool.js';

/**
 * The initial state of a transfer. `opened` is the largest serial, and `headless` lists the fragments without a head.
 */
export interface TransferStart {
  readonly opened: number;
  readonly open: readonly SegmentImage[];
  readonly headless: readonly HeadlessFragment[];
}

/** What is needed to read a large value. The spool of a backup offers it too. */
export interface RecordSource extends Readonly<
  Pick<
    PartitionStore,
    'hash' | 'index' | 'found' | 'contents' | 'unsettled' | 'keyTag' | 'findFragment' | 'isVerified' | 'isReadable'
  >
> {
  readonly table: Pick<SegmentTable, 'layout'>;
}

export class PartitionStore implements LocationCommands {
  readonly table: SegmentTable;
  readonly pool: SlabPool;
  readonly hash: KeyHash;
  index = new HashIndex();
  readonly headless = new HeadlessFragments();
  /** Empty except at a primary. They are not part of the state. */
  readonly predecessors = new Predecessors();
  /**
   * A lower bound on the earliest expiry time of every segment. It is lowered here whenever a record is placed, and
   * raised by the search for due segments. It is not part of the state: a value of 0 only costs a search.
   */
  nothingDueBeforeMs = 0;
  /** The record that the last lookup found. It is valid until the next lookup or change. */
  readonly found = new RecordView();
  /** Decompresses records. The SegmentStore that decides for this store provides it, since replicas never read values. */
  contents = new RecordContents(new ValueCompressor());
  /** After a failed lookup, the location of a non-local record with the same tag, or 0 if there is none. */
  unsettled: Location = 0;
  /**
   * Keys whose value has a lower version have been flushed: no lookup finds them, and they are not counted. Their
   * records stay until the expirer reaches them.
   */
  liveFrom = 0;
  /** Keys in lower slots have moved to another partition, and are treated as flushed (I75). A primary sets it. */
  movedBelow = 0;
  /** Set from the first clear that is applied here (clear-records.ts). */
  clearing: Clearing | undefined = undefined;
  /** The numbers of the segments that may hold flushed records. */
  readonly flushedIn = new Set<number>();
  /**
   * Whether sealed data is verified before it is read, moved or released. This is set at a primary in ecc mode, where
   * the data can be rebuilt.
   */
  verifiesBytes = false;
  /** Whether the other members can be told that a moved record is renewed, as from cluster version 13 on. */
  logsRenewals = false;
  /** Whether a release may omit the records that its entry has moved, as from cluster version 14 on (I146). */
  logsSparseReleases = false;
  /** Whether a TTL change may be an override, as in ecc mode from cluster version 15 on (I150). */
  logsOverrides = false;
  /** Whether records may be plugged into holes, as in ecc mode from cluster version 15 on (I156). */
  logsPlugs = false;
  /** Called when a segment has failed verification and its bytes have been dropped. */
  onDamaged: (number: number) => void = () => undefined;
  /** Called when a fragment or bucket of the value with this version is found not to exist. */
  onFragmentMissing: (version: number) => void = () => undefined;
  private readonly scratch = new RecordView();
  private lastKey: Uint8Array = EMPTY_BYTES;
  private lastTag = 0;

  constructor(pool: SlabPool, layout: SegmentLayout, hash: KeyHash, clock?: SegmentClock) {
    this.pool = pool;
    this.table = new SegmentTable(pool, layout, clock);
    this.hash = hash;
  }

  /**
   * Returns the tag of `key`, whose bytes must never change. The last key's tag is cached, because a request looks its
   * key up several times in a row and hashing is most of the cost of a lookup.
   */
  keyTag(key: Uint8Array): number {
    if (key !== this.lastKey) {
      this.lastTag = this.hash.keyTag(key, 0, key.length);
      this.lastKey = key;
    }
    return this.lastTag;
  }

  /**
   * Returns the location of the record for `key[start..end)` and describes it in `found`. Returns 0 if there is none;
   * see `unsettled`.
   */
  find(tag: number, key: Uint8Array, start: number, end: number): Location {
    const { index, found } = this;
    this.unsettled = 0;
    for (let location = index.first(tag); location !== 0; location = index.next(tag)) {
      if (!this.tryReadAt(location, found)) {
        this.unsettled = location;
        continue;
      }
      if (!isKeyRecord(found.kind) || found.version < this.liveFrom) continue;
      if (found.keyEquals(key, start, end)) return location;
    }
    return 0;
  }

  /**
   * Returns the location of fragment or bucket `number` of the value that `key` received at `version`, and describes it
   * in `found`. Returns 0 if there is none.
   */
  findFragment(key: Uint8Array, keyTag: number, version: number, number: number): Location {
    const tag = this.hash.fragmentTag(keyTag, version, number);
    const found = this.found;
    this.unsettled = 0;
    for (let location = this.index.first(tag); location !== 0; location = this.index.next(tag)) {
      if (!this.tryReadAt(location, found)) this.unsettled = location;
      else if (found.isPartOf(key, version, number)) return location;
    }
    if (this.unsettled === 0) this.onFragmentMissing(version);
    return 0;
  }

  /** Reads the local record at `location` into `view`. */
  readAt(location: Location, view: RecordView): void {
    if (!this.tryReadAt(location, view)) view.read(EMPTY_BYTES, 0);
  }

  /** Returns false if the record is not local, which means that neither its segment nor a decoded copy is. */
  tryReadAt(location: Location, view: RecordView): boolean {
    const segment = this.table.get(segmentOf(location));
    if (segment.bytes.length > 0) {
      // Every request passes here, so `segment.read` is inlined.
      view.read(segment.bytes, offsetOf(location));
      if (segment.overrides !== undefined) segment.overrideIn(view, offsetOf(location));
      return true;
    }
    const decoded = segment.decodedAt(offsetOf(location));
    if (decoded === undefined) return false;
    view.read(decoded.bytes, 0);
    segment.overrideIn(view, offsetOf(location));
    return true;
  }

  /**
   * Reads a record into `view` and verifies it, like `isReadable`, but also accepts a decoded header. Only the first
   * HEAD_VALUE_BYTES of the value may be accessed.
   */
  readHeader(location: Location, view: RecordView): boolean {
    if (this.isReadable(location)) return this.tryReadAt(location, view);
    const segment = this.table.get(segmentOf(location));
    const header = segment.decodedAt(offsetOf(location), 'header');
    if (header?.isIntact !== true) {
      header?.remove();
      return false;
    }
    view.read(header.bytes, 0);
    segment.overrideIn(view, offsetOf(location));
    return true;
  }

  /** Returns the tag under which the record in `view` is indexed. */
  tagOf(view: RecordView): number {
    const keyTag = this.hash.keyTag(view.bytes, view.keyStart, view.keyEnd);
    return isNumbered(view.kind) ? this.hash.fragmentTag(keyTag, view.version, view.number) : keyTag;
  }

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
    const at = this.table.grow(segment, sizeBytes);
    const written = writeRecord(segment.bytes, at, kind, key, value, version, expiresAtMs, fragment, isCompressed);
    assert(written === sizeBytes, 'a record takes the size that was planned');
    return locationAt(segmentNumber, at);
  }

  /** Appends a copy of an encoded record, as `append` does. */
  appendCopy(segmentNumber: number, record: Uint8Array): Location {
    const segment = this.table.get(segmentNumber);
    const at = this.table.grow(segment, record.length);
    setBytes(segment.bytes, record, at);
    return locationAt(segmentNumber, at);
  }

  /** Appends a copy of the record of `sizeBytes` at `from`, as `append` does, in order to move it. */
  appendMove(segmentNumber: number, from: Location, sizeBytes: number): Location {
    const source = this.table.get(segmentOf(from));
    const segment = this.table.get(segmentNumber);
    const at = this.table.grow(segment, sizeBytes);
    copyWords(source.words, offsetOf(from) >>> 2, sizeBytes >>> 2, segment.words, at >>> 2);
    return locationAt(segmentNumber, at);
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
    this.clearing?.markUsed(number);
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

  /** Drops the raw bytes of a sealed segment that has been folded. Its records stay in the index. */
  dropBytes(number: number): void {
    this.table.dropBytes(number);
  }

  /** Drops the raw bytes of all sealed segments, and yields after each segment. */
  *dropSealedBytes(): Paced<void> {
    for (const { number, state, heldBytes } of this.table.all()) {
      if (!this.table.hasSealedBytes) return;
      if (state === 'sealed' && heldBytes > 0) this.dropBytes(number);
      yield;
    }
  }

  /**
   * Returns whether a sealed segment's bytes match its checksum. If not, they are dropped and can be rebuilt. It is
   * always true where bytes are not verified, as in raft mode, where replicas must decide alike and none can rebuild.
   */
  isIntact({ number, isRaw, bytes, length, checksum }: Segment): boolean {
    if (!this.verifiesBytes) return true;
    if (!isRaw) return false;
    if (hashBytes(bytes, length, 0) === checksum) return true;
    this.dropDamaged(number);
    return false;
  }

  private dropDamaged(number: number): void {
    this.dropBytes(number);
    this.onDamaged(number);
  }

  /**
   * Returns whether the record at `location` is local and intact. If one of its bits has flipped since the segment was
   * sealed, the segment is dropped and can be rebuilt. An open segment has no checksum to verify against.
   */
  isReadable(location: Location): boolean {
    if (this.isVerified(location)) return true;
    const segment = this.table.get(segmentOf(location));
    if (segment.isRaw) this.dropDamaged(segment.number);
    segment.decodedAt(offsetOf(location))?.remove();
    return false;
  }

  /**
   * Works like `isReadable`, but drops nothing.
   * @param sizeBytes The record's size, if it has just been read.
   */
  isVerified(location: Location, sizeBytes?: number): boolean {
    const segment = this.table.get(segmentOf(location));
    if (!segment.isRaw) return segment.decodedAt(offsetOf(location))?.isIntact === true;
    if (!this.verifiesBytes || segment.state !== 'sealed') return true;
    const offset = offsetOf(location);
    if (sizeBytes === undefined) this.scratch.read(segment.bytes, offset);
    if (segment.matchesSums(offset, sizeBytes ?? this.scratch.sizeBytes)) return true;
    // A segment from another node has no line sums yet.
    if (hashBytes(segment.bytes, segment.length, 0) !== segment.checksum) return false;
    this.table.computeLineSums(segment);
    return true;
  }

  /**
   * Returns whether an intact record starts at `offset`, as read into `view`. A traversal that spans many event-loop
   * iterations goes astray if a bit flips in a length after the segment was verified. The corrupt bytes are then
   * dropped, unless they have been repaired since, and the caller restarts the segment.
   */
  isRecordAt(segment: Segment, offset: number, view: RecordView): boolean {
    const location = locationAt(segment.number, offset);
    const isOne =
      view.endsWithin(segment.length) &&
      (!segment.isLive(offset) || (this.index.has(this.tagOf(view), location) && this.isReadable(location)));
    if (isOne) return true;
    assert(segment.state === 'sealed' && this.verifiesBytes, 'the records of a segment are contiguous');
    this.isIntact(segment);
    return false;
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
    this.clearing = undefined;
    this.nothingDueBeforeMs = 0;
    this.flush(0);
    this.unsettled = 0;
  }

  put(to: Location, tag: number, supersedes: RecordRefs): void {
    const record = this.scratch;
    this.readAt(to, record);
    const { sizeBytes } = record;
    this.trackExpiry(to, record);
    this.table.setLive(to, sizeBytes);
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
    this.index.replace(tag, from, to);
    const target = this.table.get(segmentOf(to));
    const usedAt = isRenewed ? this.table.clock.openings : this.table.get(segmentOf(from)).usedAt;
    if (target.head === 'move') target.recordUse(usedAt, sizeBytes);
    this.table.setDead(from, sizeBytes);
    this.table.setLive(to, sizeBytes);
    const override = this.table.overrideAt(from);
    if (override !== undefined) this.table.setOverride(to, override);
    this.readAt(to, this.scratch);
    this.trackExpiry(to, this.scratch);
    if (this.headless.count > 0) this.headless.moved(from, to);
  }

  /**
   * Like `move`, for a record whose source segment has not arrived yet and will arrive without it. This happens in a
   * learner's store, which receives its primary's segments one by one.
   */
  moveIn(to: Location, from: Location, tag: number, sizeBytes: number): void {
    this.index.insert(tag, to);
    this.table.setLive(to, sizeBytes);
    this.readAt(to, this.scratch);
    this.trackExpiry(to, this.scratch);
    if (this.headless.count > 0) this.headless.moved(from, to);
  }

  plug(plug: Plug): void {
    applyPlug(this, plug);
  }

  override(location: Location, expiresAtMs: number): void {
    this.table.setOverride(location, expiresAtMs);
    if (expiresAtMs > 0) this.noteDue(this.table.get(segmentOf(location)), expiresAtMs);
  }

  remove(records: RecordRefs): void {
    this.removeFrom(records, 0);
  }

  /**
   * Starts to fill an empty store with another replica's segments. The open ones are restored immediately, and sealed
   * ones later by `restoreSegment`, in any order and interleaved with location commands. It copies everything, and
   * returns false in the same cases as `restoreSegment`.
   */
  beginTransfer({ opened, open, headless }: TransferStart): boolean {
    assert(this.table.opened === 0, 'a transfer fills an empty store');
    for (const image of open) if (!this.restoreSegment(image)) return false;
    this.restoreCounters(opened, headless);
    return true;
  }

  /**
   * Restores one segment of another replica: copies its bytes and indexes its live records. Returns false if the
   * checksum does not match, a record extends beyond the segment, or the live records do not add up to `liveBytes`. The
   * store must not be used after that.
   * @param isVerified Whether the caller has already verified the bytes.
   */
  restoreSegment(image: SegmentImage, isVerified = false): boolean {
    const segment = this.table.restore(image);
    if (image.state === 'sealed' && !isVerified) {
      if (hashBytes(segment.bytes, segment.length, 0) !== image.checksum) return false;
    }
    return this.indexLive(segment, image.bytes);
  }

  /**
   * Like `restoreSegment`, for a sealed segment whose bytes are erasure-coded elsewhere. Returns false if the given
   * records are not the live ones.
   * @param records The records as `liveRecords` returns them.
   * @param length The length of the segment in bytes.
   * @param index Takes their index entries, if the caller builds the index later.
   */
  restoreFolded(
    metadata: SegmentMetadata,
    length: number,
    records: Int32Array,
    lineSums?: Uint16Array,
    index: Pick<HashIndex, 'insert'> = this.index,
  ): boolean {
    const segment = this.table.restoreDropped(metadata, length);
    this.table.setLineSums(segment, lineSums);
    for (let i = 0; i < records.length; i += 2) {
      const location = records[i + 1] ?? 0;
      if (segmentOf(location) !== metadata.number || !segment.isLive(offsetOf(location))) return false;
      index.insert(records[i] ?? 0, location);
    }
    return records.length === 2 * countBits(segment.live);
  }

  /**
   * Like `restoreSegment`, for a sealed segment whose verified bytes came with it and are erasure-coded here. The bytes
   * are only read from the image and are not kept. Returns false in the same cases.
   */
  restoreCoded(image: SegmentImage): boolean {
    const segment = this.table.restoreDropped(image, image.bytes.length);
    this.table.computeLineSums(segment, image.bytes);
    return this.indexLive(segment, image.bytes);
  }

  /** Returns the tag and location of each live record of a local segment, as consecutive pairs in offset order. */
  liveRecords(number: number): Int32Array<ArrayBuffer> {
    const segment = this.table.get(number);
    assert(segment.isRaw, 'records are read from local segments');
    const found: number[] = [];
    const record = this.scratch;
    for (let offset = 0; offset < segment.length; offset += record.sizeBytes) {
      record.read(segment.bytes, offset);
      if (segment.isLive(offset)) found.push(this.tagOf(record), locationAt(number, offset));
    }
    return Int32Array.from(found);
  }

  /** Finishes a restore. `opened` is the largest serial, and `headless` lists the fragments without a head. */
  restoreCounters(opened: number, headless: readonly HeadlessFragment[]): void {
    this.table.restoreOpened(opened);
    for (const fragment of headless) this.headless.add(fragment);
  }

  /** Indexes the live records in a segment's bytes. Returns false if they do not match the segment's metadata. */
  private indexLive(segment: Segment, bytes: Uint8Array): boolean {
    const record = this.scratch;
    let liveBytes = 0;
    for (let offset = 0; offset < bytes.length; offset += record.sizeBytes) {
      record.read(bytes, offset);
      if (!record.endsWithin(bytes.length)) return false;
      if (!segment.isLive(offset)) continue;
      this.index.insert(this.tagOf(record), locationAt(segment.number, offset));
      liveBytes += record.sizeBytes;
    }
    return liveBytes === segment.liveBytes;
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

  private trackExpiry(location: Location, record: RecordView): void {
    if (this.isFlushed(record)) this.noteFlushed(segmentOf(location));
    if (record.expiresAtMs === 0 && !record.hasExpiringFields) return;
    this.noteDue(this.table.get(segmentOf(location)), dueMsOf(record));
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
    // A patch writes a few of thousands of pages.
    if (hasExtents(head)) return this.headless.adopt(version);
    const tags = new Set<number>();
    for (let number = 0; number < count; number++) tags.add(this.hash.fragmentTag(keyTag, version, number));
    this.headless.adopt(version, tags);
  }
}

/** Returns the time at which the expirer must visit a live record, or Infinity. */
export function dueMsOf(record: RecordView): number {
  return Math.min(record.expiresAtMs || Infinity, sweepDueMs(record));
}
