/**
 * This module implements a counted B+ tree, whose nodes store the number of elements below each child (Knuth, The Art
 * of Computer Programming 3, 6.2.3), so that elements are found, inserted and removed by rank. Lists, sorted sets and
 * streams are built on it. A command reads and writes only the root (tree-root.ts) and a few pages (page.ts).
 * This file changes the tree, and tree-reader.ts searches it.
 *
 *   branch := implied(varint) page
 *
 * The *implied* child of a branch is the one below which the last change happened. Its count is the branch's count
 * minus those of the other children, so the next change there need not write the branch: a push writes the root and one
 * leaf, at any height.
 *
 * A large element has a leaf of its own, which is never the root, and which changes to its neighbours do not write.
 *
 * Pages of any size are read. The larger ones of release 0.3.0 are split when something is inserted into them.
 */
import { bytesEqual, EMPTY_BYTES } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import type { Paced } from '../../base/paced.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { varintBytes } from '../../base/varint.js';
import { PAGE_FIELD, ROOT_FIELD } from '../store/collections/bucket-tables.js';
import type { Fields } from '../store/keyspace.js';
import { encodeBranch, encodeChild, Page, shortestSeparator } from './page.js';
import { pageMissing, rankAt, type Step, TreeReader } from './tree-reader.js';
import { MAX_SEPARATOR_BYTES, type TreeForm } from './tree-root.js';

export interface OrderedOptions {
  /** Whether the elements are ordered by their bytes. */
  readonly isSorted: boolean;
  /** The length of the prefix that distinguishes sorted elements. The default is the whole element. */
  readonly keyBytes?: number;
  /** The size at which a page of small items is split. */
  readonly pageBytes?: number;
  /** The size up to which the root holds all elements. The default is that of a page. */
  readonly rootBytes?: number;
  /** Whether the tree may take the form `truncated`. */
  readonly mayTruncate?: boolean;
}

/** A page is between half and completely full, so it has about 256 bytes. */
const PAGE_BYTES = 320;
/** Lists and streams are written at their ends, where a page is half full on average. */
export const SEQUENCE_PAGE_BYTES = 448;
/** The size up to which a collection is one page. */
export const ONE_PAGE_BYTES = 1024;
/** A page may have this many items, and this many times its usual size, because each page costs a record. */
const MIN_PAGE_ITEMS = 4;
/** An element above this size is large. */
const LARGE_BYTES = 16 * 1024;
/** Elements are merged into a leaf up to this size before it is split. */
const MAX_MERGED_BYTES = 3 * 1024;
/** With more pages in memory, a command could do much work that its script is not charged for. */
const MAX_REUSED_PAGES = 24;
/** The pages that are removed between two pauses. */
const PAGES_PER_PIECE = 1_000;

export class CountedBTree extends TreeReader {
  isRootChanged = false;
  private readonly keyBytes: number;
  private readonly pageBytes: number;
  private readonly rootBytes: number;
  private readonly mayTruncate: boolean;
  /** See `Fields`. An element that earlier cluster versions refuse implies it. */
  private allowsLarge: boolean;
  /**
   * The level of each page other than the root that must be written, or removed if it no longer exists, by number.
   * Level 0 is a leaf.
   */
  private changed: Map<number, number> | undefined;
  private appendedBytes = 0;

  constructor(store: Fields, options: OrderedOptions) {
    super(store);
    this.keyBytes = options.isSorted ? (options.keyBytes ?? Infinity) : 0;
    this.pageBytes = options.pageBytes ?? PAGE_BYTES;
    this.rootBytes = options.rootBytes ?? this.pageBytes;
    this.mayTruncate = options.mayTruncate === true;
    this.allowsLarge = store.allowsLargeElements;
  }

  /** Changes the form. A tree with short separators cannot become plain again. */
  convertTo(form: TreeForm): void {
    if (this.form === 'deque') for (const rank of [0, this.count - 1]) this.markChanged(this.descend(rank).number, 0);
    this.header.form = form;
    this.isRootChanged = true;
  }

  /** See `OpenCollection`. */
  get isReusable(): boolean {
    return !this.isRootChanged && (this.pages?.size ?? 0) <= MAX_REUSED_PAGES;
  }

