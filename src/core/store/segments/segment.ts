/**
 * This module implements one segment: an append-only sequence of records with the store's metadata about it. There is
 * one object per segment and none per record. Bitmaps with one bit per 16-byte span record which records are live, and
 * which were touched since they were written.
 */
import { assert } from '../../../base/assert.js';
import { EMPTY_BYTES, setBytes } from '../../../base/bytes.js';
import { markProgress } from '../../../base/progress.js';
import type { Protection } from '../reclaim/protection.js';
import { decodedName, DecodedRecord, type RecordPart } from './decoded-record.js';
import { ExpiryOverrides } from './expiry-overrides.js';
import type { ExpiryTally } from './expiry-tally.js';
import { PAGE_BYTES, SPAN_BYTES, UNIT_BYTES } from './layout.js';
import { matchesLineSums } from './line-sums.js';
import type { RecordView } from './record.js';
import { type Block, clearBlock, Loan, type SlabPool } from './slab-pool.js';

/** The stripe number of a segment that has none: any open segment, and a sealed one in raft mode. */
export const NO_STRIPE = -1;
/**
 * The state of a segment. A `releasing` segment has no live records, but its bytes and number are retained until every
 * replica that may need them has released it too (docs/internals/replication.md, I9). That state occurs only at a
 * primary in ecc mode.
 */
export type SegmentState = 'open' | 'sealed' | 'releasing';
/** The purposes of an open segment: new records, or those that cleaning and eviction move. */
export const HEADS = ['write', 'move'] as const;
export type Head = (typeof HEADS)[number];
const SPAN_SHIFT = 4;
/** Uses are counted up to this number. */
const MAX_USES = 3;
const EMPTY_WORDS = new Int32Array(0);
const BIT_BYTES_PER_PAGE = PAGE_BYTES / SPAN_BYTES / 8;

/** The estimated size of a segment's objects. Its memory and bitmaps are counted exactly. */
export const SEGMENT_OBJECT_BYTES = 512;

/** Returns the memory cost of a segment of `bytes`, including its live bits and objects. */
export function segmentCharge(bytes: number): number {
  return bytes + bytes / (SPAN_BYTES * 8) + SEGMENT_OBJECT_BYTES;
}

/** The clock by which segments age. It advances with each segment that is opened, so idle time ages nothing. */
export interface SegmentClock {
  openings: number;
}

/** Counts the clears of a table (clear-records.ts). A segment that is behind this count has no live record. */
export interface Clears {
  readonly count: number;
}

const NEVER_CLEARED: Clears = { count: 0 };
const NO_PROTECTION: Pick<Protection, 'lifetimes'> = { lifetimes: 1 };
/** The bitmaps that cleared segments share, by length. */
const EMPTY_BITMAPS = new Map<number, Uint8Array>();

export class Segment {
  readonly number: number;
  /**
   * The segment's position in opening order, from 1. Numbers are reused but serials are not, and the lowest serial
   * holds the oldest records.
   */
  readonly serial: number;
  /** The size to which the segment may grow. */
  readonly sizeBytes: number;
  state: SegmentState = 'open';
  /** The head for which the segment was opened. It is `write` in a restored segment until `setAge` of its table. */
  head: Head = 'write';
  /**
   * The memory allocated so far, borrowed from the pool. It is zero from `length` on, and empty if the raw bytes were
   * dropped.
   */
  bytes: Uint8Array = EMPTY_BYTES;
  /** The same memory viewed as words. Every record is a whole number of words. */
  words: Int32Array = EMPTY_WORDS;
  /** The end of the records, a multiple of 4. Invariant: length <= max(bytes.length, what was dropped) <= sizeBytes. */
  length = 0;
  stripe = NO_STRIPE;
  /** The checksum of bytes[0..length), valid once the segment is sealed. */
  checksum = 0;
  /**
   * A lower bound on the expiry time of the live records. It is not raised when one is removed, so it may be too early.
   */
  soonestExpiryMs = Infinity;
  /** An estimate of the latest such time. It is not part of the state, and is Infinity in a restored or plugged segment. */
  latestExpiryMs = Infinity;
  /**
   * The average time at which the records were last written or found to be in use, on the table's clock.
   * Records that cleaning moves keep their age.
   */
  usedAt: number;
  /** Called while the bytes are still there, if a backup needs them (snapshot/cut-segments.ts). */
  beforeDrop: ((segment: Segment) => void) | undefined = undefined;
  /** Set by expiring-keys.ts, and dropped with the bytes. */
  expiryTally: ExpiryTally | undefined;
  /** Undefined unless the TTL of a record has changed. They outlast the bytes. Only the table sets them. */
  overrides: ExpiryOverrides | undefined = undefined;
  private readonly clears: Clears;
  private readonly protection: Pick<Protection, 'lifetimes'>;
  /** The fields on live records hold for this count of clears. A later clear leaves them for its rollback. */
  private seenClears: number;
  private liveSize = 0;
  /** The number of live records, and that of those which are touched. */
  private liveCount = 0;
  private touchedCount = 0;
  private liveBits: Uint8Array = EMPTY_BYTES;
  /** Empty until the first touch. */
  private touchedBits: Uint8Array = EMPTY_BYTES;
  /** The checksums of the lines as they were sealed, if known. They outlast the bytes. Only the table sets them. */
  lineSums: Uint16Array | undefined;
  private decoded: Map<number, DecodedRecord> | undefined;
  private readonly pool: SlabPool;
  private readonly clock: SegmentClock;
  private readonly firstBytes: number;
  private block: Block | undefined;

