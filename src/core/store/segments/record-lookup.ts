/**
 * This module finds, reads and verifies the records of one store. It changes no record, but drops bytes that fail
 * verification, so that they are rebuilt. PartitionStore adds the commands.
 */
import { assert } from '../../../base/assert.js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { HashIndex } from '../index/hash-index.js';
import type { KeyHash } from '../index/key-hash.js';
import { hashBytes } from './byte-hash.js';
import { type Location, type SegmentLayout, locationAt, offsetOf, segmentOf } from './layout.js';
import { isKeyRecord, isNumbered, RecordView } from './record.js';
import type { Segment, SegmentClock } from './segment.js';
import { SegmentTable } from './segment-table.js';
import type { SlabPool } from './slab-pool.js';

export class RecordLookup {
  readonly table: SegmentTable;
  readonly pool: SlabPool;
  readonly hash: KeyHash;
  index = new HashIndex();
  /** The record that the last lookup found. It is valid until the next lookup or change. */
  readonly found = new RecordView();
  /** After a failed lookup, the location of a non-local record with the same tag, or 0 if there is none. */
  unsettled: Location = 0;
  /**
   * Keys whose value has a lower version have been flushed: no lookup finds them, and they are not counted. Their
   * records stay until the expirer reaches them.
   */
  liveFrom = 0;
  /**
   * Whether sealed data is verified before it is read, moved or released. This is set at a primary in ecc mode, where
   * the data can be rebuilt.
   */
  verifiesBytes = false;
  /** Called when a segment has failed verification and its bytes have been dropped. */
  onDamaged: (number: number) => void = () => undefined;
  /** Called when a fragment or bucket of the value with this version is found not to exist. */
  onFragmentMissing: (version: number) => void = () => undefined;
  protected readonly scratch = new RecordView();
  /** The key of the last `keyTag`, which is also the likely trigger of an internal error. Callers only read it. */
  lastKey: Uint8Array = EMPTY_BYTES;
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

  /** Drops the raw bytes of a sealed segment that has been folded. Its records stay in the index. */
  dropBytes(number: number): void {
    this.table.dropBytes(number);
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
}
