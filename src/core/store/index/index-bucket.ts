/**
 * This module implements one bucket of the hash index: a sorted open-addressing table over several pages, which holds
 * all entries whose tags agree in their highest `depth` bits.
 *
 * An entry's home slot is proportional to its tag, collisions move to the right, and entries stay in (tag, location)
 * order. This is linear probing with Robin Hood order and a monotone hash. A lookup therefore stops at the first larger
 * tag, growing by one page is one pass over the bucket, a scan walks the slots, and the order of entries does not
 * depend on how far the table has grown. The home slots end shortly before the last slot; a run that reaches the end
 * appends a page that has no home slots.
 *
 * Invariants: the slots from an entry's home to the entry are full, and location 0 marks an empty slot.
 */
import { assert } from '../../../base/assert.js';

/** The maximum load factor of the home slots. Beyond it, the bucket grows by one page. */
const MAX_LOAD = 0.87;
/** A page is released when the load factor of the remaining pages would be at most this. */
const SHRINK_LOAD = 0.7;
/**
 * The slots after the last home slot, for the run that ends there. At this load, an overflow of 48 has a probability of
 * one in 10^5.
 */
const TAIL_SLOTS = 48;
const SIGN = 0x80000000;

export class IndexBucket implements PageOwner {
  /** The number of high tag bits that all entries share. */
  readonly depth: number;
  count = 0;
  /** The slot at which the last `find` or `findNext` stopped. */
  private cursor = 0;
  private readonly storage: IndexPages;
  private readonly pages: number[] = [];
  private homeSlots = 0;
  /** Exactly homeSlots / 2^32. */
  private scale = 0;

  constructor(storage: IndexPages, depth: number) {
    this.storage = storage;
    this.depth = depth;
    this.addPage();
    this.setHomes();
  }

  get pageCount(): number {
    return this.pages.length;
  }

  get slotCount(): number {
    return this.pages.length * SLOTS_PER_PAGE;
  }

  /** Whether one more entry needs one more page. */
  get isFull(): boolean {
    return this.count + 1 > this.homeSlots * MAX_LOAD;
  }

  pageMoved(from: number, to: number): void {
    this.pages[this.pages.indexOf(from)] = to;
  }

  /** Returns the location in `slot`, or 0 if the slot is empty or past the end. */
  locationAt(slot: number): number {
    const page = this.pages[slot >>> 9];
    if (page === undefined) return 0;
    return this.storage.chunkOf(page)[this.storage.startOf(page) + ((slot & 511) << 1) + 1] ?? 0;
  }

  /** Returns the tag in `slot`, which must not be empty. */
  tagAt(slot: number): number {
    const page = this.pages[slot >>> 9] ?? 0;
    return this.storage.chunkOf(page)[this.storage.startOf(page) + ((slot & 511) << 1)] ?? 0;
  }

  /** Returns the location of the first entry with `tag` and sets `cursor` to its slot. Returns 0 if there is none. */
  find(tag: number): number {
    let slot = this.homeOf(tag);
    for (;;) {
      const page = this.pages[slot >>> 9];
      if (page === undefined) return 0;
      const words = this.storage.chunkOf(page);
      let at = this.storage.startOf(page) + ((slot & 511) << 1);
      const end = at + ((SLOTS_PER_PAGE - (slot & 511)) << 1);
      for (; at < end; at += 2, slot++) {
        const found = words[at] ?? 0;
        if (found < tag && words[at + 1] !== 0) continue;
        if (found !== tag) return 0;
        this.cursor = slot;
        return words[at + 1] ?? 0;
      }
    }
  }

  /** Advances `cursor` and returns that entry's location if it has this tag, otherwise 0. */
  findNext(tag: number): number {
    const slot = ++this.cursor;
    const location = this.locationAt(slot);
    return location !== 0 && this.tagAt(slot) === tag ? location : 0;
  }

  /** Returns the slot of exactly this entry, or -1. */
  slotOf(tag: number, location: number): number {
    let found = this.find(tag);
    while (found !== location && found !== 0) found = this.findNext(tag);
    return found === 0 ? -1 : this.cursor;
  }

  /**
   * Returns the slot of the first entry whose tag is at least `tag`. The caller may have to skip empty slots from
   * there.
   */
  lowerBound(tag: number): number {
    let slot = this.homeOf(tag);
    while (this.locationAt(slot) !== 0 && this.tagAt(slot) < tag) slot++;
    return slot;
  }

