/**
 * Stores a list in a counted B-tree, of which a command reads and writes only the pages that it needs. Small elements
 * that are pushed onto a large list collect in a buffer in the root (tree-root.ts), and enter the tree together.
 */
import { EMPTY_BYTES } from '../../base/bytes.js';
import { withUpFrontYields, ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { PackedStrings } from '../../base/packed-strings.js';
import type { CollectionFields, Keyspace, OpenCollection } from '../store/keyspace.js';
import { CountedBTree, ONE_PAGE_BYTES, type OrderedOptions, SEQUENCE_PAGE_BYTES } from './counted-btree.js';
import { Page } from './page.js';

export type End = 'left' | 'right';

interface Search {
  readonly from: End;
  readonly count: number;
  /** The maximum number of elements examined. */
  readonly maxRead?: number;
}

/** Every push and pop writes the buffer, so it is much smaller than a page. */
const BUFFER_BYTES = 128;
const UNSORTED: OrderedOptions = { isSorted: false, pageBytes: SEQUENCE_PAGE_BYTES, rootBytes: ONE_PAGE_BYTES };
const decode = (fields: CollectionFields): List => new List(fields);

export class List implements OpenCollection {
  private readonly fields: CollectionFields;
  private readonly tree: CountedBTree;

  constructor(fields: CollectionFields, options = UNSORTED) {
    this.fields = fields;
    this.tree = new CountedBTree(fields, options);
  }

  static open(keyspace: Keyspace, key: Uint8Array): List {
    return keyspace.open(key, 'list', decode);
  }

  get isReusable(): boolean {
    return this.tree.isReusable;
  }

  get length(): number {
    return this.tree.header.length;
  }

  /** The index of the tree's first element. */
  private get treeStart(): number {
    const { buffer, isBufferLeft } = this.tree.header;
    return isBufferLeft ? (buffer?.length ?? 0) : 0;
  }

  /** Returns the position in the buffer that is nearest to an index. */
  private inBuffer(index: number): number {
    const { buffer, isBufferLeft, count } = this.tree.header;
    return Math.max(0, Math.min(buffer?.length ?? 0, isBufferLeft ? index : index - count));
  }

  /** Works like `CountedBTree.pageAt`. */
  pageAt(index: number): { readonly page: Page; readonly first: number } {
    const { tree, treeStart } = this;
    const { buffer } = tree.header;
    if (buffer !== undefined && (index < treeStart || index >= treeStart + tree.count))
      return { page: buffer, first: index < treeStart ? 0 : tree.count };
    const { page, first } = tree.pageAt(index - treeStart);
    return { page, first: first + treeStart };
  }

  at(index: number): Uint8Array | undefined {
    if (index < 0 || index >= this.length) return undefined;
    const { page, first } = this.pageAt(index);
    return page.element(index - first);
  }

  slice(from: number, to: number): Paced<Uint8Array[]> {
    // The elements need no decoding, so four count as one item.
    return withUpFrontYields((Math.min(to, this.length) - from) / 4, this.read(from, to));
  }

  private *read(from: number, to: number): Paced<Uint8Array[]> {
    const { tree, treeStart } = this;
    const found = yield* tree.slice(from - treeStart, to - treeStart);
    const buffered = new PackedStrings();
    this.collectBuffered(from, to, buffered);
    return treeStart > 0 && buffered.count > 0 ? buffered.toViews().concat(found) : buffered.toViews(found);
  }

  /** Works like `slice` for a range that needs no pause, and otherwise returns undefined. */
  tryPacked(from: number, to: number): PackedStrings | undefined {
    const { tree, treeStart } = this;
    const found = new PackedStrings();
    if (treeStart > 0) this.collectBuffered(from, to, found);
    if (to - from > ITEMS_PER_SLICE || !tree.collect(from - treeStart, to - treeStart, found)) return undefined;
    if (treeStart === 0) this.collectBuffered(from, to, found);
    return found;
  }

  private collectBuffered(from: number, to: number, found: PackedStrings): void {
    this.tree.header.buffer?.collect(this.inBuffer(from), this.inBuffer(to), found);
  }

  insert(index: number, element: Uint8Array): void {
    this.flush();
    this.tree.insert(index, element);
  }

  push(end: End, element: Uint8Array): void {
    const { tree } = this;
    const { header } = tree;
    const isLeft = end === 'left';
    if (header.isBufferLeft !== isLeft) this.flush();
    if (tree.form === 'deque' && (header.buffer?.sizeBytes ?? 0) + element.length < BUFFER_BYTES) {
      header.buffer ??= new Page(EMPTY_BYTES);
      header.buffer.splice(isLeft ? 0 : header.buffer.length, 0, element);
      header.isBufferLeft = isLeft;
      tree.isRootChanged = true;
      return;
    }
    this.insert(isLeft ? 0 : this.length, element);
    // The conversion enlarges the root, which a pop must not do in a full store.
    if (!tree.isOnePage && tree.form === 'plain' && this.fields.allowsCompactTrees) tree.convertTo('deque');
  }

  /** Moves the buffered elements into the tree. */
  private flush(): void {
    const { tree } = this;
    const { buffer, isBufferLeft } = tree.header;
    if (buffer === undefined) return;
    tree.header.buffer = undefined;
    for (let i = 0; i < buffer.length; i++) {
      if (isBufferLeft) tree.insert(0, buffer.element(buffer.length - 1 - i));
      else tree.insert(tree.count, buffer.element(i));
    }
  }

  /** Gives the list the form that every release reads. */
  convertToPlain(): void {
    this.flush();
    this.tree.convertTo('plain');
  }

  *pushAll(end: End, elements: readonly Uint8Array[]): Paced<void> {
    let count = 0;
    for (const element of elements) {
      this.push(end, element);
      if (++count % ITEMS_PER_SLICE === 0) yield;
    }
  }

  /** Appends elements in bulk, without the push buffer. */
  appendAll(elements: readonly Uint8Array[]): void {
    this.flush();
    this.tree.appendAll(elements);
  }

  removeAt(index: number): void {
    if (this.eraseBuffered(index, index + 1) === 0) this.tree.removeAt(index - this.treeStart);
  }

  /** Removes and returns the element at one end, or undefined if the list is empty. */
  pop(end: End): Uint8Array | undefined {
    const index = end === 'left' ? 0 : this.length - 1;
    const rank = index - this.treeStart;
    if (rank >= 0 && rank < this.tree.count) return this.tree.takeAt(rank);
    const element = this.at(index);
    if (element !== undefined) this.removeAt(index);
    return element;
  }

  /** Removes `count` elements from one end and returns them, outermost first. */
  *popMany(end: End, count: number): Paced<Uint8Array[]> {
    const from = end === 'left' ? 0 : Math.max(0, this.length - count);
    const popped = yield* this.read(from, from + count);
    yield* this.erase(from, from + count);
    return end === 'left' ? popped : popped.reverse();
  }

  *erase(from: number, to: number): Paced<number> {
    const { treeStart } = this;
    const buffered = this.eraseBuffered(from, to);
    return buffered + (yield* this.tree.erase(Math.max(0, from - treeStart), to - treeStart));
  }

  private eraseBuffered(from: number, to: number): number {
    const count = this.inBuffer(to) - this.inBuffer(from);
    if (count <= 0) return 0;
    this.tree.header.buffer?.splice(this.inBuffer(from), count);
    this.tree.isRootChanged = true;
    return count;
  }

  /** Returns the indexes of an element in the order found, searching from one end. */
  *find(element: Uint8Array, { from, count, maxRead = Infinity }: Search): Paced<number[]> {
    const found: number[] = [];
    const last = Math.min(this.length, maxRead);
    const step = from === 'left' ? 1 : -1;
    for (let read = 0, pausesAt = ITEMS_PER_SLICE; read < last && found.length < count;) {
      const index = from === 'left' ? read : this.length - 1 - read;
      const { page, first } = this.pageAt(index);
      for (let at = index - first; at >= 0 && at < page.length && read < last; at += step, read++) {
        if (page.equals(at, element)) found.push(first + at);
      }
      if (read < pausesAt) continue;
      pausesAt = read + ITEMS_PER_SLICE;
      yield;
    }
    return found.slice(0, count);
  }

  /** Makes the next `save` write the list even if it is unchanged, which gives its key a new version. */
  touch(): void {
    this.tree.isRootChanged = true;
  }

  save(): void {
    // A tree that has shrunk to one page is plain again.
    if (this.tree.form === 'plain') this.flush();
    this.tree.save();
    this.fields.save();
  }
}