  /** Inserts an element by rank. With short separators, the rank determines the leaf only at the end. */
  insert(rank: number, element: Uint8Array): void {
    const path: Step[] = [];
    // The element is inserted after its predecessor, so only the first page can get a new first element.
    const { page, number, index } = this.descend(Math.max(0, rank - 1), path);
    this.insertAt(path, { page, number, index: rank === 0 ? 0 : index + 1 }, element);
  }

  /** Works like inserting each element at the end, but fills a leaf in one step. */
  appendAll(elements: readonly Uint8Array[]): void {
    for (let at = 0; at < elements.length;) {
      this.insert(this.count, elements[at++] ?? EMPTY_BYTES);
      if (this.isOnePage) continue;
      const path: Step[] = [];
      const { page, number } = this.descend(this.count - 1, path);
      const first = at;
      for (let bytes = page.sizeBytes; at < elements.length; at++) {
        const length = elements[at]?.length ?? 0;
        bytes += varintBytes(length) + length;
        if (!this.fits(page.length + at - first + 1, bytes, 0)) break;
        this.appendedBytes += length + 1;
      }
      if (at === first) continue;
      page.insertAll(elements.slice(first, at), () => page.length);
      this.addToCounts(path, at - first);
      this.markChanged(number, 0);
    }
  }

  /** Inserts an element in sorted order. */
  add(element: Uint8Array): void {
    const path: Step[] = [];
    this.insertAt(path, this.search(element, path), element);
  }

  /** Removes an element of a sorted tree, which must be present. */
  delete(element: Uint8Array): void {
    this.deleteAll([element]);
  }

  /** Works like `add` for ascending elements, with one descent for all that belong in the same leaf. */
  addAll(elements: readonly Uint8Array[]): void {
    for (let at = 0; at < elements.length;) {
      const path: Step[] = [];
      const first = elements[at] ?? EMPTY_BYTES;
      const leaf = this.search(first, path);
      const { page } = leaf;
      const bound = path.findLast((step) => step.index + 1 < step.page.length);
      let end = at;
      for (let bytes = page.sizeBytes; end < elements.length; end++) {
        const element = elements[end] ?? EMPTY_BYTES;
        bytes += 1 + element.length;
        if (bytes > MAX_MERGED_BYTES || bound?.page.startsAfter(bound.index + 1, element) === false) break;
      }
      if (end - at <= 1) this.insertAt(path, leaf, first);
      else {
        this.maybeSavePages();
        page.insertAll(elements.slice(at, end), (element) => page.rankOf(element));
        this.addToCounts(path, end - at);
        this.markChanged(leaf.number, 0);
        this.split(path, page, page.middle, 0);
      }
      at = Math.max(at + 1, end);
    }
  }

  /** Works like `delete` for ascending elements, with one descent for all that are in the same leaf. */
  deleteAll(elements: readonly Uint8Array[]): void {
    for (let at = 0; at < elements.length; at++) {
      const path: Step[] = [];
      const leaf = this.search(elements[at] ?? EMPTY_BYTES, path);
      const { page } = leaf;
      if (leaf.index === page.length) throw pageMissing();
      const later: number[] = [];
      for (let index = leaf.index + 1; index < page.length && at + 1 < elements.length; index++) {
        if (!page.equals(index, elements[at + 1] ?? EMPTY_BYTES)) continue;
        later.push(index);
        at++;
      }
      if (later.length > 0) {
        page.removeAll(later);
        this.addToCounts(path, -later.length);
      }
      this.eraseAt(path, leaf, rankAt(path, leaf), 1);
    }
  }

  removeAt(rank: number): void {
    this.eraseFromPage(rank, 1);
  }

  /** Removes and returns the element at a rank, which must exist. */
  takeAt(rank: number): Uint8Array {
    const path: Step[] = [];
    const leaf = this.descend(rank, path);
    const element = leaf.page.element(leaf.index);
    this.eraseAt(path, leaf, rank, 1);
    return element;
  }

  /** Removes a range of elements and returns them. */
  *remove(from: number, to: number): Paced<Uint8Array[]> {
    const removed = yield* this.slice(from, to);
    yield* this.erase(from, to);
    return removed;
  }

