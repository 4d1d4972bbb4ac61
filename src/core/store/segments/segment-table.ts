/**
 * This module holds a store's segments by number, with their totals. It opens, grows, seals and releases segments as
 * instructed; PartitionStore manages their contents.
 */
import { assert } from '../../../base/assert.js';
import type { LazyCopy } from '../../../base/lazy-copy.js';
import { GhostQueue } from '../reclaim/ghost-queue.js';
import { Protection } from '../reclaim/protection.js';
import { digestTerm, hashBytes } from './byte-hash.js';
import { type Location, offsetOf, PAGE_BYTES, type SegmentLayout, segmentOf } from './layout.js';
import { lineSumsOf } from './line-sums.js';
import { SealedQueues } from './sealed-queues.js';
import { metadataOf, segmentFrom, type SegmentImage, type SegmentMetadata } from './segment-image.js';
import { SegmentNumbers } from './segment-numbers.js';
import { SegmentSearch } from './segment-search.js';
import { type Head, NO_STRIPE, Segment, SEGMENT_OBJECT_BYTES, type SegmentClock } from './segment.js';
import type { SlabPool } from './slab-pool.js';

/** A segment's initial allocation is about the memory already held divided by this number. */
const FIRST_STEP_SHARE = 128;

/** Identifies a sealed segment by its number and checksum. */
export interface SealedListing {
  readonly number: number;
  readonly checksum: number;
}

export class SegmentTable {
  readonly layout: SegmentLayout;
  readonly pool: SlabPool;
  readonly clock: SegmentClock;
  /** It is empty unless this node has evicted from the table, and is not part of the state. */
  readonly ghosts = new GhostQueue();
  /** The ranks of its segments depend on it. */
  readonly protection = new Protection();
  /** At a primary in ecc mode, the numbers of the segments whose age has changed without a log entry. */
  readonly unreportedAges = new Set<number>();
  /** Read-only for other classes. */
  sealed = new SealedQueues();
  /** Its parts are segment numbers. It learns of seals, and of changes to sealed segments other than their use. */
  lazyCopy: LazyCopy | undefined = undefined;
  /** The segments by number. Entry 0 stays empty. */
  private readonly segments: (Segment | undefined)[] = [undefined];
  readonly numbers: SegmentNumbers;
  /** The sealed segments by their dead share, and all segments by their negated soonest expiry. */
  readonly sparsest = new SegmentSearch(this.segments, (each) =>
    each.state === 'sealed' ? each.deadShare : -Infinity,
  );
  readonly soonest = new SegmentSearch(this.segments, (each) => -each.soonestExpiryMs);
  /** The sums of these fields over the segments whose bytes are local. Read-only for other classes. */
  readonly raw = { heldBytes: 0, length: 0, liveBytes: 0 };
  /** Read-only for other classes. */
  readonly clears = { count: 0 };
  /** The running digest of the sealed segments. Read-only for other classes. */
  sealedDigest = 0;
  private liveTotal = 0;
  private chargedTotal = 0;
  private writtenTotal = 0;
  private openCount = 0;
  private droppedTotal = 0;
  private bitTotal = 0;
  private segmentCount = 0;
  private readonly openSegments = new Set<Segment>();
  private readonly releasingSegments = new Set<Segment>();
  /** The time at which the first segment from another replica arrived. */
  private restoredAt: number | undefined;

  /** @param clock By default all tables of a pool share one, so that their ranks can be compared. */
  constructor(pool: SlabPool, layout: SegmentLayout, clock: SegmentClock = pool) {
    this.clock = clock;
    this.pool = pool;
    this.layout = layout;
    this.numbers = new SegmentNumbers(layout, this.segments);
  }

  /** The bytes of all indexed records, including fragments without a head. */
  get liveBytes(): number {
    return this.liveTotal;
  }

  /**
   * The bytes that the segments count towards the memory limit. This depends only on the executed commands, so it is
   * equal on all replicas.
   */
  get chargedBytes(): number {
    return this.chargedTotal;
  }

