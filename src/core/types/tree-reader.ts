/**
 * Finds and reads the elements of a counted B+ tree, by rank or by key, and keeps the pages that it has decoded.
 * counted-btree.ts describes the tree, and adds the operations that change it.
 */
import { bytesEqual, EMPTY_BYTES } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import type { Paced } from '../../base/paced.js';
import { PackedStrings } from '../../base/packed-strings.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { PAGE_FIELD, ROOT_FIELD } from '../store/collections/bucket-tables.js';
import type { BranchMemo, Fields } from '../store/keyspace.js';
import { decodeBranch, Page } from './page.js';
import { RankIndex } from './rank-index.js';
import { type RankRange, readPagesAhead } from './read-ahead.js';
import { MAX_SEPARATOR_BYTES, type TreeForm, TreeRoot } from './tree-root.js';

/** One step of a descent: a page and the index of the wanted item in it. */
export interface Step {
  readonly page: Page;
  readonly number: number;
  readonly index: number;
}

export class TreeReader {
  /** A list may change the push buffer in it, and then sets `isRootChanged`. */
  readonly header: TreeRoot;
  protected readonly store: Fields;
  protected root: Page;
  /** All other pages that have been read or created, by number. Their counts are all accurate. */
  protected pages: Map<number, Page> | undefined;

  constructor(store: Fields) {
    this.store = store;
    this.header = new TreeRoot(store.get(ROOT_FIELD));
    this.root = this.header.page;
  }

  get count(): number {
    return this.header.count;
  }

  get isOnePage(): boolean {
    return this.header.height === 0;
  }

  get form(): TreeForm {
    return this.header.form;
  }

  /** Returns the element at a rank, or undefined if there is none. */
  at(rank: number): Uint8Array | undefined {
    if (rank < 0 || rank >= this.count) return undefined;
    const { page, index } = this.descend(rank);
    return page.element(index);
  }

  /** Returns the elements from rank `from` up to but excluding `to`, each without its first `skippedBytes`. */
  *slice(from: number, to: number, skippedBytes = 0): Paced<Uint8Array[]> {
    const found: Uint8Array[] = [];
    if (this.store.readAhead !== undefined) yield* this.readAhead([[from, to]]);
    for (let rank = Math.max(0, from); ;) {
      const piece = new PackedStrings(skippedBytes);
      const isComplete = this.collectPiece(rank, to, piece, true);
      piece.toViews(found);
      if (isComplete) return found;
      rank += piece.count;
      yield;
    }
  }

  /** Appends a range of elements to `found`. Returns false if it has stopped early, because a pause is due. */
  collect(from: number, to: number, found: PackedStrings): boolean {
    if (this.store.readAhead !== undefined && this.readAhead([[from, to]]).next().done !== true) return false;
    return this.collectPiece(from, to, found, false);
  }

  /** Announces ranges of ranks that will be read. */
  readAhead(ranges: Iterable<RankRange>): Paced<void> {
    return readPagesAhead(this.store, this.root, this.header.height, ranges, (parent, index, level) => {
      const number = parent.numberAt(index);
      const exists = this.pages?.has(number) === true || this.store.get(PAGE_FIELD + number) !== undefined;
      return exists ? this.child(parent, index, level) : undefined;
    });
  }

  private collectPiece(from: number, to: number, found: PackedStrings, keeps: boolean): boolean {
    const end = Math.min(to, this.count);
    const memo = this.store.branches;
    if (memo !== undefined && !this.isOnePage) return this.collectIndexed(memo, Math.max(0, from), end, found);
    for (let rank = Math.max(0, from); rank < end;) {
      const path: Step[] = [];
      let { page, index } = this.descend(rank, path, 0, keeps);
      const above = path.at(-1);
      for (let next = (above?.index ?? 0) + 1; ; next++) {
        const count = Math.min(page.length - index, end - rank);
        page.collect(index, index + count, found);
        rank += count;
        if (rank === end || found.bytes >= THRESHOLDS.treeReadBytes) return rank === end;
        if (above === undefined || next === above.page.length) break;
        page = this.child(above.page, next, 0, keeps);
        index = 0;
      }
    }
    return true;
  }

  /** Works like `collect`, for a tree that is only read. */
  private collectIndexed(memo: BranchMemo, from: number, end: number, found: PackedStrings): boolean {
    for (let rank = from; rank < end;) {
      let branch = this.rankIndexOf(memo, 0, this.count);
      let index = branch.childAt(rank);
      let skipped = rank - branch.countBefore(index);
      for (let level = this.header.height; level > 1; level--) {
        branch = this.rankIndexOf(memo, branch.numberAt(index), branch.countAt(index));
        index = branch.childAt(skipped);
        skipped -= branch.countBefore(index);
      }
      do {
        const number = branch.numberAt(index);
        const leaf = this.decodeLeaf(this.bytesOf(number), number, branch.countAt(index));
        const count = Math.min(leaf.length - skipped, end - rank);
        if (count <= 0) throw pageMissing();
        leaf.collect(skipped, skipped + count, found);
        rank += count;
        skipped = 0;
        if (rank === end || found.bytes >= THRESHOLDS.treeReadBytes) return rank === end;
      } while (++index < branch.length);
    }
    return true;
  }