  /** Like `remove`, but does not read pages that are removed entirely. Returns the number of elements removed. */
  *erase(from: number, to: number): Paced<number> {
    const count = Math.max(0, Math.min(to, this.count) - from);
    for (let left = count, pages = 1; left > 0; pages++) {
      left -= this.eraseFromPage(from, left);
      if (pages % PAGES_PER_PIECE === 0) yield;
    }
    return count;
  }

  /** Writes the changed pages to the store, the root last. */
  save(): void {
    if (!this.isRootChanged) return;
    this.savePages();
    if (!this.isOnePage) this.maybeTruncate(this.root);
    this.isRootChanged = false;
    if (this.count === 0) this.store.delete(ROOT_FIELD);
    else this.store.set(ROOT_FIELD, this.header.encode(this.root));
  }

  /** Call this between two changes. It keeps the final `save` of a very large command short. */
  private maybeSavePages(): void {
    if (this.changed !== undefined && this.changed.size > THRESHOLDS.unsavedPages) this.savePages();
  }

  private savePages(): void {
    this.changed?.forEach((level, number) => this.savePage(number, level));
    this.changed = undefined;
  }

  private savePage(number: number, level: number): void {
    const page = this.pages?.get(number);
    if (page === undefined) return this.store.delete(PAGE_FIELD + number);
    page.implied = Math.min(page.implied, page.length - 1);
    page.hasPopped = false;
    if (level > 0) this.maybeTruncate(page);
    this.store.set(PAGE_FIELD + number, level === 0 ? page.bytes : encodeBranch(page));
  }

  /** Saves and forgets all pages but those on the paths to the two ends, which further appends and `at(0)` need. */
  private maybeReleasePages(appendedBytes: number): void {
    this.appendedBytes += appendedBytes + 1;
    if (this.appendedBytes < THRESHOLDS.releasedPageBytes || this.isOnePage) return;
    this.appendedBytes = 0;
    const kept: Step[] = [];
    for (const rank of [0, this.count - 1]) kept.push(this.descend(rank, kept));
    for (const [number, level] of this.changed ?? []) {
      if (kept.some((step) => step.number === number)) continue;
      this.savePage(number, level);
      this.changed?.delete(number);
      this.pages?.delete(number);
    }
  }

  /** Cuts off the long separators of a branch, so that it stays small however much its elements have in common. */
  private maybeTruncate(branch: Page): void {
    if (branch.sizeBytes <= MAX_SEPARATOR_BYTES) return;
    for (let index = 0; index < branch.length; index++) {
      const separator = this.truncated(branch.firstAt(index));
      if (separator.length < branch.firstAt(index).length) branch.setFirst(index, separator);
    }
  }

  private truncated(separator: Uint8Array): Uint8Array {
    if (separator.length <= MAX_SEPARATOR_BYTES || !this.mayTruncate || !this.allowsLarge) return separator;
    this.header.form = 'truncated';
    return separator.subarray(0, MAX_SEPARATOR_BYTES);
  }

  private isLargeLeaf(items: number, bytes: number): boolean {
    return items === 1 && bytes > LARGE_BYTES && this.allowsLarge;
  }

  /** @param number 0 for the root, which is written with every change. */
  private markChanged(number: number, level: number): void {
    if (number !== 0) (this.changed ??= new Map()).set(number, level);
  }

  private addToCounts(path: readonly Step[], delta: number): void {
    this.header.count += delta;
    this.isRootChanged = true;
    let level = this.header.height;
    for (const { page, number, index } of path) {
      page.addToCount(index, delta);
      if (page.implied !== index) this.markChanged(number, level);
      level--;
      page.implied = index;
    }
  }