  /** The memory of the segments' bitmaps and objects, and of the ghost queue. */
  get overheadBytes(): number {
    return this.bitTotal + this.segmentCount * SEGMENT_OBJECT_BYTES + this.ghosts.heldBytes;
  }

  /** The memory that the open segments may still allocate until they are full. */
  get openGrowthBytes(): number {
    let bytes = 0;
    for (const segment of this.openSegments)
      bytes += segment.chargedBytes - segment.heldBytes - segment.bitBytes + (segment.overrides?.heldBytes ?? 0);
    return bytes;
  }

  /** The bytes of all records in the segments, live and dead. */
  get writtenBytes(): number {
    return this.writtenTotal;
  }

  /** About the size of the segment that the store opens next. */
  get nextSegmentBytes(): number {
    return this.layout.sizeAtBytes(this.writtenTotal);
  }

  /** The number of segments whose raw bytes are not local. */
  get droppedCount(): number {
    return this.droppedTotal;
  }

  /** Whether the raw bytes of any sealed segment are local. */
  get hasSealedBytes(): boolean {
    return this.droppedTotal + this.openSegments.size + this.releasingSegments.size < this.segmentCount;
  }

  /** The number of segments in use. */
  get count(): number {
    return this.segmentCount;
  }

  /** The number of segments ever opened or plugged, which is the largest serial. */
  get opened(): number {
    return this.openCount;
  }

  /** Returns segment `number`, which must be in use. */
  get(number: number): Segment {
    const segment = this.segments[number];
    if (segment === undefined) assert(false, 'a named segment is in use');
    return segment;
  }

  maybe(number: number): Segment | undefined {
    return this.segments[number];
  }

  /** The sealed segment with the lowest rank. */
  get coldest(): Segment | undefined {
    return this.sealed.coldest();
  }

  /** Gives a segment its position in the eviction order. */
  setAge(segment: Segment, head: Head, usedAt: number): void {
    this.sealed.remove(segment);
    segment.head = head;
    segment.usedAt = usedAt;
    if (segment.state === 'sealed') this.sealed.add(segment);
  }

  /** Must be used where the time may become earlier, because the queues and the search depend on it. */
  setSoonestExpiry(segment: Segment, expiresAtMs: number): void {
    this.lazyCopy?.before(segment.number);
    segment.soonestExpiryMs = expiresAtMs;
    this.soonest.onChanged(segment);
    if (segment.state === 'sealed') this.setAge(segment, segment.head, segment.usedAt);
  }

  /** Yields the segments in use, in order of number. */
  *all(): IterableIterator<Segment> {
    for (const segment of this.segments) if (segment !== undefined) yield segment;
  }

  /** Returns the few segments in this state, in order of number. */
  inState(state: 'open' | 'releasing'): Segment[] {
    return [...(state === 'open' ? this.openSegments : this.releasingSegments)].sort((a, b) => a.number - b.number);
  }

  /** Returns the sealed segments by number. It copies one array, and visits no segment. */
  sealedByNumber(): (Segment | undefined)[] {
    const sealed = this.segments.slice();
    for (const { number } of [...this.openSegments, ...this.releasingSegments]) sealed[number] = undefined;
    return sealed;
  }

  /** One more than the largest number ever used. */
  get limit(): number {
    return this.segments.length;
  }

  open(number: number, head: Head = 'write'): void {
    // The buffer grows by doubling only if that saves a noticeable share of the store's memory.
    const sizeBytes = this.layout.sizeBytes(number);
    let firstBytes = PAGE_BYTES;
    while (firstBytes < sizeBytes && firstBytes * FIRST_STEP_SHARE < this.chargedTotal) firstBytes *= 2;
    this.clock.openings++;
    const segment = new Segment(
      this.pool,
      number,
      ++this.openCount,
      sizeBytes,
      firstBytes,
      this.clock,
      this.clears,
      this.protection,
    );
    segment.head = head;
    segment.latestExpiryMs = 0;
    this.put(segment);
    this.chargedTotal += segment.chargedBytes;
  }

