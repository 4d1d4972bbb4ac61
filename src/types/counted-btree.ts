/**
 * This module implements a counted B+ tree, whose nodes store the number of elements below each child (Knuth, The Art
 * of Computer Programming 3, 6.2.3), so that elements are found, inserted and removed by rank. Lists, sorted sets and
 * streams are built on it. A command reads and writes only a few pages (page.ts), whatever the size.
 *
 *   root   := count(varint) height(varint) next number(varint) page          height 0: the page has elements
 *   branch := implied(varint) page
 *
 * The *implied* child of a branch is the one below which the last change happened. Its count is the branch's count
 * minus those of the other children, so the next change there need not write the branch: a push or pop writes the root
 * and one page, at any height.
 */
import { ByteReader } from '../base/byte-reader.js';
import { bytesEqual, EMPTY_BYTES, fromLatin1 } from '../base/bytes.js';
import { DcacheError } from '../base/errors.js';
import type { Paced } from '../base/paced.js';
import type { Fields } from '../store/keyspace.js';
import { encodeChild, Page, withNumbers } from './page.js';

export interface OrderedOptions {
  /** Whether the elements are ordered by their bytes. */
  readonly isSorted: boolean;
  /** The length of the prefix that distinguishes sorted elements. The default is the whole element. */
  readonly keyBytes?: number;
  /** The approximate size of a page. A larger element gets its own page. */
  readonly pageBytes?: number;
}

export const PAGE_BYTES = 1024;
/** The bytes that are read between two pauses, which take a few milliseconds. */
const BYTES_A_PIECE = 128 * 1024;
/** With more pages in memory, a command could do much work that its script is not charged for. */
const MOST_REUSED_PAGES = 8;
/** The pages that are removed between two pauses. */
const PAGES_A_PIECE = 1_000;
const ROOT = 'r';
const PAGE = 'p';

/** One step of a descent: a page and the index of the wanted item in it. */
interface Step {
  readonly page: Page;
  readonly number: number;
  readonly index: number;
}

export class CountedBTree {
  count = 0;
  private readonly store: Fields;
  private readonly keyBytes: number;
  private readonly pageBytes: number;
  private root: Page;
  /** All other pages that have been read or created, by number. Their counts are all accurate. */
  private readonly pages = new Map<number, Page>();
  /**
   * The level of each page that must be written, or removed if it no longer exists, by number. Level 0 is a leaf. The
   * root has number 0.
   */
  private readonly changed = new Map<number, number>();
  private height = 0;
  private nextNumber = 1;

  constructor(store: Fields, options: OrderedOptions) {
    const root = store.get(ROOT);
    this.store = store;
    this.keyBytes = options.isSorted ? (options.keyBytes ?? Infinity) : 0;
    this.pageBytes = options.pageBytes ?? PAGE_BYTES;
    const reader = new ByteReader(root ?? EMPTY_BYTES);
    if (root !== undefined) {
      this.count = reader.varint();
      this.height = reader.varint();
      this.nextNumber = reader.varint();
    }
    this.root = new Page(reader.raw(reader.remaining));
  }

  get isSaved(): boolean {
    return this.changed.size === 0;
  }

  /** See `OpenCollection`. */
  get isReusable(): boolean {
    return this.changed.size === 0 && this.pages.size <= MOST_REUSED_PAGES;
  }

  /** Returns the element at a rank, or undefined if there is none. */
  at(place: number): Uint8Array | undefined {
    if (place < 0 || place >= this.count) return undefined;
    const { page, index } = this.descend(place, []);
    return page.element(index);
  }

  /** Returns the elements from rank `from` up to but excluding `to`, each without its first `skippedBytes`. */
  *slice(from: number, to: number, skippedBytes = 0): Paced<Uint8Array[]> {
    const found: Uint8Array[] = [];
    const end = Math.min(to, this.count);
    for (let place = Math.max(0, from), bytes = 0; place < end;) {
      if (bytes >= BYTES_A_PIECE) {
        bytes = 0;
        yield;
      }
      const { page, index } = this.descend(place, []);
      const count = Math.min(page.length - index, end - place);
      page.collect(index, index + count, skippedBytes, found);
      place += count;
      bytes += page.bytes.length;
    }
    return found;
  }

  /**
   * Returns the page that holds the element at rank `place`, and the rank of its first element. The page is borrowed
   * until the next change.
   */
  pageAt(place: number): { readonly page: Page; readonly first: number } {
    const { page, index } = this.descend(place, []);
    return { page, first: place - index };
  }