  private insertAt(path: Step[], leaf: Step, element: Uint8Array): void {
    const { page, number, index } = leaf;
    if (this.store.isWriteOnly === true) this.maybeReleasePages(element.length);
    else this.maybeSavePages();
    this.addToCounts(path, 1);
    this.allowsLarge ||= element.length > LIMITS.maxTransactionBytes;
    const isBeforeLarge = index === 0 && this.hasShortSeparators && this.isLargeLeaf(page.length, page.sizeBytes);
    const isAtEnd = index === page.length || isBeforeLarge || (index === 0 && this.keyBytes === 0);
    const isFull = !this.fits(page.length + 1, page.sizeBytes + 1 + element.length, 0);
    const above = isAtEnd && isFull ? path.pop() : undefined;
    if (above === undefined) {
      page.splice(index, 0, element);
      this.markChanged(number, 0);
      return this.split(path, page, index, 0);
    }
    // The element starts a new leaf. The full one stays as it is, but only an end leaf may hold popped elements.
    if (page.hasPopped) this.markChanged(number, 0);
    const fresh = new Page(EMPTY_BYTES);
    fresh.splice(0, 0, element);
    const at = above.index + (index === 0 ? 0 : 1);
    above.page.addToCount(above.index, -1);
    this.adopt(above.page, at, fresh, 0, isBeforeLarge ? undefined : page);
    if (isBeforeLarge) {
      above.page.setFirst(at, above.page.firstAt(at + 1));
      above.page.setFirst(at + 1, this.truncated(shortestSeparator(element, page.element(0))));
    }
    above.page.implied = at;
    this.markChanged(above.number, 1);
    this.split(path, above.page, at, 1);
  }

  /** Returns whether a page other than the root may have this many items and bytes. */
  private fits(items: number, bytes: number, level: number): boolean {
    return bytes <= this.pageBytes * (items <= MIN_PAGE_ITEMS ? MIN_PAGE_ITEMS : 1) || items <= (level > 0 ? 3 : 1);
  }

  /** Every change writes the root, so it is kept small where the branches below it are rarely written. */
  private fitsRoot(items: number, bytes: number, level: number): boolean {
    if (level === 0) return bytes <= this.rootBytes || (items <= 1 && !this.isLargeLeaf(items, bytes));
    return bytes <= (this.keyBytes === Infinity ? this.pageBytes : this.pageBytes / 4) || items <= 3;
  }

  /**
   * Splits a page if it has grown too large, and propagates the split upwards.
   * @param at The index of the insertion.
   */
  private split(path: Step[], page: Page, at: number, level: number): void {
    let above = path.pop();
    const { length, sizeBytes } = page;
    if (above === undefined ? this.fitsRoot(length, sizeBytes, level) : this.fits(length, sizeBytes, level)) return;
    // Insertions at an end fill their pages.
    const isEven = (above === undefined && level > 0) || (at > 0 && at < length - 1);
    if (above === undefined) {
      this.root = new Page(EMPTY_BYTES);
      this.adopt(this.root, 0, page, level, undefined);
      this.header.height++;
      above = { page: this.root, number: 0, index: 0 };
    }
    const isOversized = sizeBytes > 2 * this.pageBytes && length > MIN_PAGE_ITEMS + 1;
    const halves =
      isOversized || length === 1
        ? [page]
        : [page, page.cut(isEven ? Math.min(page.middle, length - 1) : Math.max(1, at))];
    const pieces = halves.flatMap((half) => this.splitToFit(half, level));
    const { page: parent, number, index } = above;
    for (const [i, piece] of pieces.entries()) {
      if (i === 0) continue;
      this.adopt(parent, index + i, piece, level, pieces[i - 1]);
      parent.addToCount(index, -parent.countAt(index + i));
    }
    this.markChanged(number, level + 1);
    this.split(path, parent, at === 0 && index === 0 ? 0 : index + pieces.length - 1, level + 1);
  }

  /** Cuts a page into full ones, of which it is the first. */
  private splitToFit(page: Page, level: number): Page[] {
    let items = 1;
    while (items < page.length && this.fits(items + 1, page.bytesBefore(items + 1), level)) items++;
    return items === page.length ? [page] : [page, ...this.splitToFit(page.cut(items), level)];
  }

  /** @param previous The page before it in a sorted tree. */
  private adopt(parent: Page, index: number, page: Page, level: number, previous: Page | undefined): void {
    const number = this.header.nextNumber++;
    (this.pages ??= new Map()).set(number, page);
    this.markChanged(number, level);
    let separator = this.firstOf(page, level);
    if (level === 0 && this.hasShortSeparators)
      separator = previous ? shortestSeparator(previous.element(previous.length - 1), separator) : EMPTY_BYTES;
    parent.splice(
      index,
      0,
      encodeChild(level === 0 ? page.length : page.countBefore(page.length), number, this.truncated(separator)),
    );
  }

  private get hasShortSeparators(): boolean {
    return this.form === 'separated' || this.form === 'truncated' || this.form === 'compact';
  }