  /** Extends an open segment by `sizeBytes` and returns its previous length. */
  grow(segment: Segment, sizeBytes: number): number {
    assert(segment.state === 'open', 'records are appended to open segments');
    const at = segment.length;
    assert(at + sizeBytes <= segment.sizeBytes, 'a segment does not grow past its size');
    if (at + sizeBytes > segment.heldBytes) {
      this.tally(segment, -1);
      segment.reserve(at + sizeBytes);
      this.tally(segment, 1);
    }
    segment.length = at + sizeBytes;
    this.raw.length += sizeBytes;
    this.writtenTotal += sizeBytes;
    return at;
  }

  /** Rolls back and zeroes the bytes of an open segment from `length` on. */
  rewind(number: number, length: number): void {
    const segment = this.get(number);
    assert(segment.state === 'open' && length <= segment.length, 'only the end of an open segment is undone');
    // A reply may refer to a committed value that an uncommitted entry has moved here.
    segment.leavePinnedBlock();
    segment.bytes.fill(0, length, segment.length);
    this.writtenTotal -= segment.length - length;
    this.raw.length -= segment.length - length;
    segment.length = length;
    segment.expiryTally = undefined;
  }

  /** Marks the record of `sizeBytes` at `location` as live, and returns its segment. */
  setLive(location: Location, sizeBytes: number): Segment {
    const segment = this.get(segmentOf(location));
    segment.setLive(offsetOf(location), sizeBytes);
    this.liveTotal += sizeBytes;
    if (segment.isRaw) this.raw.liveBytes += sizeBytes;
    return segment;
  }

  /** Marks the live record of `sizeBytes` at `location` as dead. */
  setDead(location: Location, sizeBytes: number): void {
    const segment = this.get(segmentOf(location));
    const offset = offsetOf(location);
    assert(segment.isLive(offset), 'a removed record was live');
    this.lazyCopy?.before(segment.number);
    segment.clearLive(offset, sizeBytes);
    this.liveTotal -= sizeBytes;
    if (segment.isRaw) this.raw.liveBytes -= sizeBytes;
    if (segment.state === 'sealed') this.sparsest.onChanged(segment);
  }

  /** Changes the expiry time of the live record at `location`. With undefined, its own holds again. */
  setOverride(location: Location, expiresAtMs: number | undefined): void {
    const segment = this.get(segmentOf(location));
    assert(segment.isLive(offsetOf(location)), 'an overridden record is live');
    this.lazyCopy?.before(segment.number);
    this.bitTotal -= segment.bitBytes;
    segment.setOverride(offsetOf(location), expiresAtMs);
    this.bitTotal += segment.bitBytes;
  }

  /** Returns the override of the record at `location`, if it has one. */
  overrideAt(location: Location): number | undefined {
    return this.get(segmentOf(location)).overrides?.get(offsetOf(location));
  }

  /**
   * Marks all records as dead. It visits no segment, unless a lazy copy is in progress.
   * @param renewed The sealed segments in which records will become live again.
   * @returns A function that rolls this back, once all later changes have been rolled back.
   */
  setAllDead(renewed: ReadonlySet<Segment>): () => void {
    this.countClears(1);
    this.sparsest.onAllChanged(1);
    const rollbacks = [...renewed, ...this.openSegments].map((segment) => segment.renew());
    return () => {
      this.countClears(-1);
      for (const rollBack of rollbacks) rollBack();
      for (const segment of this.all()) {
        this.liveTotal += segment.liveBytes;
        if (segment.isRaw) this.raw.liveBytes += segment.liveBytes;
        // The next clear has the same count, and would make this tally valid again.
        segment.expiryTally = undefined;
        // The expirer may have found the segment empty meanwhile.
        if (segment.liveBytes > 0) this.setSoonestExpiry(segment, 0);
      }
    };
  }

  private countClears(change: 1 | -1): void {
    if (this.lazyCopy !== undefined) for (const { number } of this.all()) this.lazyCopy.before(number);
    this.clears.count += change;
    this.liveTotal = this.raw.liveBytes = 0;
  }