  /** @param firstBytes The size of the first allocation, a power of two from 4 KiB to `sizeBytes`. */
  constructor(
    pool: SlabPool,
    number: number,
    serial: number,
    sizeBytes: number,
    firstBytes: number,
    clock: SegmentClock = pool,
    clears = NEVER_CLEARED,
    protection = NO_PROTECTION,
  ) {
    this.protection = protection;
    this.clears = clears;
    this.seenClears = clears.count;
    this.pool = pool;
    this.clock = clock;
    this.number = number;
    this.serial = serial;
    this.sizeBytes = sizeBytes;
    this.firstBytes = firstBytes;
    this.usedAt = clock.openings;
    markProgress();
  }

  /** The bytes of indexed records. Invariant: liveBytes <= length. */
  get liveBytes(): number {
    return this.seenClears === this.clears.count ? this.liveSize : 0;
  }

  set liveBytes(bytes: number) {
    if (this.seenClears === this.clears.count) this.liveSize = bytes;
    else assert(bytes === 0, 'a cleared segment stays empty');
  }

  /** Whether a flush has emptied the segment. An image or a stream does not record that. */
  get isCleared(): boolean {
    return this.seenClears !== this.clears.count;
  }

  get liveRecordCount(): number {
    return this.seenClears === this.clears.count ? this.liveCount : 0;
  }

  /** Whether it is a data shard of its stripe. A segment that is being dropped has never been one. */
  get isShard(): boolean {
    return this.stripe !== NO_STRIPE;
  }

  /** The size of the block, or 0 if the segment's bytes were dropped. */
  get heldBytes(): number {
    return this.bytes.length;
  }

  /** The memory in addition to the block: bitmaps, line sums and expiry overrides. */
  get bitBytes(): number {
    const { liveBits, touchedBits, lineSums, overrides } = this;
    return liveBits.length + touchedBits.length + (lineSums?.byteLength ?? 0) + (overrides?.heldBytes ?? 0);
  }

  /** Whether the raw bytes are local. */
  get isRaw(): boolean {
    return this.block !== undefined || this.length === 0;
  }

  /** Whether the segment's records can be read, moved and removed. Cleaning and eviction skip other segments. */
  get isCleanable(): boolean {
    return this.state === 'sealed' && this.block !== undefined;
  }

  /** Whether its records were moved here by cleaning, or by eviction because they were in use. */
  get isProtected(): boolean {
    return this.head === 'move';
  }

  /** Eviction takes the lowest rank first. It is `usedAt`, except that a protected segment ages more slowly. */
  get rank(): number {
    if (!this.isProtected) return this.usedAt;
    const now = this.clock.openings;
    return now - (now - this.usedAt) / this.protection.lifetimes;
  }

  /** The share of the live records that are touched, which eviction would have to move. */
  get touchedShare(): number {
    return this.seenClears === this.clears.count ? this.touchedCount / Math.max(1, this.liveCount) : 0;
  }

  get deadShare(): number {
    return this.seenClears === this.clears.count ? 1 - this.liveSize / this.length : 1;
  }

  get availableBytes(): number {
    return this.state === 'open' ? this.sizeBytes - this.length : 0;
  }

  /**
   * The bytes counted towards the memory limit. An open segment counts in full, so that it may always grow. A releasing
   * segment counts as 0; otherwise a write at the limit would needlessly evict value after value until the other
   * members had replied.
   */
  get chargedBytes(): number {
    if (this.state === 'releasing') return 0;
    const memory = this.state === 'open' ? this.sizeBytes : this.bytes.length;
    return segmentCharge(memory) + (this.touchedBits.length > 0 ? memory / (SPAN_BYTES * 8) : 0);
  }