  /** Removes up to `max` elements from rank `from` on, as far as they are on one page, and returns their number. */
  private eraseFromPage(from: number, max: number): number {
    const path: Step[] = [];
    return this.eraseAt(path, this.descend(from, path, max), from, max);
  }

  private eraseAt(path: readonly Step[], { page, number, index }: Step, from: number, max: number): number {
    this.maybeSavePages();
    const above = path.at(-1);
    const removed = Math.min(max, (above?.page.countAt(above.index) ?? this.count) - index);
    const isAtEnd = from === 0 || from + removed === this.count;
    // The memory of large elements is freed at once.
    const isLazy = isAtEnd && this.form === 'deque' && page.sizeBytes <= MIN_PAGE_ITEMS * this.pageBytes;
    if (page.length > 0) page.splice(index, removed);
    this.addToCounts(path, -removed);
    if (isLazy && page.length > 0) this.markPopped(page, number, from === 0);
    else this.markChanged(number, 0);
    // A small page at an end is not merged, because the next pops will empty it.
    if (above !== undefined && (page.length === 0 || !isAtEnd))
      this.rebalance(path, page, from > 0 && index === 0 && this.keyBytes > 0 && !this.hasShortSeparators);
    return removed;
  }

  private markPopped(page: Page, number: number, isFirst: boolean): void {
    const { header } = this;
    page.hasPopped = true;
    if (isFirst) header.firstLeaf = number | 0;
    else {
      header.lastLeaf = number | 0;
      if (header.firstLeaf === header.lastLeaf) header.firstLeaf = ~header.lastLeaf;
    }
  }

  /**
   * Rebalances upwards from a page that has lost elements. Empty pages are removed, and small ones are merged.
   * @param hasNewFirst Whether the page has lost its first element, which its parent may use as a separator.
   */
  private rebalance(path: readonly Step[], shrunk: Page, hasNewFirst: boolean): void {
    const { header } = this;
    let page = shrunk;
    for (const [level, step] of path.toReversed().entries()) {
      const { page: parent, number, index } = step;
      const { length } = parent;
      if (page.length === 0) this.drop(step, index, level);
      else {
        if (hasNewFirst && !bytesEqual(this.firstOf(page, level), parent.firstAt(index))) {
          parent.setFirst(index, this.firstOf(page, level));
          this.markChanged(number, level + 1);
        }
        if (page.sizeBytes < this.pageBytes / 3 && length > 1) this.join(step, level);
      }
      if (parent.length === length && !hasNewFirst) break;
      page = parent;
    }
    if (this.count === 0) header.height = 0;
    while (header.height > 0 && this.root.length === 1) {
      const only = this.child(this.root, 0, header.height - 1);
      if (header.height === 1 && this.isLargeLeaf(only.length, only.sizeBytes)) break;
      header.height--;
      this.drop({ page: this.root, number: 0, index: 0 }, 0, header.height);
      this.root = only;
    }
    if (header.height === 0 && header.form === 'deque') header.form = 'plain';
  }

  /** @param level The level of the two pages. */
  private join(step: Step, level: number): void {
    const { page: parent } = step;
    const left = Math.max(0, step.index - 1);
    const [page, next] = [this.child(parent, left, level), this.child(parent, left + 1, level)];
    const bytes = page.sizeBytes + next.sizeBytes;
    const becomesRoot = parent === this.root && parent.length === 2 && level > 0;
    if (bytes > this.pageBytes || (becomesRoot && !this.fitsRoot(page.length + next.length, 2 * bytes, level))) return;
    // The separator of a first child is not maintained.
    if (level > 0) next.setFirst(0, parent.firstAt(left + 1));
    page.append(next);
    parent.addToCount(left, parent.countAt(left + 1));
    this.markChanged(parent.numberAt(left), level);
    this.drop(step, left + 1, level);
  }

  /** @param level The level of the child being removed. */
  private drop({ page: parent, number }: Step, index: number, level: number): void {
    this.pages?.delete(parent.numberAt(index));
    this.markChanged(parent.numberAt(index), level);
    this.markChanged(number, level + 1);
    parent.splice(index, 1);
  }

  private firstOf(page: Page, level: number): Uint8Array {
    return level === 0 ? page.element(0).subarray(0, this.keyBytes) : page.firstAt(0);
  }
}