  /** Adds an entry that does not exist yet. The caller must ensure that the bucket is not full. */
  insert(tag: number, location: number): void {
    this.count++;
    let slot = this.homeOf(tag);
    let carriedTag = tag;
    let carriedLocation = location;
    let placed = false;
    for (;;) {
      if (slot === this.slotCount) this.addPage();
      const page = this.pages[slot >>> 9] ?? 0;
      const words = this.storage.chunkOf(page);
      let at = this.storage.startOf(page) + ((slot & 511) << 1);
      const end = at + ((SLOTS_PER_PAGE - (slot & 511)) << 1);
      for (; at < end; at += 2, slot++) {
        const foundLocation = words[at + 1] ?? 0;
        const foundTag = words[at] ?? 0;
        if (foundLocation === 0) {
          words[at] = carriedTag;
          words[at + 1] = carriedLocation;
          return;
        }
        placed ||= foundTag > tag || (foundTag === tag && foundLocation >>> 0 > location >>> 0);
        if (placed) {
          words[at] = carriedTag;
          words[at + 1] = carriedLocation;
          carriedTag = foundTag;
          carriedLocation = foundLocation;
        }
      }
    }
  }

  /** Replaces the location in `slot` if that is sure to preserve the order of entries, and returns whether it did. */
  replaceAt(slot: number, tag: number, location: number): boolean {
    const before = slot > 0 && this.locationAt(slot - 1) !== 0 && this.tagAt(slot - 1) === tag;
    const after = this.locationAt(slot + 1) !== 0 && this.tagAt(slot + 1) === tag;
    if (before || after) return false;
    this.write(slot, tag, location);
    return true;
  }

  /** Removes the entry in `slot` and closes the gap. */
  removeAt(slot: number): void {
    this.count--;
    let gap = slot;
    for (;;) {
      const location = this.locationAt(gap + 1);
      if (location === 0) break;
      const tag = this.tagAt(gap + 1);
      if (this.homeOf(tag) > gap) break;
      this.write(gap, tag, location);
      gap++;
    }
    this.write(gap, 0, 0);
    if (this.count <= SHRINK_LOAD * (this.homeSlots - SLOTS_PER_PAGE)) this.spread(this.homePages - 1);
    else if (this.pages.length > this.homePages && this.locationAt(this.slotCount - SLOTS_PER_PAGE) === 0)
      this.dropPage();
  }

  /** Redistributes the entries over one more page. */
  grow(): void {
    this.spread(this.homePages + 1);
  }

  /**
   * Copies the (tag, location) pairs in order to `target`, starting at word `at`. Returns the index after the last
   * word.
   */
  copyEntries(target: Int32Array, at: number): number {
    let cursor = at;
    for (const page of this.pages) {
      const words = this.storage.chunkOf(page);
      const start = this.storage.startOf(page);
      for (let word = start; word < start + SLOTS_PER_PAGE * 2; word += 2) {
        const location = words[word + 1] ?? 0;
        if (location === 0) continue;
        target[cursor] = words[word] ?? 0;
        target[cursor + 1] = location;
        cursor += 2;
      }
    }
    return cursor;
  }

  /** Fills the empty bucket with the ordered pairs in `source[start..end)`, allocating the pages that they need. */
  fill(source: Int32Array, start: number, end: number): void {
    this.count = (end - start) >>> 1;
    const wanted = Math.max(1, Math.ceil((this.count / MAX_LOAD + TAIL_SLOTS) / SLOTS_PER_PAGE));
    while (this.pages.length < wanted) this.addPage();
    this.setHomes();
    let next = 0;
    for (let word = start; word < end; word += 2) {
      const tag = source[word] ?? 0;
      const slot = Math.max(next, this.homeOf(tag));
      if (slot === this.slotCount) this.addPage();
      this.write(slot, tag, source[word + 1] ?? 0);
      next = slot + 1;
    }
  }

  /** Releases all pages. The bucket must not be used again. */
  dispose(): void {
    while (this.pages.length > 0) this.dropPage();
  }

  private spread(pageCount: number): void {
    const entries = this.storage.scratch(this.count * 2);
    const end = this.copyEntries(entries, 0);
    while (this.pages.length > pageCount) this.dropPage();
    for (const page of this.pages) {
      const start = this.storage.startOf(page);
      this.storage.chunkOf(page).fill(0, start, start + SLOTS_PER_PAGE * 2);
    }
    while (this.pages.length < pageCount) this.addPage();
    this.fill(entries, 0, end);
  }

  /** The number of pages that home slots use. The pages after them hold an overflowing run. */
  private get homePages(): number {
    return (this.homeSlots + TAIL_SLOTS) / SLOTS_PER_PAGE;
  }

  private addPage(): void {
    this.pages.push(this.storage.allocate(this));
  }

  private dropPage(): void {
    const page = this.pages.pop();
    assert(page !== undefined, 'a bucket has a page to drop');
    this.storage.free(page);
  }

  private setHomes(): void {
    this.homeSlots = this.slotCount - TAIL_SLOTS;
    this.scale = this.homeSlots / 2 ** 32;
  }

  private homeOf(tag: number): number {
    return ((((tag ^ SIGN) << this.depth) >>> 0) * this.scale) | 0;
  }