  /** Allocates memory for `length` bytes in doubling steps, copying the existing contents. */
  reserve(length: number): void {
    assert(length <= this.sizeBytes, 'a segment does not grow past its size');
    if (length <= this.bytes.length) return;
    const block = this.pool.allocate(this.blockBytesFor(length));
    this.moveTo(block);
    this.pool.setFilling(block, this);
  }

  /** Allocates memory for a segment that has none, and copies `bytes` into it as its whole contents. */
  fillWith(bytes: Uint8Array): void {
    assert(bytes.length <= this.sizeBytes && this.block === undefined, 'the content of a segment fits its size');
    if (bytes.length > 0) this.moveTo(this.pool.allocate(this.blockBytesFor(bytes.length)), bytes);
  }

  /**
   * Like `fillWith`, but without a copy: `read` writes `length` bytes directly into the block. If it fails, this
   * returns false and changes nothing.
   */
  fillBy(length: number, read: (target: Uint8Array) => boolean): boolean {
    assert(length <= this.sizeBytes && this.block === undefined, 'the content of a segment fits its size');
    const block = this.pool.allocate(this.blockBytesFor(length));
    clearBlock(block, length);
    const isRead = read(block.bytes.subarray(0, length));
    if (isRead) this.take(block);
    else this.pool.free(block);
    return isRead;
  }

  /** Allocates the bitmap of a new segment whose `length` bytes are not local, as it would be after `dropBytes`. */
  reserveBits(length: number): void {
    assert(length <= this.sizeBytes && this.block === undefined, 'a remote segment fits its size');
    this.liveBits = resized(this.liveBits, this.blockBytesFor(length));
  }

  /** Releases the memory that a segment which is about to be sealed will not use. */
  trim(): void {
    let needed = PAGE_BYTES;
    while (needed < this.length) needed *= 2;
    if (needed < this.bytes.length) this.moveTo(this.pool.allocate(needed));
    else if (this.block !== undefined) this.pool.setFilling(this.block, undefined);
  }

  /** Releases the memory. The live bits stay, because the records are live although their bytes are not local. */
  dropBytes(): void {
    if (this.block !== undefined) this.beforeDrop?.(this);
    if (this.block !== undefined) this.pool.free(this.block);
    this.block = undefined;
    this.bytes = EMPTY_BYTES;
    this.words = EMPTY_WORDS;
    this.expiryTally = undefined;
  }

  decodedAt(offset: number, part: RecordPart = 'record'): DecodedRecord | undefined {
    return this.decoded?.get(decodedName(offset, part));
  }

  /** Returns the decoded record at `offset`, which the caller must retain. A new one takes ownership of `words`. */
  addDecoded(offset: number, part: RecordPart, words: Int32Array): DecodedRecord {
    this.decoded ??= new Map();
    return this.decodedAt(offset, part) ?? new DecodedRecord(this.decoded, decodedName(offset, part), words);
  }

  /** Returns an upper bound on the size of the record at `offset`, from the live bits alone, or else `maxBytes`. */
  boundOfRecord(offset: number, maxBytes: number): number {
    const end = Math.min(this.length, offset + maxBytes);
    let next = (offset & -SPAN_BYTES) + SPAN_BYTES;
    while (next < end && !this.isLive(next)) next += SPAN_BYTES;
    return Math.min(end, next + SPAN_BYTES - UNIT_BYTES) - offset;
  }

  /** Returns whether the `sizeBytes` at `offset` match the line sums. It is false if there are no sums. */
  matchesSums(offset: number, sizeBytes: number): boolean {
    return this.lineSums !== undefined && matchesLineSums(this.lineSums, this.words, offset, sizeBytes);
  }

  /** Keeps the bytes unchanged until the returned function is called, whatever happens to the segment. */
  pin(): () => void {
    const block = this.block;
    if (block === undefined) return () => undefined;
    this.pool.pin(block);
    return () => this.pool.unpin(block);
  }

  /** Moves an open segment out of a pinned block, so that its written bytes may change. */
  leavePinnedBlock(): void {
    if (this.block === undefined || this.block.pins === 0) return;
    const block = this.pool.allocate(this.bytes.length);
    this.moveTo(block);
    this.pool.setFilling(block, this);
  }

  /** The block that `pin` keeps. */
  get currentBlock(): Readonly<Pick<Block, 'bytes' | 'freed'>> | undefined {
    return this.block;
  }

  /** Whether a backup or an image would have to copy the bytes if they were dropped. */
  get isBorrowed(): boolean {
    return this.beforeDrop !== undefined || this.block?.loan !== undefined;
  }

