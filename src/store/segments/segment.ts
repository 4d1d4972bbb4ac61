/**
 * One segment: an append-only run of records with the facts that the store keeps about it. An object a segment, none a
 * record: which records are live, and which were touched since they were written, are bits, one a span of 16 bytes.
 */
import { assert } from '../../base/assert.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { PAGE_BYTES, SPAN_BYTES } from './layout.js';
import { type Block, clearBlock, Loan, type SlabPool } from './slab-pool.js';

/** Of a segment that has no stripe: an open one always, a sealed one in raft mode. */
export const NO_STRIPE = -1;
/**
 * `releasing`: given up, without live records, but the bytes are kept and the number is not free, until every replica that may need
 * them has given it up as well (docs/internals/replication.md, I9). Only at a primary of ecc mode.
 */
export type SegmentState = 'open' | 'sealed' | 'releasing';
/** What goes into an open segment: new records, or those that cleaning and eviction move. */
export const HEADS = ['write', 'move'] as const;
export type Head = (typeof HEADS)[number];
const SPAN_SHIFT = 4;
/** Reads are counted up to this number. */
const MAX_READS = 3;
/** A protected segment is evicted at this many times the age of one on probation (reclaim/probation.ts). */
const PROTECTED_LIFETIMES = 6;
const EMPTY_WORDS = new Int32Array(0);
const BIT_BYTES_PER_PAGE = PAGE_BYTES / SPAN_BYTES / 8;

/** Estimate for the objects of a segment; its memory and bits are counted exactly. */
export const SEGMENT_OBJECT_BYTES = 512;

/** What a segment of `bytes` costs with its live bits and objects. */
export function segmentCharge(bytes: number): number {
  return bytes + bytes / (SPAN_BYTES * 8) + SEGMENT_OBJECT_BYTES;
}

export class Segment {
  readonly number: number;
  /** Position in the order of openings, from 1. Numbers come back, serials do not; the lowest holds the oldest records. */
  readonly serial: number;
  /** What the segment may grow to. */
  readonly sizeBytes: number;
  state: SegmentState = 'open';
  /** The head for which it was opened; `write` if it came from another replica or from disk. */
  head: Head = 'write';
  /** The memory taken so far; empty if the raw bytes were dropped. Zero from `length` on. Borrowed from the pool. */
  bytes: Uint8Array = EMPTY_BYTES;
  /** The same memory as words, in which records are whole. */
  words: Int32Array = EMPTY_WORDS;
  /** Records end here: length <= max(bytes.length, what was dropped) <= sizeBytes. A multiple of 4. */
  length = 0;
  /** Bytes of records that the index names: liveBytes <= length. */
  liveBytes = 0;
  stripe = NO_STRIPE;
  /** Of bytes[0..length), from the seal on. */
  checksum = 0;
  /** No live record expires earlier. Not raised when one is removed, so it may be early. */
  soonestExpiryMs = Infinity;
  /**
   * When its records were last written, or found to have been read, on average; on the clock of the pool, which is this node's own. Records that
   * cleaning moves stay as old as they were.
   */
  usedAt: number;
  private liveBits: Uint8Array = EMPTY_BYTES;
  /** Empty until the first touch. */
  private touchedBits: Uint8Array = EMPTY_BYTES;
  /** Of the bytes as they were sealed, once noted. */
  private sums: LineSums | undefined;
  private readonly pool: SlabPool;
  private readonly firstBytes: number;
  private block: Block | undefined;

  /** @param firstBytes the memory it takes first, a power of two from 4 KiB to `sizeBytes`. */
  constructor(pool: SlabPool, number: number, serial: number, sizeBytes: number, firstBytes: number) {
    this.pool = pool;
    this.number = number;
    this.serial = serial;
    this.sizeBytes = sizeBytes;
    this.firstBytes = firstBytes;
    this.usedAt = ++pool.openings;
  }

  /** Memory of the block; of a segment whose bytes were dropped, 0. */
  get heldBytes(): number {
    return this.bytes.length;
  }

  /** Bytes beside the block: bits, and sums of lines. */
  get bitBytes(): number {
    return this.liveBits.length + this.touchedBits.length + (this.sums?.heldBytes ?? 0);
  }

  /** Whether the raw bytes are here. */
  get isRaw(): boolean {
    return this.block !== undefined || this.length === 0;
  }

  /** Whether its records can be read, moved and ended: cleaning and eviction leave others alone. */
  get isCleanable(): boolean {
    return this.state === 'sealed' && this.block !== undefined;
  }

  /** Whether its records were moved here by cleaning, or by eviction because they had been read. */
  get isProtected(): boolean {
    return this.head === 'move';
  }

  /** In ecc mode `lru` takes the lowest rank first. It is `usedAt`, except that a protected segment ages more slowly. */
  get rank(): number {
    if (!this.isProtected) return this.usedAt;
    const now = this.pool.openings;
    return now - (now - this.usedAt) / PROTECTED_LIFETIMES;
  }

