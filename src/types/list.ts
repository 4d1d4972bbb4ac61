/** Stores a list in a counted B-tree, of which a command reads and writes only the pages that it needs. */
import { announced, ITEMS_A_PIECE, type Paced } from '../base/paced.js';
import type { CollectionFields, Keyspace, OpenCollection } from '../store/keyspace.js';
import { CountedBTree } from './counted-btree.js';

export type End = 'left' | 'right';

interface Search {
  readonly from: End;
  readonly count: number;
  /** The maximum number of elements examined. */
  readonly mostRead?: number;
}

const UNSORTED = { isSorted: false };
const decode = (fields: CollectionFields): List => new List(fields);

export class List implements OpenCollection {
  private readonly fields: CollectionFields;
  private readonly tree: CountedBTree;

  constructor(fields: CollectionFields) {
    this.fields = fields;
    this.tree = new CountedBTree(fields, UNSORTED);
  }

  static open(keyspace: Keyspace, key: Uint8Array): List {
    return keyspace.open(key, 'list', decode);
  }

  get isReusable(): boolean {
    return this.tree.isReusable;
  }

  get length(): number {
    return this.tree.count;
  }

  at(index: number): Uint8Array | undefined {
    return this.tree.at(index);
  }

  slice(from: number, to: number): Paced<Uint8Array[]> {
    // The elements need no decoding, so four count as one item.
    return announced((Math.min(to, this.length) - from) / 4, this.tree.slice(from, to));
  }

  insert(index: number, element: Uint8Array): void {
    this.tree.insert(index, element);
  }

  push(end: End, element: Uint8Array): void {
    this.tree.insert(end === 'left' ? 0 : this.length, element);
  }

  *pushAll(end: End, elements: readonly Uint8Array[]): Paced<void> {
    let count = 0;
    for (const element of elements) {
      this.push(end, element);
      if (++count % ITEMS_A_PIECE === 0) yield;
    }
  }

  removeAt(index: number): void {
    this.tree.removeAt(index);
  }

  /** Removes and returns the element at one end, or undefined if the list is empty. */
  pop(end: End): Uint8Array | undefined {
    const index = end === 'left' ? 0 : this.length - 1;
    const element = this.tree.at(index);
    if (element !== undefined) this.tree.removeAt(index);
    return element;
  }

  /** Removes `count` elements from one end and returns them, outermost first. */
  *popMany(end: End, count: number): Paced<Uint8Array[]> {
    if (end === 'left') return yield* this.tree.remove(0, count);
    return (yield* this.tree.remove(Math.max(0, this.length - count), this.length)).reverse();
  }

  discard(from: number, to: number): Paced<number> {
    return this.tree.discard(from, to);
  }

  /** Returns the indexes of an element in the order found, searching from one end. */
  *find(element: Uint8Array, { from, count, mostRead = Infinity }: Search): Paced<number[]> {
    const found: number[] = [];
    const last = Math.min(this.length, mostRead);
    const step = from === 'left' ? 1 : -1;
    for (let read = 0, pausesAt = ITEMS_A_PIECE; read < last && found.length < count;) {
      const index = from === 'left' ? read : this.length - 1 - read;
      const { page, first } = this.tree.pageAt(index);
      for (let at = index - first; at >= 0 && at < page.length && read < last; at += step, read++) {
        if (page.equals(at, element)) found.push(first + at);
      }
      if (read < pausesAt) continue;
      pausesAt = read + ITEMS_A_PIECE;
      yield;
    }
    return found.slice(0, count);
  }

  save(): void {
    this.tree.save();
    this.fields.save();
  }
}
