/**
 * This module remembers recently evicted keys, about two thirds as many as the store holds: the ghost queue of S3-FIFO
 * (orders/s3-fifo.ts). It is a hint, which may forget a key early, and mistakes about 15 keys in a million.
 *
 * An entry has 24 bits: 18 of the key's tag, its kind, and the generation in which it was added. The tag's high bits
 * choose a bucket, which is a small FIFO queue. The table has about 2 bytes per key, and at most 3 plus 3 KiB. Its pages
 * are allocated only as removals free memory, because it first fills when the cache is full.
 */

/** The length of the queue, as a share of the store's keys. */
const LENGTH_SHARE = 2 / 3;
const ENTRY_BYTES = 3;
const BUCKET_ENTRIES = 4;
const PAGE_BUCKETS = 1024;
/** The estimated size of a page's objects. */
const PAGE_OBJECT_BYTES = 200;
const FINGERPRINT_BITS = 18;
const FINGERPRINT_MASK = (1 << FINGERPRINT_BITS) - 1;
const KIND_MASK = 3 << FINGERPRINT_BITS;
const GENERATION_SHIFT = FINGERPRINT_BITS + 2;
const GENERATION_MASK = 15;
/** The number of generations that make up the length. Older entries are ignored. */
const GENERATIONS = 6;
/** The entries beyond that length. They keep a small store from resizing its table all the time. */
const EXTRA_ENTRIES = 512;
/** The table is replaced by an empty one when its size is wrong by this factor. */
const MAX_SIZE_ERROR = 1.4;
/** The share of the freed bytes that new pages may take. */
const GROWTH_SHARE = 1 / 2;

/**
 * Whether an evicted key had been used. A key is `settled` if a request for it says nothing about eviction, because it
 * was deleted or has been requested before.
 */
const KINDS = ['settled', 'unused', 'used'] as const;
export type GhostKind = (typeof KINDS)[number];

export class GhostQueue {
  /** Read-only for other classes. */
  heldBytes = 0;
  private pages: (DataView | undefined)[] = [];
  private buckets = 0;
  private length = 0;
  private maxBytes = 0;
  private growthBytes = 0;
  /** Its fraction is the progress of the current generation. */
  private generation = 0;

  /** Adapts the queue to the number of keys that the store holds, and to the memory that it may take. */
  fit(keys: number, maxBytes: number): void {
    this.length = keys * LENGTH_SHARE;
    const buckets = Math.ceil((this.length + EXTRA_ENTRIES) / BUCKET_ENTRIES);
    this.maxBytes = maxBytes;
    if (buckets > this.buckets * MAX_SIZE_ERROR || this.buckets > buckets * MAX_SIZE_ERROR) {
      this.buckets = buckets;
      this.pages = [];
      this.heldBytes = this.growthBytes = 0;
    }
    while (this.heldBytes > maxBytes) {
      const page = this.pages.pop();
      if (page !== undefined) this.heldBytes -= page.byteLength + PAGE_OBJECT_BYTES;
    }
  }

  /** Adds a key whose removal has freed this many bytes. Call `fit` first. */
  add(tag: number, kind: GhostKind, freedBytes: number): void {
    this.generation += GENERATIONS / Math.max(GENERATIONS, this.length);
    const bucket = this.bucketOf(tag);
    const number = Math.floor(bucket / PAGE_BUCKETS);
    const page = this.pages[number] ?? this.tryAllocate(number, freedBytes);
    if (page === undefined) return;
    const start = (bucket % PAGE_BUCKETS) * BUCKET_ENTRIES;
    let entry = (this.generation & GENERATION_MASK) << GENERATION_SHIFT;
    entry |= (KINDS.indexOf(kind) << FINGERPRINT_BITS) | fingerprintOf(tag);
    for (let at = start; at < start + BUCKET_ENTRIES && entry !== 0; at++) {
      const older = entryAt(page, at);
      setEntry(page, at, entry);
      entry = older;
    }
  }

  /** Returns the kind of a key that was added recently, and forgets the key. */
  take(tag: number): GhostKind | undefined {
    return this.find(tag, 0);
  }

  /** Like `take`, but the key stays as a settled one. */
  settle(tag: number): GhostKind | undefined {
    return this.find(tag, ~KIND_MASK);
  }

  /** @param keptBits The bits of the key's entry that are not cleared. */
  private find(tag: number, keptBits: number): GhostKind | undefined {
    const bucket = this.bucketOf(tag);
    const page = this.pages[Math.floor(bucket / PAGE_BUCKETS)];
    if (page === undefined) return undefined;
    const start = (bucket % PAGE_BUCKETS) * BUCKET_ENTRIES;
    const fingerprint = fingerprintOf(tag);
    for (let at = start; at < start + BUCKET_ENTRIES; at++) {
      const entry = entryAt(page, at);
      if ((entry & FINGERPRINT_MASK) !== fingerprint) continue;
      setEntry(page, at, entry & keptBits);
      const age = (Math.floor(this.generation) - (entry >>> GENERATION_SHIFT)) & GENERATION_MASK;
      return age <= GENERATIONS ? KINDS[(entry & KIND_MASK) >>> FINGERPRINT_BITS] : undefined;
    }
    return undefined;
  }

  private bucketOf(tag: number): number {
    return Math.floor(((tag >>> 0) / 2 ** 32) * this.buckets);
  }

  private tryAllocate(number: number, freedBytes: number): DataView | undefined {
    const entries = Math.min(PAGE_BUCKETS, this.buckets - number * PAGE_BUCKETS) * BUCKET_ENTRIES;
    const bytes = entries * ENTRY_BYTES + PAGE_OBJECT_BYTES;
    this.growthBytes += freedBytes * GROWTH_SHARE;
    if (bytes > this.growthBytes || this.heldBytes + bytes > this.maxBytes) return undefined;
    this.growthBytes = 0;
    this.heldBytes += bytes;
    return (this.pages[number] = new DataView(new ArrayBuffer(entries * ENTRY_BYTES)));
  }
}

function entryAt(page: DataView, at: number): number {
  return page.getUint16(at * ENTRY_BYTES) | (page.getUint8(at * ENTRY_BYTES + 2) << 16);
}

function setEntry(page: DataView, at: number, entry: number): void {
  page.setUint16(at * ENTRY_BYTES, entry);
  page.setUint8(at * ENTRY_BYTES + 2, entry >>> 16);
}

/** It is never 0, which marks an empty entry. */
function fingerprintOf(tag: number): number {
  return tag & FINGERPRINT_MASK || 1;
}