  /** Raises the use count of the record at `location` to `uses`. */
  touch(location: Location, uses = 1): void {
    const segment = this.get(segmentOf(location));
    if (segment.touched.length > 0) segment.raiseUses(offsetOf(location), uses);
    else this.recharge(segment, () => segment.raiseUses(offsetOf(location), uses));
  }

  addTouched(segment: Segment, touched: Uint8Array): void {
    this.recharge(segment, () => segment.addTouched(touched));
  }

  /** @param checksum The primary's checksum, if the caller verifies the bytes against it later. */
  seal(number: number, stripe: number, checksum?: number): void {
    const segment = this.get(number);
    assert(segment.state === 'open', 'a sealed segment was open');
    this.recharge(segment, () => {
      segment.trim();
      segment.state = 'sealed';
    });
    this.openSegments.delete(segment);
    segment.stripe = stripe;
    this.setChecksum(segment, checksum ?? hashBytes(segment.bytes, segment.length, 0));
  }

  setChecksum(segment: Segment, checksum: number): void {
    this.recharge(segment, () => (segment.checksum = checksum));
  }

  /** Computes the line sums of a sealed segment from bytes that have just been verified. */
  computeLineSums(segment: Segment, bytes = segment.bytes.subarray(0, segment.length)): void {
    this.setLineSums(segment, lineSumsOf(bytes));
  }

  setLineSums(segment: Segment, sums: Uint16Array | undefined): void {
    this.recharge(segment, () => (segment.lineSums = sums));
  }

  /** Returns a copy of a sealed segment with the next serial and without line sums, which is not yet in the table. */
  successorOf(segment: Segment): Segment {
    const { bytes, length, isRaw } = segment;
    const metadata = { ...metadataOf(segment), serial: this.openCount + 1, overrides: undefined };
    const successor = segmentFrom(this, metadata, length, (copy) =>
      isRaw ? copy.fillWith(bytes.subarray(0, length)) : copy.reserveBits(length),
    );
    successor.overrides = segment.overrides?.filter((offset) => segment.isLive(offset));
    successor.head = segment.head;
    successor.usedAt = segment.usedAt;
    return successor;
  }

  /** Replaces a sealed segment by its successor, or by its predecessor for a rollback. It drops the replaced one's bytes. */
  exchange(current: Segment, other: Segment): void {
    this.chargedTotal += other.chargedBytes - current.chargedBytes;
    this.liveTotal += other.liveBytes - current.liveBytes;
    this.droppedTotal += Number(current.isRaw) - Number(other.isRaw);
    this.openCount += other.serial > current.serial ? 1 : -1;
    this.remove(current);
    this.put(other);
  }

  /** Frees an empty segment and its number. Only a merge frees an open one. */
  release(number: number, state: 'open' | 'sealed' = 'sealed'): void {
    const segment = this.get(number);
    assert(segment.state === state && segment.liveBytes === 0, `a released segment is ${state} and holds nothing live`);
    if (!segment.isRaw) this.droppedTotal--;
    this.chargedTotal -= segment.chargedBytes;
    this.writtenTotal -= segment.length;
    this.remove(segment);
  }

  /** Starts a release. The segment holds nothing any more, but its bytes and number are retained. */
  beginRelease(number: number, state: 'open' | 'sealed' = 'sealed'): void {
    const segment = this.get(number);
    assert(
      segment.state === state && segment.liveBytes === 0 && segment.isRaw,
      `a segment whose release begins is ${state}, raw and holds nothing live`,
    );
    this.recharge(segment, () => (segment.state = 'releasing'));
    this.openSegments.delete(segment);
    this.writtenTotal -= segment.length;
    segment.soonestExpiryMs = Infinity;
  }

  /**
   * Starts to abandon a segment whose bytes exist nowhere. It holds nothing afterwards, but its number is retained.
   * Returns the bytes that were live.
   */
  beginLoss(number: number): number {
    const segment = this.get(number);
    assert(
      segment.state === 'sealed' && !segment.isRaw,
      'a segment that is lost is sealed, and its bytes are not here',
    );
    const { liveBytes } = segment;
    this.recharge(segment, () => (segment.state = 'releasing'));
    this.writtenTotal -= segment.length;
    this.liveTotal -= liveBytes;
    this.droppedTotal--;
    segment.liveBytes = 0;
    return liveBytes;
  }