  /** Lends the bytes of a sealed, local segment. */
  lend(): Loan {
    assert(this.block !== undefined, 'a borrowed segment is local');
    return new Loan(this.block, this.length);
  }

  /** Records that `sizeBytes` of the segment's `totalBytes` are new, and were last used at `usedAt`. */
  recordUse(usedAt: number, sizeBytes: number, totalBytes = this.length): void {
    this.usedAt += ((usedAt - this.usedAt) * sizeBytes) / totalBytes;
  }

  /** Reads the record at `offset` of a local segment, with its present expiry time. */
  read(offset: number, view: RecordView): void {
    view.read(this.bytes, offset);
    if (this.overrides !== undefined) this.overrideIn(view, offset);
  }

  /** Gives a view of the record at `offset` its present expiry time. */
  overrideIn(view: RecordView, offset: number): void {
    view.expiresAtMs = this.overrides?.get(offset) ?? view.expiresAtMs;
  }

  /** The earliest expiry time of the live records, or Infinity. It is undefined unless each of them has an override. */
  get soonestOverrideMs(): number | undefined {
    let [soonestMs, count] = [Infinity, 0];
    this.overrides?.forEach((offset, expiresAtMs) => {
      if (!this.isLive(offset)) return;
      soonestMs = Math.min(soonestMs, expiresAtMs || Infinity);
      count++;
    });
    return count === this.liveRecordCount ? soonestMs : undefined;
  }

  /** See `ExpiryOverrides.set`. The record must be live. */
  setOverride(offset: number, expiresAtMs: number | undefined): void {
    this.expiryTally?.onLiveChanged(this, offset, -1);
    (this.overrides ??= new ExpiryOverrides()).set(offset, expiresAtMs);
    this.expiryTally?.onLiveChanged(this, offset, 1);
  }

  /** Notes that a record in the segment expires at that time, where 0 means never. */
  outlive(expiresAtMs: number): void {
    this.latestExpiryMs = Math.max(this.latestExpiryMs, expiresAtMs || Infinity);
  }

  isLive(offset: number): boolean {
    return this.seenClears === this.clears.count && bitAt(this.liveBits, offset);
  }

  setLive(offset: number, sizeBytes: number): void {
    if (this.seenClears !== this.clears.count) assert(false, 'a cleared segment is renewed before it takes a record');
    this.liveSize += sizeBytes;
    this.expiryTally?.onLiveChanged(this, offset, 1);
    this.liveCount++;
    if (this.touchedBits.length > 0 && this.isTouched(offset)) this.touchedCount++;
    const span = offset >>> SPAN_SHIFT;
    this.liveBits[span >>> 3] = (this.liveBits[span >>> 3] ?? 0) | (1 << (span & 7));
  }

  clearLive(offset: number, sizeBytes: number): void {
    this.liveSize -= sizeBytes;
    this.expiryTally?.onLiveChanged(this, offset, -1);
    if (this.touchedBits.length > 0) this.clearTouched(offset);
    clearBit(this.liveBits, offset);
    this.liveCount--;
  }

  /** Lets a cleared segment have live records again. Returns the function that rolls this back. */
  renew(): () => void {
    const { seenClears, liveBits, liveCount, liveSize } = this;
    this.seenClears = this.clears.count;
    this.liveBits = new Uint8Array(liveBits.length);
    this.liveCount = this.touchedCount = this.liveSize = 0;
    this.expiryTally = undefined;
    return () => {
      // A rebuild may have changed the length of the bitmap.
      this.liveBits.fill(0).set(liveBits.subarray(0, this.liveBits.length));
      [this.seenClears, this.liveCount, this.liveSize] = [seenClears, liveCount, liveSize];
      this.touchedCount = countBits(this.touchedBits, this.liveBits);
    };
  }

  isTouched(offset: number): boolean {
    return bitAt(this.touchedBits, offset);
  }

  clearTouched(offset: number): void {
    if (!this.isTouched(offset)) return;
    clearBit(this.touchedBits, offset);
    if (bitAt(this.liveBits, offset)) this.touchedCount--;
  }

  /** Clears the count of uses for a record of `sizeBytes` that is about to become live at `offset`. */
  clearUses(offset: number, sizeBytes: number): void {
    const end = offset + Math.min(sizeBytes - SPAN_BYTES, (MAX_USES - 1) * SPAN_BYTES);
    for (let at = offset; at <= end; at += SPAN_BYTES) this.clearTouched(at);
  }

  setTouched(offset: number): void {
    if (this.touchedBits.length === 0) this.touchedBits = new Uint8Array(this.liveBits.length);
    if (bitAt(this.liveBits, offset) && !this.isTouched(offset)) this.touchedCount++;
    setBit(this.touchedBits, offset);
  }