  get availableBytes(): number {
    return this.state === 'open' ? this.sizeBytes - this.length : 0;
  }

  /**
   * What the memory cap counts: an open segment in full, so that growing it is always allowed; nothing for one that is being
   * released, or a write at the cap would end value after value in vain until the others have answered.
   */
  get chargedBytes(): number {
    if (this.state === 'releasing') return 0;
    const memory = this.state === 'open' ? this.sizeBytes : this.bytes.length;
    return segmentCharge(memory) + (this.touchedBits.length > 0 ? memory / (SPAN_BYTES * 8) : 0);
  }

  /** Takes memory for `length` bytes in doubling steps, copying what is there. */
  reserve(length: number): void {
    assert(length <= this.sizeBytes, 'a segment does not grow past its size');
    if (length <= this.bytes.length) return;
    const block = this.pool.allocate(this.blockBytesFor(length));
    this.moveTo(block);
    this.pool.setFilling(block, this);
  }

  /** Takes memory for `bytes`, which are all that a segment without any is to hold, and copies them. */
  fillWith(bytes: Uint8Array): void {
    assert(bytes.length <= this.sizeBytes && this.block === undefined, 'what a segment is filled with fits its size');
    if (bytes.length > 0) this.moveTo(this.pool.allocate(this.blockBytesFor(bytes.length)), bytes);
  }

  /** The same without a copy: `read` puts `length` bytes where they stay. False, and nothing done, if it says so. */
  fillBy(length: number, read: (target: Uint8Array) => boolean): boolean {
    assert(length <= this.sizeBytes && this.block === undefined, 'what a segment is filled with fits its size');
    const block = this.pool.allocate(this.blockBytesFor(length));
    clearBlock(block, length);
    const isRead = read(block.bytes.subarray(0, length));
    if (isRead) this.take(block);
    else this.pool.free(block);
    return isRead;
  }

  /** Gives a segment that is new, and whose `length` bytes are elsewhere, its bits: those that it has after `dropBytes`. */
  reserveBits(length: number): void {
    assert(length <= this.sizeBytes && this.block === undefined, 'a segment whose bytes are elsewhere fits its size');
    this.liveBits = resized(this.liveBits, this.blockBytesFor(length));
  }

  /** Gives memory back that a segment which is to be sealed will not use. */
  trim(): void {
    let needed = PAGE_BYTES;
    while (needed < this.length) needed *= 2;
    if (needed < this.bytes.length) this.moveTo(this.pool.allocate(needed));
    else if (this.block !== undefined) this.pool.setFilling(this.block, undefined);
  }

  /** Gives the memory back. Live bits stay: the records are live though their bytes are elsewhere. */
  dropBytes(): void {
    if (this.block !== undefined) this.pool.free(this.block);
    this.block = undefined;
    this.bytes = EMPTY_BYTES;
    this.words = EMPTY_WORDS;
    this.sums = undefined;
  }

  /** Takes down what the bytes are, so that single records can be checked. */
  noteBytes(): void {
    this.sums = new LineSums(this.words, this.length);
  }

  /** Whether `sizeBytes` from `offset` on are what was noted; false where nothing was. */
  isAsNoted(offset: number, sizeBytes: number): boolean {
    return this.sums?.match(this.words, offset, sizeBytes) === true;
  }

  /** Keeps the bytes as they are until the returned function is called, whatever becomes of the segment. */
  pin(): () => void {
    const block = this.block;
    if (block === undefined) return () => undefined;
    this.pool.pin(block);
    return () => this.pool.unpin(block);
  }

  /** Of one that is sealed and raw. */
  lend(): Loan {
    assert(this.block !== undefined, 'a segment is lent where its bytes are');
    return new Loan(this.block, this.length);
  }

  /** Its last `sizeBytes` were last used at `usedAt`. */
  noteUse(usedAt: number, sizeBytes: number): void {
    this.usedAt += ((usedAt - this.usedAt) * sizeBytes) / this.length;
  }

  isLive(offset: number): boolean {
    return bitAt(this.liveBits, offset);
  }

  setLive(offset: number): void {
    const span = offset >>> SPAN_SHIFT;
    this.liveBits[span >>> 3] = (this.liveBits[span >>> 3] ?? 0) | (1 << (span & 7));
  }

  clearLive(offset: number): void {
    clearBit(this.liveBits, offset);
    if (this.touchedBits.length > 0) clearBit(this.touchedBits, offset);
  }

  isTouched(offset: number): boolean {
    return bitAt(this.touchedBits, offset);
  }

  setTouched(offset: number): void {
    if (this.touchedBits.length === 0) this.touchedBits = new Uint8Array(this.liveBits.length);
    const span = offset >>> SPAN_SHIFT;
    this.touchedBits[span >>> 3] = (this.touchedBits[span >>> 3] ?? 0) | (1 << (span & 7));
  }