  private rankIndexOf(memo: BranchMemo, number: number, count: number): RankIndex {
    const known = memo.get(number);
    if (known instanceof RankIndex) return known;
    const index = new RankIndex(number === 0 ? this.root : decodeBranch(this.bytesOf(number), count));
    memo.offer(number, index);
    return index;
  }

  /**
   * Returns the page that holds the element at rank `rank`, and the rank of its first element. The page is borrowed
   * until the next change.
   */
  pageAt(rank: number): { readonly page: Page; readonly first: number } {
    const { page, index } = this.descend(rank);
    return { page, first: rank - index };
  }

  /** Returns the number of elements before `key`, whether or not it is present. The elements must be sorted. */
  rankOf(key: Uint8Array): number {
    const path: Step[] = [];
    return rankAt(path, this.search(key, path));
  }

  /**
   * @param level The level of the child.
   * @param keeps Whether the page stays decoded, which a page that will be changed must.
   */
  protected child(parent: Page, index: number, level: number, keeps = true): Page {
    const number = parent.numberAt(index);
    let page = this.pages?.get(number);
    if (page !== undefined) return page;
    const bytes = this.bytesOf(number);
    const count = parent.countAt(index);
    page = level === 0 ? this.decodeLeaf(bytes, number, count) : decodeBranch(bytes, count);
    if (keeps) (this.pages ??= new Map()).set(number, page);
    return page;
  }

  private bytesOf(number: number): Uint8Array {
    const bytes = this.store.get(PAGE_FIELD + number);
    if (bytes === undefined) throw pageMissing();
    return bytes;
  }

  private decodeLeaf(bytes: Uint8Array, number: number, count: number): Page {
    const page = new Page(bytes);
    const popped = page.length - count;
    if (popped === 0) return page;
    const { firstLeaf, lastLeaf } = this.header;
    if (popped < 0 || ((number | 0) !== firstLeaf && (number | 0) !== lastLeaf)) throw pageMissing();
    page.splice((number | 0) === firstLeaf ? 0 : count, popped);
    page.hasPopped = true;
    return page;
  }

  /**
   * Descends to the element at rank `rank`.
   * @param path Receives the branches taken.
   * @param unwanted The number of elements from there on that are not needed. A page that holds only those is not read,
   *   and an empty page stands in for it.
   */
  protected descend(rank: number, path?: Step[], unwanted = 0, keeps = true): Step {
    let { root: page, count } = this;
    let number = 0;
    let at = rank;
    for (let level = this.header.height; level > 0; level--) {
      let index = 0;
      if (2 * at < count)
        for (count = page.countAt(0); index < page.length - 1 && at >= count; count = page.countAt(++index))
          at -= count;
      else for (index = page.length, at -= count; index > 0 && at < 0;) at += page.countAt(--index);
      path?.push({ page, number, index });
      number = page.numberAt(index);
      count = page.countAt(index);
      if (level === 1 && at === 0 && count > 0 && count <= unwanted)
        return { page: new Page(EMPTY_BYTES), number, index: 0 };
      page = this.child(page, index, level - 1, keeps);
    }
    if (page.length !== count || at < 0 || (at >= count && this.count > 0)) throw pageMissing();
    return { page, number, index: at };
  }

  /** Descends to where a key is or belongs. */
  protected search(key: Uint8Array, path: Step[]): Step {
    let page = this.root;
    let number = 0;
    for (let level = this.header.height; level > 0; level--) {
      const isLong = key.length >= MAX_SEPARATOR_BYTES && this.form === 'truncated';
      const index = isLong ? this.childForLong(page, level, key) : page.childFor(key);
      path.push({ page, number, index });
      number = page.numberAt(index);
      page = this.child(page, index, level - 1);
    }
    return { page, number, index: page.rankOf(key) };
  }

  /** Works like `Page.childFor`, for a key that may begin with truncated separators. */
  private childForLong(branch: Page, level: number, key: Uint8Array): number {
    const prefix = key.subarray(0, MAX_SEPARATOR_BYTES);
    const startOf = (index: number): Uint8Array => {
      if (!bytesEqual(branch.firstAt(index), prefix)) return branch.firstAt(index);
      let page = this.child(branch, index, level - 1);
      for (let below = level - 2; below >= 0; below--) page = this.child(page, 0, below);
      return page.element(0);
    };
    return branch.search(1, (index) => Buffer.compare(startOf(index), key) > 0) - 1;
  }
}

export function rankAt(path: readonly Step[], leaf: Step): number {
  let rank = leaf.index;
  for (const { page, index } of path) rank += page.countBefore(index);
  return rank;
}

/** Returns the error for a missing page. Without it, a search for the page's elements would never terminate. */
export function pageMissing(): DcacheError {
  return new DcacheError('INTERNAL', 'a page of the collection is missing');
}