  /**
   * Returns how often the record at `offset` was used, up to MAX_USES. The count is stored in unary in the touched
   * bits of the record's first spans, so it takes no extra memory. A record that covers fewer spans has a lower
   * maximum.
   */
  usesOf(offset: number): number {
    if (!this.isTouched(offset)) return 0;
    let uses = 1;
    while (this.canCount(offset, uses) && this.isTouched(offset + uses * SPAN_BYTES)) uses++;
    return uses;
  }

  /** Raises the use count of the record at `offset` to `uses`, or to its maximum. */
  raiseUses(offset: number, uses: number): void {
    for (let use = 0; use < uses && this.canCount(offset, use); use++) this.setTouched(offset + use * SPAN_BYTES);
  }

  /** Returns whether the record at `offset` can count more than `index` uses, as no other record starts in that span. */
  canCount(offset: number, index: number): boolean {
    const at = offset + index * SPAN_BYTES;
    return index === 0 || (index < MAX_USES && at + SPAN_BYTES <= this.length && !this.isLive(at));
  }

  private blockBytesFor(length: number): number {
    let held = Math.max(this.firstBytes, this.bytes.length);
    while (held < length) held *= 2;
    return held;
  }

  private moveTo(block: Block, content = this.bytes.subarray(0, this.length)): void {
    clearBlock(block, content.length);
    setBytes(block.bytes, content, 0);
    this.take(block);
  }

  private take(block: Block): void {
    if (this.block !== undefined) this.pool.free(this.block);
    this.block = block;
    this.bytes = block.bytes;
    this.words = block.words;
    this.liveBits = resized(this.liveBits, block.bytes.length);
    if (this.touchedBits.length > 0) this.touchedBits = resized(this.touchedBits, block.bytes.length);
  }

  /** Copies another replica's bitmaps into a segment whose bytes or bits have just been allocated. */
  restoreBits(live: Uint8Array, touched: Uint8Array): void {
    assert(live.length <= this.liveBits.length && touched.length <= this.liveBits.length, 'bits fit their segment');
    this.liveBits.set(live);
    this.expiryTally = undefined;
    this.liveCount = countBits(live);
    this.addTouched(touched);
  }

  /** Adds the touched bits of another replica, which may have a longer segment. */
  addTouched(touched: Uint8Array): void {
    if (touched.length === 0) return;
    if (this.touchedBits.length === 0) this.touchedBits = new Uint8Array(this.liveBits.length);
    const bits = this.touchedBits;
    for (let i = Math.min(bits.length, touched.length) - 1; i >= 0; i--) bits[i] = (bits[i] ?? 0) | (touched[i] ?? 0);
    this.touchedCount = countBits(bits, this.liveBits);
  }

  /** The borrowed bitmap of the spans that hold a live record, starting at the lowest bit. */
  get live(): Uint8Array {
    if (this.seenClears === this.clears.count) return this.liveBits;
    const { length } = this.liveBits;
    if (!EMPTY_BITMAPS.has(length)) EMPTY_BITMAPS.set(length, new Uint8Array(length));
    return EMPTY_BITMAPS.get(length)!;
  }

  get touched(): Uint8Array {
    return this.touchedBits;
  }
}

/** Counts the bits that are set in both bitmaps. */
export function countBits(bits: Uint8Array, mask = bits): number {
  let count = 0;
  for (let i = 0; i < bits.length; i++)
    for (let byte = (bits[i] ?? 0) & (mask[i] ?? 0); byte !== 0; byte &= byte - 1) count++;
  return count;
}

function resized(bits: Uint8Array, heldBytes: number): Uint8Array {
  const other = new Uint8Array((heldBytes / PAGE_BYTES) * BIT_BYTES_PER_PAGE);
  other.set(bits.subarray(0, other.length));
  return other;
}

/** Returns the bit of the span at `offset`. */
export function bitAt(bits: Uint8Array, offset: number): boolean {
  const span = offset >>> SPAN_SHIFT;
  return (((bits[span >>> 3] ?? 0) >>> (span & 7)) & 1) !== 0;
}

export function setBit(bits: Uint8Array, offset: number): void {
  const span = offset >>> SPAN_SHIFT;
  bits[span >>> 3] = (bits[span >>> 3] ?? 0) | (1 << (span & 7));
}

function clearBit(bits: Uint8Array, offset: number): void {
  const span = offset >>> SPAN_SHIFT;
  bits[span >>> 3] = (bits[span >>> 3] ?? 0) & ~(1 << (span & 7));
}