  /**
   * How often the record at `offset` was read, up to MAX_READS. The count is unary, in the touched bits of the record's first spans, so it
   * takes no memory of its own. A record that covers fewer spans counts less far.
   */
  readsOf(offset: number): number {
    if (!this.isTouched(offset)) return 0;
    let reads = 1;
    while (this.canCount(offset, reads) && this.isTouched(offset + reads * SPAN_BYTES)) reads++;
    return reads;
  }

  /** Raises the count of the record at `offset` to `reads`, or as far as it goes. */
  raiseReads(offset: number, reads: number): void {
    for (let read = 0; read < reads && (read === 0 || this.canCount(offset, read)); read++)
      this.setTouched(offset + read * SPAN_BYTES);
  }

  /** Whether the span with this index, counted from the record at `offset`, is one in which no live or future record begins. */
  private canCount(offset: number, index: number): boolean {
    const at = offset + index * SPAN_BYTES;
    return index < MAX_READS && at + SPAN_BYTES <= this.length && !this.isLive(at);
  }

  private blockBytesFor(length: number): number {
    let held = Math.max(this.firstBytes, this.bytes.length);
    while (held < length) held *= 2;
    return held;
  }

  private moveTo(block: Block, content = this.bytes.subarray(0, this.length)): void {
    clearBlock(block, content.length);
    block.bytes.set(content);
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

  /** Gives a segment for whose bytes or bits room was just reserved the bits of another replica's. Copies both. */
  restoreBits(live: Uint8Array, touched: Uint8Array): void {
    assert(live.length <= this.liveBits.length && touched.length <= this.liveBits.length, 'bits fit their segment');
    this.liveBits.set(live);
    if (touched.length === 0) return;
    this.touchedBits = new Uint8Array(this.liveBits.length);
    this.touchedBits.set(touched);
  }

  /** Which spans hold a live record, one bit each from the lowest. Borrowed. */
  get live(): Uint8Array {
    return this.liveBits;
  }

  get touched(): Uint8Array {
    return this.touchedBits;
  }
}

function resized(bits: Uint8Array, heldBytes: number): Uint8Array {
  const other = new Uint8Array((heldBytes / PAGE_BYTES) * BIT_BYTES_PER_PAGE);
  other.set(bits.subarray(0, other.length));
  return other;
}

function bitAt(bits: Uint8Array, offset: number): boolean {
  const span = offset >>> SPAN_SHIFT;
  return (((bits[span >>> 3] ?? 0) >>> (span & 7)) & 1) !== 0;
}

function clearBit(bits: Uint8Array, offset: number): void {
  const span = offset >>> SPAN_SHIFT;
  bits[span >>> 3] = (bits[span >>> 3] ?? 0) & ~(1 << (span & 7));
}

/** 512 bytes: the sums take 1/256 of the segment, and a small read adds up one line or two. */
const LINE_SHIFT = 9;
const LINE_WORDS_SHIFT = LINE_SHIFT - 2;

/**
 * Sums over the lines of a sealed segment, by which a read tells that the bytes it looks at have not changed since, without a pass over all of
 * the segment. They are in the memory of one node only: no file and no message has them.
 *
 * A sum is linear: it notices every flip of one bit, and of several within 16 neighbouring ones; of other damage it misses one case in
 * 65,536. The checksum of the segment notices those.
 */
class LineSums {
  private readonly sums: Uint16Array;

  /** @param words whole lines, of which the first `length` bytes count */
  constructor(words: Int32Array, length: number) {
    this.sums = new Uint16Array(((length - 1) >>> LINE_SHIFT) + 1);
    for (let line = 0; line < this.sums.length; line++) this.sums[line] = sumOf(words, line);
  }

  get heldBytes(): number {
    return this.sums.byteLength;
  }

  /** Whether the lines in which `sizeBytes` from `offset` on lie are what they were. */
  match(words: Int32Array, offset: number, sizeBytes: number): boolean {
    const end = Math.min(((offset + sizeBytes - 1) >>> LINE_SHIFT) + 1, this.sums.length);
    for (let line = offset >>> LINE_SHIFT; line < end; line++) if (sumOf(words, line) !== this.sums[line]) return false;
    return true;
  }
}

function sumOf(words: Int32Array, line: number): number {
  const end = (line + 1) << LINE_WORDS_SHIFT;
  let even = 0;
  let odd = 0;
  for (let at = line << LINE_WORDS_SHIFT; at < end; at += 2) {
    even = ((even << 1) | (even >>> 31)) ^ (words[at] ?? 0);
    odd = ((odd << 1) | (odd >>> 31)) ^ (words[at + 1] ?? 0);
  }
  const sum = even ^ ((odd << 7) | (odd >>> 25));
  return (sum ^ (sum >>> 16)) & 0xffff;
}
