/**
 * This module is the store's index, which maps a key's tag to the locations of the records with that tag. It knows only
 * tags and locations; the caller compares keys in the segments. An entry takes about 9.5 bytes, and at most 12 in a
 * bucket of several pages.
 *
 * Extendible hashing (Fagin et al., 1979) on the highest bits of the tag chooses a bucket. Buckets grow one page at a
 * time and split at 16 pages. The longest pause of an insert is one pass over one bucket, about 8,000 entries. Buckets
 * are in tag order, so the index is one sorted list of (tag, location) whatever its history; scans and the state hash
 * rely on that.
 */
import { assert } from '../../../base/assert.js';
import { LazyCopy } from '../../../base/lazy-copy.js';
import type { Paced } from '../../../base/paced.js';
import { type EntryList, sortPairs } from './entry-list.js';
import { IndexBucket, IndexPages, SLOTS_PER_PAGE } from './index-bucket.js';

const SPLIT_PAGES = 16;
/** Two buckets are merged when together they need at most half of the size at which one splits. */
const MERGE_ENTRIES = (SPLIT_PAGES / 2) * SLOTS_PER_PAGE * 0.7;
/** Beyond this depth buckets only grow, because tags that agree in so many bits are not a result of size alone. */
const MAX_DEPTH = 20;
/** The most entries that a bucket of a bulk load gets on average, which is a little less than splits it. */
const LOADED_ENTRIES = SPLIT_PAGES * SLOTS_PER_PAGE * 0.8;
/** The most entries in an average part of a lazy copy. A write may have to copy one part. */
const COPIED_ENTRIES = 64;
const SIGN = 0x80000000;
/** Estimates of V8's memory per bucket and per directory entry. Everything else is counted exactly. */
const BUCKET_OBJECT_BYTES = 240;
const DIRECTORY_ENTRY_BYTES = 8;

/** The lowest tag, at which a removal starts. */
export const FIRST_TAG = -(2 ** 31);

/** Returns how far a traversal in tag order has come. Tags are hashes, so that is also its share of the records. */
export function progressAt(tag: number): { readonly done: number; readonly total: number } {
  return { done: tag - FIRST_TAG, total: 2 ** 32 };
}

/**
 * A position between entries in (tag, location) order. Its owner reuses it, and it is valid until the index changes.
 */
export class IndexCursor {
  tag = 0;
  location = 0;
  bucketAt = 0;
  slot = 0;
}

export class HashIndex {
  /** Its parts are equal ranges of tags. */
  lazyCopy: LazyCopy | undefined = undefined;
  private readonly pages = new IndexPages();
  private entryCount = 0;
  private bucketCount = 1;
  /** At least 1, so that the shift below stays under 32. */
  private directoryDepth = 1;
  /** 2^directoryDepth entries in tag order. A bucket of depth d occupies 2^(directoryDepth - d) adjacent entries. */
  private directory: IndexBucket[];
  private foundBucket: IndexBucket;

  constructor() {
    const first = new IndexBucket(this.pages, 0);
    this.directory = [first, first];
    this.foundBucket = first;
  }

  /** Builds an index bucket by bucket, which avoids the cache misses and the repeated growth of single inserts. */
  static *of(entries: EntryList): Paced<HashIndex> {
    const index = new HashIndex();
    const depth = depthFor(entries.size, LOADED_ENTRIES);
    const bucketCount = 2 ** depth;
    const pairsOf = yield* entries.group(bucketCount, (tag) => rangeOf(tag, bucketCount));
    index.foundBucket.dispose();
    index.directory = [];
    for (let at = 0; at < bucketCount; at++) {
      const pairs = pairsOf(at);
      sortPairs(pairs);
      index.foundBucket = new IndexBucket(index.pages, depth);
      index.foundBucket.fill(pairs, 0, pairs.length);
      index.directory.push(index.foundBucket);
      yield;
    }
    index.directoryDepth = depth;
    if (depth === 0) index.doubleDirectory();
    index.bucketCount = bucketCount;
    index.entryCount = entries.size;
    return index;
  }