  /** Rolls back `beginLoss`. The bitmaps of the segment's records were left unchanged. */
  undoLoss(number: number, liveBytes: number): void {
    const segment = this.get(number);
    assert(segment.state === 'releasing' && !segment.isRaw, 'an undone loss was begun');
    this.recharge(segment, () => (segment.state = 'sealed'));
    this.writtenTotal += segment.length;
    this.liveTotal += liveBytes;
    this.droppedTotal++;
    segment.liveBytes = liveBytes;
  }

  /** Finishes a release, freeing the bytes and the number. */
  finishRelease(number: number): void {
    const segment = this.get(number);
    assert(segment.state === 'releasing', 'a release that is finished was begun');
    this.remove(segment);
  }

  /** Rolls back `beginRelease` of a segment that had this state. */
  undoRelease(number: number, state: 'open' | 'sealed' = 'sealed'): void {
    const segment = this.get(number);
    assert(segment.state === 'releasing', 'an undone release was begun');
    this.setSoonestExpiry(segment, 0);
    this.recharge(segment, () => (segment.state = state));
    if (state === 'open') this.openSegments.add(segment);
    this.writtenTotal += segment.length;
  }

  /** Rolls back a seal, so that the segment is open again. */
  undoSeal(number: number): void {
    const segment = this.get(number);
    assert(segment.state === 'sealed' && segment.isRaw, 'a seal is undone while the bytes are local');
    this.recharge(segment, () => (segment.state = 'open'));
    this.setLineSums(segment, undefined);
    this.openSegments.add(segment);
    segment.stripe = NO_STRIPE;
    segment.checksum = 0;
  }

  /** Rolls back the opening of the most recently opened segment. */
  undoOpen(number: number): void {
    const segment = this.get(number);
    assert(
      segment.state === 'open' && segment.length === 0 && segment.serial === this.openCount,
      'an undone opening was the last, and the segment is empty',
    );
    this.chargedTotal -= segment.chargedBytes;
    this.remove(segment);
    this.openCount--;
  }

  /** Releases all segments and resets the table. */
  clear(): void {
    const visitsAll = this.hasSealedBytes || this.lazyCopy !== undefined;
    for (const segment of visitsAll ? this.all() : [...this.openSegments, ...this.releasingSegments]) {
      this.lazyCopy?.before(segment.number);
      segment.dropBytes();
    }
    this.segments.length = 1;
    this.numbers.onAllFreed();
    this.openSegments.clear();
    this.releasingSegments.clear();
    this.sealed = new SealedQueues();
    this.restoredAt = undefined;
    this.ghosts.fit(0, 0);
    this.bitTotal = this.segmentCount = this.sealedDigest = 0;
    this.raw.heldBytes = this.raw.length = this.raw.liveBytes = 0;
    this.liveTotal = this.chargedTotal = this.writtenTotal = this.openCount = this.droppedTotal = 0;
  }

  /** Drops the raw bytes of a sealed segment whose contents are erasure-coded elsewhere. Its live bits stay. */
  dropBytes(number: number): void {
    const segment = this.get(number);
    assert(segment.state === 'sealed' && segment.isRaw, 'only a sealed segment is folded, and once');
    this.droppedTotal++;
    this.recharge(segment, () => segment.dropBytes());
  }

  /** Restores the bytes of a dropped segment. It copies `bytes` and verifies them against the checksum. */
  restoreBytes(number: number, bytes: Uint8Array): void {
    const segment = this.get(number);
    assert(!segment.isRaw && bytes.length === segment.length, 'restored bytes have the length of the segment');
    this.recharge(segment, () => segment.fillWith(bytes));
    this.droppedTotal--;
    assert(hashBytes(segment.bytes, segment.length, 0) === segment.checksum, 'restored bytes match the checksum');
    this.computeLineSums(segment);
  }