  private write(slot: number, tag: number, location: number): void {
    const page = this.pages[slot >>> 9] ?? 0;
    const words = this.storage.chunkOf(page);
    const at = this.storage.startOf(page) + ((slot & 511) << 1);
    words[at] = tag;
    words[at + 1] = location;
  }
}

export const SLOTS_PER_PAGE = 512;
const WORDS_PER_PAGE = SLOTS_PER_PAGE * 2;
const PAGES_PER_CHUNK = 64;
/** The first chunk grows by this share of its size, and by at least one page. */
const FIRST_CHUNK_GROWTH = 1 / 4;
/** The first chunk is replaced once a chunk of this share of its size would suffice. */
const FIRST_CHUNK_SHRINK = 0.6;

/** Returns the size in pages of a first chunk that holds `pages`. */
function withSpareCapacity(pages: number): number {
  return Math.min(PAGES_PER_CHUNK, pages + Math.max(1, Math.floor(pages * FIRST_CHUNK_GROWTH)));
}

/**
 * Scratch space for the entries that an insert moves. All indexes of a process share it, since each needs it only
 * briefly. It is as large as the largest bucket that has ever split, 128 KiB at usual sizes, and is not charged to any
 * store.
 */
let sharedScratch = new Int32Array(0);

/** The owner of pages, which is notified when one of them moves. */
interface PageOwner {
  pageMoved(from: number, to: number): void;
}

/**
 * Allocates the pages of the hash index, each with 512 slots of (tag, location) in 4 KiB. Pages are numbered densely:
 * freeing one moves the last page into its position, so the index releases memory whatever the order of deletions.
 */
export class IndexPages {
  /**
   * Every chunk but the first has 64 pages. The first grows to that size gradually, so that a small store holds little
   * more than it needs.
   */
  private readonly chunks: Int32Array[] = [];
  private readonly owners: PageOwner[] = [];

  get pageCount(): number {
    return this.owners.length;
  }

  /** The size of all chunks, including free pages. */
  get heldBytes(): number {
    let bytes = 0;
    for (const chunk of this.chunks) bytes += chunk.byteLength;
    return bytes;
  }

  /**
   * Returns scratch space for `words` words, which all indexes share and which is valid until the next call. Allocating
   * on every growth would be too expensive.
   */
  scratch(words: number): Int32Array {
    if (sharedScratch.length < words) sharedScratch = new Int32Array(Math.ceil(words / 4096) * 4096);
    return sharedScratch;
  }

  /** Allocates a zeroed page. */
  allocate(owner: PageOwner): number {
    const page = this.owners.length;
    const chunk = this.chunks[page >>> 6];
    if (chunk === undefined) {
      this.chunks.push(new Int32Array(WORDS_PER_PAGE * (page === 0 ? 1 : PAGES_PER_CHUNK)));
    } else if (page < PAGES_PER_CHUNK && chunk.length === page * WORDS_PER_PAGE) {
      const larger = new Int32Array(WORDS_PER_PAGE * withSpareCapacity(page));
      larger.set(chunk);
      this.chunks[0] = larger;
    }
    this.owners.push(owner);
    const start = this.startOf(page);
    this.chunkOf(page).fill(0, start, start + WORDS_PER_PAGE);
    return page;
  }

  free(page: number): void {
    const last = this.owners.length - 1;
    const owner = this.owners.pop();
    assert(owner !== undefined && page <= last, 'a freed index page is held');
    if (page !== last) {
      const from = this.startOf(last);
      this.chunkOf(page).set(this.chunkOf(last).subarray(from, from + WORDS_PER_PAGE), this.startOf(page));
      this.owners[page] = owner;
      owner.pageMoved(last, page);
    }
    this.maybeShrink();
  }

  /**
   * Keeps half a chunk of free pages, so that an index whose size oscillates around a boundary does not allocate each
   * time.
   */
  private maybeShrink(): void {
    const { chunks, pageCount } = this;
    if (chunks.length > 1) {
      if (pageCount <= (chunks.length - 1.5) * PAGES_PER_CHUNK) chunks.pop();
      return;
    }
    const [first] = chunks;
    const words = withSpareCapacity(pageCount) * WORDS_PER_PAGE;
    if (first !== undefined && words <= first.length * FIRST_CHUNK_SHRINK) chunks[0] = first.slice(0, words);
  }

  /** Returns the words of the chunk that holds `page`. They are valid until a page is allocated or freed. */
  chunkOf(page: number): Int32Array {
    const chunk = this.chunks[page >>> 6];
    if (chunk === undefined) assert(false, 'an index page lies in a chunk');
    return chunk;
  }

  /** Returns the offset of the words of `page` in its chunk. */
  startOf(page: number): number {
    return (page & (PAGES_PER_CHUNK - 1)) * WORDS_PER_PAGE;
  }
}