  /** Starts to copy the current entries to `target`. */
  beginCopy(target: Pick<EntryList, 'insert'>): LazyCopy {
    const rangeCount = 2 ** depthFor(this.size, COPIED_ENTRIES);
    const width = 2 ** 32 / rangeCount;
    const cursor = new IndexCursor();
    return new LazyCopy(this, rangeCount, (range) => {
      const first = (FIRST_TAG + range * width) | 0;
      for (let more = this.seek(cursor, first); more && cursor.tag < first + width; more = this.advance(cursor))
        target.insert(cursor.tag, cursor.location);
    });
  }

  get size(): number {
    return this.entryCount;
  }

  /** The bytes held, with pages counted exactly and bucket objects estimated. */
  get heldBytes(): number {
    return (
      this.pages.heldBytes + this.bucketCount * BUCKET_OBJECT_BYTES + this.directory.length * DIRECTORY_ENTRY_BYTES
    );
  }

  /** Returns the location of the first entry with `tag`, or 0 if there is none. Continue with {@link next}. */
  first(tag: number): number {
    const bucket = this.bucketOf(tag);
    this.foundBucket = bucket;
    return bucket.find(tag);
  }

  /**
   * Returns the location of the entry after the one just returned, or 0 if it has another tag. The index must not have
   * changed in between.
   */
  next(tag: number): number {
    return this.foundBucket.findNext(tag);
  }

  has(tag: number, location: number): boolean {
    return this.bucketOf(tag).slotOf(tag, location) >= 0;
  }

  /** Adds an entry, which must not exist yet. */
  insert(tag: number, location: number): void {
    if (this.lazyCopy !== undefined) this.beforeChange(tag);
    let bucket = this.bucketOf(tag);
    if (bucket.isFull) {
      this.makeSpace(bucket);
      bucket = this.bucketOf(tag);
      if (bucket.isFull) bucket.grow();
    }
    bucket.insert(tag, location);
    this.entryCount++;
  }

  /** Removes an entry, which must exist. */
  remove(tag: number, location: number): void {
    if (this.lazyCopy !== undefined) this.beforeChange(tag);
    const bucket = this.bucketOf(tag);
    const slot = bucket.slotOf(tag, location);
    assert(slot >= 0, 'a removed record is in the index');
    bucket.removeAt(slot);
    this.entryCount--;
    if (bucket.depth > 0 && bucket.pageCount <= SPLIT_PAGES / 4) this.maybeMerge(tag, bucket);
  }

  /** Changes the location of an existing entry. */
  replace(tag: number, from: number, to: number): void {
    if (this.lazyCopy !== undefined) this.beforeChange(tag);
    const bucket = this.bucketOf(tag);
    const slot = bucket.slotOf(tag, from);
    assert(slot >= 0, 'a moved record is in the index');
    if (bucket.replaceAt(slot, tag, to)) return;
    bucket.removeAt(slot);
    bucket.insert(tag, to);
  }

  /** Moves `cursor` to the first entry with a tag of at least `tag`. Returns false if there is none. */
  seek(cursor: IndexCursor, tag: number): boolean {
    cursor.bucketAt = this.firstDirectoryEntry(tag);
    cursor.slot = this.bucketOf(tag).lowerBound(tag);
    return this.settle(cursor);
  }

  /** Moves `cursor` to the next entry. Returns false at the end. */
  advance(cursor: IndexCursor): boolean {
    cursor.slot++;
    return this.settle(cursor);
  }

  private beforeChange(tag: number): void {
    this.lazyCopy?.before(rangeOf(tag, this.lazyCopy.partCount));
  }

  private settle(cursor: IndexCursor): boolean {
    for (;;) {
      const bucket = this.directory[cursor.bucketAt];
      if (bucket === undefined) return false;
      const slots = bucket.slotCount;
      for (; cursor.slot < slots; cursor.slot++) {
        const location = bucket.locationAt(cursor.slot);
        if (location === 0) continue;
        cursor.tag = bucket.tagAt(cursor.slot);
        cursor.location = location;
        return true;
      }
      cursor.bucketAt += 1 << Math.max(0, this.directoryDepth - bucket.depth);
      cursor.slot = 0;
    }
  }