  /** Returns the number of elements before `key`, whether or not it is present. The elements must be sorted. */
  rankOf(key: Uint8Array): number {
    let [page, place] = [this.root, 0];
    for (let level = this.height; level > 0; level--) {
      const index = page.childFor(key);
      place += page.countBefore(index);
      page = this.pages.get(page.numberAt(index)) ?? this.child(page, index, level - 1);
    }
    return place + page.rankOf(key);
  }

  insert(place: number, element: Uint8Array): void {
    const path: Step[] = [];
    // Behind the one before, so that no page but the very first gets another beginning.
    const { page, number, index } = this.descend(Math.max(0, place - 1), path);
    const at = place === 0 ? 0 : index + 1;
    page.splice(at, 0, element);
    this.changed.set(number, 0);
    this.addToCounts(path, 1);
    this.split(path, page, at);
  }

  removeAt(place: number): void {
    this.discardFromPage(place, 1);
  }

  /** Removes a range of elements and returns them. */
  *remove(from: number, to: number): Paced<Uint8Array[]> {
    const removed = yield* this.slice(from, to);
    yield* this.discard(from, to);
    return removed;
  }

  /** Like `remove`, but does not read pages that are removed entirely. Returns the number of elements removed. */
  *discard(from: number, to: number): Paced<number> {
    const count = Math.max(0, Math.min(to, this.count) - from);
    for (let left = count, pages = 1; left > 0; pages++) {
      left -= this.discardFromPage(from, left);
      if (pages % PAGES_A_PIECE === 0) yield;
    }
    return count;
  }

  /** Removes up to `most` elements from rank `from` on, as far as they are on one page, and returns their number. */
  private discardFromPage(from: number, most: number): number {
    const path: Step[] = [];
    const { page, number, index } = this.descend(from, path, most);
    const above = path.at(-1);
    const gone = Math.min(most, (above?.page.countAt(above.index) ?? this.count) - index);
    if (page.length > 0) page.splice(index, gone);
    this.changed.set(number, 0);
    this.addToCounts(path, -gone);
    this.rebalance(path, page, from > 0 && index === 0 && this.keyBytes > 0);
    return gone;
  }

  /** Writes the changed pages to the store, the root last. */
  save(): void {
    if (this.changed.size === 0) return;
    for (const [number, level] of this.changed) {
      if (number === 0) continue;
      const page = this.pages.get(number);
      if (page === undefined) this.store.delete(PAGE + number);
      else {
        page.implied = Math.min(page.implied, page.length - 1);
        this.store.set(PAGE + number, level === 0 ? page.bytes : withNumbers([page.implied], page.bytes));
      }
    }
    this.changed.clear();
    if (this.count === 0) this.store.delete(ROOT);
    else this.store.set(ROOT, withNumbers([this.count, this.height, this.nextNumber], this.root.bytes));
  }

  /** @param level The level of the child. */
  private child(parent: Page, index: number, level: number): Page {
    const number = parent.numberAt(index);
    return this.pages.get(number) ?? this.takeChild(parent, index, level, this.store.get(PAGE + number));
  }

  private takeChild(parent: Page, index: number, level: number, bytes: Uint8Array | undefined): Page {
    if (bytes === undefined) throw pageMissing();
    let page: Page;
    if (level === 0) page = new Page(bytes);
    else {
      const reader = new ByteReader(bytes);
      const implied = reader.varint();
      page = new Page(reader.raw(reader.remaining));
      page.implied = implied;
      page.addToCount(implied, parent.countAt(index) - page.countBefore(page.length));
    }
    this.pages.set(parent.numberAt(index), page);
    return page;
  }

  /**
   * Descends to the element at rank `place`.
   * @param path Receives the branches taken.
   * @param unwanted The number of elements from there on that are not needed. A page that holds only those is not read,
   *   and an empty page stands in for it.
   */
  private descend(place: number, path: Step[], unwanted = 0): Step {
    let { root: page, count } = this;
    let number = 0;
    let at = place;
    for (let level = this.height; level > 0; level--) {
      let index = 0;
      if (2 * at < count)
        for (; index < page.length - 1 && at >= page.countAt(index); index++) at -= page.countAt(index);
      else for (index = page.length, at -= count; index > 0 && at < 0;) at += page.countAt(--index);
      path.push({ page, number, index });
      number = page.numberAt(index);
      count = page.countAt(index);
      if (level === 1 && at === 0 && count > 0 && count <= unwanted)
        return { page: new Page(EMPTY_BYTES), number, index: 0 };
      page = this.pages.get(number) ?? this.child(page, index, level - 1);
    }
    if (page.length !== count || at < 0 || (at >= count && this.count > 0)) throw pageMissing();
    return { page, number, index: at };
  }