  /**
   * Like `restoreBytes`, but through `read`, which verifies the checksum itself. Returns false if the bytes were
   * unavailable.
   */
  readBytes(number: number, read: (target: Uint8Array) => boolean): boolean {
    const segment = this.get(number);
    this.recharge(segment, () => segment.fillBy(segment.length, read));
    if (segment.isRaw) this.droppedTotal--;
    return segment.isRaw;
  }

  /** Restores one segment of another replica, copying its bytes. */
  restore(image: SegmentImage): Segment {
    const { bytes } = image;
    const segment = this.restoreMetadata(image, bytes.length, (restored) => restored.fillWith(bytes));
    this.chargedTotal += segment.chargedBytes;
    return segment;
  }

  /**
   * Like `restore`, for a sealed segment of `length` bytes that are erasure-coded elsewhere. The result is the same as
   * after `dropBytes`.
   */
  restoreDropped(metadata: SegmentMetadata, length: number): Segment {
    const segment = this.restoreMetadata(metadata, length, (restored) => restored.reserveBits(length));
    this.droppedTotal++;
    this.chargedTotal += segment.chargedBytes;
    return segment;
  }

  restoreOpened(opened: number): void {
    this.openCount = opened;
  }

  private restoreMetadata(metadata: SegmentMetadata, length: number, reserve: (segment: Segment) => void): Segment {
    const segment = segmentFrom(this, metadata, length, reserve);
    // Until their ages are known, segments that are restored together are ordered by their serials.
    segment.usedAt = this.restoredAt ??= this.clock.openings;
    this.put(segment);
    this.liveTotal += metadata.liveBytes;
    this.writtenTotal += length;
    return segment;
  }

  private put(segment: Segment): void {
    const { number } = segment;
    assert(number >= 1 && number <= this.layout.maxSegments, 'a segment number is in range');
    assert(this.segments[number] === undefined, 'an opened segment was free');
    while (this.segments.length <= number) this.segments.push(undefined);
    this.segments[number] = segment;
    this.numbers.onUsed(segment);
    this.tally(segment, 1);
    this.segmentCount++;
    if (segment.state === 'open') this.openSegments.add(segment);
    else this.onSealed(segment);
    this.soonest.onChanged(segment);
  }

  private onSealed(segment: Segment): void {
    this.sealed.add(segment);
    this.sparsest.onChanged(segment);
  }

  private remove(segment: Segment): void {
    this.lazyCopy?.before(segment.number);
    this.sealed.remove(segment);
    this.tally(segment, -1);
    this.segmentCount--;
    this.openSegments.delete(segment);
    segment.dropBytes();
    this.segments[segment.number] = undefined;
    this.numbers.onFreed(segment);
  }

  /** Adds a segment's memory to the totals, or takes it out of them. */
  private tally(segment: Segment, sign: 1 | -1): void {
    const { raw } = this;
    // A plain product could be -0, which would turn the totals into floating-point numbers.
    this.bitTotal += Math.imul(sign, segment.bitBytes);
    if (segment.state === 'sealed') this.sealedDigest ^= digestTerm(segment.number, segment.checksum);
    if (segment.state === 'releasing') this.releasingSegments[sign > 0 ? 'add' : 'delete'](segment);
    if (!segment.isRaw) return;
    raw.heldBytes += Math.imul(sign, segment.heldBytes);
    raw.length += Math.imul(sign, segment.length);
    raw.liveBytes += Math.imul(sign, segment.liveBytes);
  }

  /** Makes a change that alters a segment's charged size or state, and updates the totals and queues. */
  private recharge(segment: Segment, change: () => void): void {
    this.lazyCopy?.before(segment.number);
    this.chargedTotal -= segment.chargedBytes;
    this.tally(segment, -1);
    const wasSealed = segment.state === 'sealed';
    change();
    if (wasSealed && segment.state !== 'sealed') this.sealed.remove(segment);
    if (!wasSealed && segment.state === 'sealed') this.onSealed(segment);
    this.tally(segment, 1);
    this.chargedTotal += segment.chargedBytes;
  }
}