  private bucketOf(tag: number): IndexBucket {
    const bucket = this.directory[(tag ^ SIGN) >>> (32 - this.directoryDepth)];
    if (bucket === undefined) assert(false, 'every tag has a bucket');
    return bucket;
  }

  private firstDirectoryEntry(tag: number): number {
    const at = (tag ^ SIGN) >>> (32 - this.directoryDepth);
    const width = 1 << (this.directoryDepth - this.bucketOf(tag).depth);
    return at & -width;
  }

  private makeSpace(bucket: IndexBucket): void {
    if (bucket.pageCount < SPLIT_PAGES || bucket.depth >= MAX_DEPTH || !this.split(bucket)) bucket.grow();
  }

  /**
   * Replaces a bucket with two of the next depth. Returns false and does nothing if all entries would go to one of
   * them.
   */
  private split(bucket: IndexBucket): boolean {
    const entries = this.pages.scratch(bucket.count * 2);
    const end = bucket.copyEntries(entries, 0);
    const bit = 1 << (31 - bucket.depth);
    const upperFrom = lowerBoundOfBit(entries, end, bit);
    if (upperFrom === 0 || upperFrom === end) return false;
    if (bucket.depth === this.directoryDepth) this.doubleDirectory();
    const start = this.firstDirectoryEntry(entries[0] ?? 0);
    const half = 1 << (this.directoryDepth - bucket.depth - 1);
    const depth = bucket.depth + 1;
    bucket.dispose();
    const lower = new IndexBucket(this.pages, depth);
    lower.fill(entries, 0, upperFrom);
    const upper = new IndexBucket(this.pages, depth);
    upper.fill(entries, upperFrom, end);
    this.directory.fill(lower, start, start + half);
    this.directory.fill(upper, start + half, start + 2 * half);
    this.bucketCount++;
    return true;
  }

  private doubleDirectory(): void {
    const doubled: IndexBucket[] = [];
    for (const bucket of this.directory) doubled.push(bucket, bucket);
    this.directory = doubled;
    this.directoryDepth++;
  }

  private maybeMerge(tag: number, bucket: IndexBucket): void {
    const width = 1 << (this.directoryDepth - bucket.depth);
    const start = this.firstDirectoryEntry(tag);
    const buddyStart = start ^ width;
    const buddy = this.directory[buddyStart];
    if (buddy === undefined || buddy.depth !== bucket.depth || bucket.count + buddy.count > MERGE_ENTRIES) return;
    const [lower, upper] = buddyStart < start ? [buddy, bucket] : [bucket, buddy];
    const entries = this.pages.scratch((lower.count + upper.count) * 2);
    const end = upper.copyEntries(entries, lower.copyEntries(entries, 0));
    lower.dispose();
    upper.dispose();
    const joined = new IndexBucket(this.pages, bucket.depth - 1);
    joined.fill(entries, 0, end);
    const mergedStart = Math.min(start, buddyStart);
    this.directory.fill(joined, mergedStart, mergedStart + 2 * width);
    this.bucketCount--;
    this.foundBucket = joined;
  }
}

/**
 * Returns the index of the first word in `entries[0..end)` whose tag, as an unsigned number in tag order, has `bit`
 * set.
 */
function lowerBoundOfBit(entries: Int32Array, end: number, bit: number): number {
  let low = 0;
  let high = end >>> 1;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((((entries[middle * 2] ?? 0) ^ SIGN) & bit) === 0) low = middle + 1;
    else high = middle;
  }
  return low * 2;
}

/** Returns how often the tags must be halved until a range has at most `perRange` of the entries on average. */
function depthFor(entries: number, perRange: number): number {
  return Math.max(0, Math.ceil(Math.log2(entries / perRange)));
}

function rangeOf(tag: number, rangeCount: number): number {
  return ((tag - FIRST_TAG) * rangeCount * 2 ** -32) | 0;
}