  private addToCounts(path: readonly Step[], more: number): void {
    this.count += more;
    let level = this.height;
    for (const { page, number, index } of path) {
      page.addToCount(index, more);
      if (page.implied !== index) this.changed.set(number, level);
      level--;
      page.implied = index;
    }
  }

  /**
   * Splits a page that has grown too large, and propagates the split upwards.
   * @param at The index of the insertion.
   */
  private split(path: Step[], grown: Page, at: number): void {
    let [page, place] = [grown, at];
    for (let level = 0; page.bytes.length > this.pageBytes && page.length > (level > 0 ? 3 : 1); level++) {
      // What is added at an end fills its pages.
      const upper = page.cut(place === page.length - 1 ? place : place === 0 ? 1 : page.middle);
      const step = path.pop();
      if (step === undefined) {
        this.root = new Page(EMPTY_BYTES);
        this.adopt(this.root, 0, page, level);
        this.adopt(this.root, 1, upper, level);
        this.height++;
        return;
      }
      [page, place] = [step.page, step.index + 1];
      this.adopt(page, place, upper, level);
      page.addToCount(step.index, -page.countAt(place));
      this.changed.set(step.number, level + 1);
    }
  }

  private adopt(parent: Page, index: number, page: Page, level: number): void {
    const number = this.nextNumber++;
    this.pages.set(number, page);
    this.changed.set(number, level);
    const count = level === 0 ? page.length : page.countBefore(page.length);
    parent.splice(index, 0, encodeChild(count, number, this.firstOf(page, level)));
  }

  /**
   * Rebalances upwards from a page that has lost elements. Empty pages are removed, and small ones are merged.
   * @param hasNewFirst Whether the page has lost its first element, which its parent may use as a separator.
   */
  private rebalance(path: readonly Step[], shrunk: Page, hasNewFirst: boolean): void {
    let page = shrunk;
    for (const [level, step] of path.toReversed().entries()) {
      const { page: parent, number, index } = step;
      if (page.length === 0) this.drop(step, index, level);
      else {
        if (hasNewFirst && !bytesEqual(this.firstOf(page, level), parent.firstAt(index))) {
          parent.splice(
            index,
            1,
            encodeChild(parent.countAt(index), parent.numberAt(index), this.firstOf(page, level)),
          );
          this.changed.set(number, level + 1);
        }
        if (page.bytes.length < this.pageBytes / 4 && parent.length > 1) this.join(step, level);
      }
      page = parent;
    }
    if (this.count === 0) this.height = 0;
    while (this.height > 0 && this.root.length === 1) {
      const only = this.child(this.root, 0, --this.height);
      this.drop({ page: this.root, number: 0, index: 0 }, 0, this.height);
      this.root = only;
    }
  }

  /** @param level The level of the two pages. */
  private join(step: Step, level: number): void {
    const { page: parent } = step;
    const left = Math.max(0, step.index - 1);
    const [page, next] = [this.child(parent, left, level), this.child(parent, left + 1, level)];
    if (page.bytes.length + next.bytes.length > this.pageBytes) return;
    page.append(next);
    parent.addToCount(left, parent.countAt(left + 1));
    this.changed.set(parent.numberAt(left), level);
    this.drop(step, left + 1, level);
  }

  /** @param level The level of the child being removed. */
  private drop({ page: parent, number }: Step, index: number, level: number): void {
    this.pages.delete(parent.numberAt(index));
    this.changed.set(parent.numberAt(index), level).set(number, level + 1);
    parent.splice(index, 1);
  }

  private firstOf(page: Page, level: number): Uint8Array {
    return level === 0 ? page.element(0).subarray(0, this.keyBytes) : page.firstAt(0);
  }
}

/** Returns the number of elements, reading only the root. */
export function countIn(root: Uint8Array | null | undefined): number {
  return root ? new ByteReader(root).varint() : 0;
}

/** The name of the root page, which `countIn` reads. */
export const ROOT_NAME = fromLatin1(ROOT);

/** Returns the error for a missing page. Without it, a search for the page's elements would never terminate. */
function pageMissing(): DcacheError {
  return new DcacheError('INTERNAL', 'a page of the collection is missing');
}
