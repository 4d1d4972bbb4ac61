/**
 * This module implements one page of a counted B+ tree. A page is read and changed in its encoded form, because a
 * command concerns one item among dozens and should not create objects for the others.
 *
 *   page  := (length(varint) item)*
 *   item  := element | child
 *   child := count(4 bytes, little-endian) number(varint) first          `first`: its separator (tree-root.ts)
 */
import { ByteSlab } from '../../base/bytes.js';
import type { PackedStrings } from '../../base/packed-strings.js';
import { skipVarint, writeVarint, varintBytes } from '../../base/varint.js';

const COUNT_BYTES = 4;
/** Above this length, a native comparison is faster than a loop. */
const LONG_BYTES = 1024;
/** The allocator for pages, which live only for one command. */
const SLAB = new ByteSlab();

export class Page {
  /**
   * The index of the child whose stored count is not valid, because it is derived from the others (counted-btree.ts).
   */
  implied = 0;
  /** Whether the stored leaf still holds elements that have been popped (tree-root.ts). */
  hasPopped = false;
  private content: Uint8Array;
  /** Whether `content` may be written to. */
  private isOwn = false;
  /** The offset in `content` of each item's length prefix, and the end of the last item. Other bytes are ignored. */
  private starts: number[];
  /** What has been added to the count of one child but is not in `content` yet. Most branches are never written. */
  private pendingIndex = 0;
  private pendingCount = 0;

  /** @param bytes Bytes that hold the encoded page from `from` on. They are borrowed and never modified. */
  constructor(bytes: Uint8Array, from = 0) {
    this.content = bytes;
    this.starts = startsIn(bytes, from);
  }

  /** The encoded page, in memory of its own. For a branch, the bytes are borrowed until the next change. */
  get bytes(): Uint8Array {
    this.trim();
    if (!this.isOwn) {
      const copy = SLAB.take(this.content.length);
      copy.set(this.content);
      this.content = copy;
      this.isOwn = true;
    }
    if (this.pendingCount !== 0) {
      writeInt32(this.content, this.itemAt(this.pendingIndex), this.countAt(this.pendingIndex));
      this.pendingCount = 0;
    }
    return this.content;
  }

  /** Works like `bytes`, but may return the borrowed bytes that the page was made from. */
  get view(): Uint8Array {
    if (this.pendingCount !== 0) return this.bytes;
    this.trim();
    return this.content;
  }

  /** Narrows `content` to the items. */
  private trim(): void {
    const { starts, content } = this;
    if (this.sizeBytes === content.length) return;
    const from = this.startOf(0);
    this.content = content.subarray(from, this.startOf(this.length));
    if (from > 0) for (let i = 0; i < starts.length; i++) starts[i] = (starts[i] ?? 0) - from;
  }

  /** Copies the encoded page to `target`, and returns the offset after it. */
  writeTo(target: Uint8Array, at: number): number {
    const { content, sizeBytes, pendingIndex } = this;
    const from = this.startOf(0);
    copyPart(content, from, from + sizeBytes, target, at);
    if (this.pendingCount !== 0) writeInt32(target, at + this.itemAt(pendingIndex) - from, this.countAt(pendingIndex));
    return at + sizeBytes;
  }

  get sizeBytes(): number {
    return this.bytesBefore(this.length);
  }

  /** Returns the size of the items before `index`. */
  bytesBefore(index: number): number {
    return this.startOf(index) - this.startOf(0);
  }

  get length(): number {
    return this.starts.length - 1;
  }

  /** Returns a view of an element, which later changes do not affect. */
  element(index: number): Uint8Array {
    return this.content.subarray(this.itemAt(index), this.startOf(index + 1));
  }

  /** Appends the elements from `from` up to but excluding `to`. */
  collect(from: number, to: number, found: PackedStrings): void {
    found.add(this.content, this.startOf(from), this.startOf(to), to - from);
  }

  /** Returns whether the element at `index` has these bytes. */
  equals(index: number, element: Uint8Array): boolean {
    const end = this.startOf(index + 1);
    // Neighbours often share a prefix, and rarely their last byte.
    if (element.length > 0 && this.content[end - 1] !== element[element.length - 1]) return false;
    const start = this.itemAt(index);
    return end - start === element.length && this.compare(start, index, element) === 0;
  }

  /** Returns the index of the element that has these bytes after its first `skippedBytes`, or -1 if there is none. */
  indexOfSuffix(suffix: Uint8Array, skippedBytes: number): number {
    for (let index = 0; index < this.length; index++) {
      const start = this.itemAt(index) + skippedBytes;
      if (this.startOf(index + 1) - start === suffix.length && this.compare(start, index, suffix) === 0) return index;
    }
    return -1;
  }

  /** Returns the number of elements below a child. */
  countAt(index: number): number {
    const { content } = this;
    const at = this.itemAt(index);
    const low = (content[at] ?? 0) | ((content[at + 1] ?? 0) << 8);
    const stored = low | ((content[at + 2] ?? 0) << 16) | ((content[at + 3] ?? 0) << 24);
    return (stored + (index === this.pendingIndex ? this.pendingCount : 0)) >>> 0;
  }

  /** Returns the number of elements below the children before `index`. */
  countBefore(index: number): number {
    let count = 0;
    for (let i = 0; i < index; i++) count += this.countAt(i);
    return count;
  }

  addToCount(index: number, delta: number): void {
    if (index !== this.pendingIndex && this.pendingCount !== 0) this.content = this.bytes;
    this.pendingIndex = index;
    this.pendingCount += delta;
  }

  numberAt(index: number): number {
    return readVarint(this.content, this.itemAt(index) + COUNT_BYTES);
  }

  firstAt(index: number): Uint8Array {
    return this.content.subarray(this.firstStart(index), this.startOf(index + 1));
  }

  setFirst(index: number, first: Uint8Array): void {
    this.splice(index, 1, encodeChild(this.countAt(index), this.numberAt(index), first));
  }

  /** Returns how many of the sorted elements are lower than `key`. */
  rankOf(key: Uint8Array): number {
    return this.search(0, (index) => this.compare(this.itemAt(index), index, key) >= 0);
  }

  /**
   * Returns the last of the sorted children that does not start after `key`. The first child's start is never examined.
   */
  childFor(key: Uint8Array): number {
    return this.search(1, (index) => this.startsAfter(index, key)) - 1;
  }

  /** Returns whether one of the sorted children starts after `key`. */
  startsAfter(index: number, key: Uint8Array): boolean {
    return this.compare(this.firstStart(index), index, key) > 0;
  }

  /** The index of the item that reaches the midpoint of the bytes, but never the first item. */
  get middle(): number {
    return this.search(1, (index) => 2 * this.bytesBefore(index + 1) >= this.sizeBytes);
  }

  /** Replaces `count` items with a copy of `item`. */
  splice(index: number, count: number, item?: Uint8Array): void {
    if (this.pendingCount !== 0) this.content = this.bytes;
    const { content, starts, length } = this;
    if (item === undefined && index + count === length) for (let i = 0; i < count; i++) starts.pop();
    else if (item === undefined && index === 0) this.starts = starts.slice(count);
    else {
      const added = item === undefined ? 0 : varintBytes(item.length) + item.length;
      const before = this.bytesBefore(index);
      const bytes = SLAB.take(before + added + this.sizeBytes - this.bytesBefore(index + count));
      copyPart(content, this.startOf(0), this.startOf(index), bytes, 0);
      if (item !== undefined) copyPart(item, 0, item.length, bytes, writeVarint(bytes, before, item.length));
      copyPart(content, this.startOf(index + count), this.startOf(length), bytes, before + added);
      this.content = bytes;
      this.isOwn = true;
      const skipped = this.startOf(0);
      const shift = before + added - this.startOf(index + count);
      if (skipped > 0) for (let i = 0; i < index; i++) starts[i] = (starts[i] ?? 0) - skipped;
      for (let i = index + count; i <= length; i++) starts[i] = (starts[i] ?? 0) + shift;
      if (item === undefined) starts.splice(index, count);
      else starts.splice(index, count, before);
    }
  }

  /** Splits off the items from `index` on into a new page. */
  cut(index: number): Page {
    const upper = new Page(this.view.subarray(this.startOf(index)));
    this.splice(index, this.length - index);
    return upper;
  }

  /**
   * Inserts copies of the items, and copies the page only once.
   * @param indexOf Returns the index of the old item before which a new one belongs. It must not decrease.
   */
  insertAll(items: readonly Uint8Array[], indexOf: (item: Uint8Array) => number): void {
    const { view } = this;
    const bytes = SLAB.take(items.reduce((sum, { length }) => sum + varintBytes(length) + length, view.length));
    let [from, at] = [0, 0];
    for (const item of items) {
      const to = this.startOf(indexOf(item));
      copyPart(view, from, to, bytes, at);
      at = writeVarint(bytes, at + to - from, item.length);
      copyPart(item, 0, item.length, bytes, at);
      at += item.length;
      from = to;
    }
    copyPart(view, from, view.length, bytes, at);
    this.adopt(bytes);
  }

  /** Removes the items with these ascending indexes, and copies the page only once. */
  removeAll(indexes: readonly number[]): void {
    const { view } = this;
    const bytes = SLAB.take(indexes.reduce((sum, i) => sum - this.startOf(i + 1) + this.startOf(i), view.length));
    let [from, at] = [0, 0];
    for (const index of indexes) {
      copyPart(view, from, this.startOf(index), bytes, at);
      at += this.startOf(index) - from;
      from = this.startOf(index + 1);
    }
    copyPart(view, from, view.length, bytes, at);
    this.adopt(bytes);
  }

  append(other: Page): void {
    const bytes = SLAB.take(this.sizeBytes + other.sizeBytes);
    other.writeTo(bytes, this.writeTo(bytes, 0));
    this.adopt(bytes);
  }

  private adopt(bytes: Uint8Array): void {
    this.content = bytes;
    this.starts = startsIn(bytes, 0);
    this.pendingCount = 0;
    this.isOwn = true;
  }

  private startOf(index: number): number {
    return this.starts[index] ?? this.starts[this.length] ?? 0;
  }

  private itemAt(index: number): number {
    return skipVarint(this.content, this.startOf(index));
  }

  private firstStart(index: number): number {
    return skipVarint(this.content, this.itemAt(index) + COUNT_BYTES);
  }

  /** Compares the bytes from `start` to the end of item `index` with `key`. */
  private compare(start: number, index: number, key: Uint8Array): number {
    const length = this.startOf(index + 1) - start;
    if (length > LONG_BYTES) return Buffer.compare(this.content.subarray(start, start + length), key);
    for (let i = 0, shared = Math.min(length, key.length); i < shared; i++) {
      const difference = (this.content[start + i] ?? 0) - (key[i] ?? 0);
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }

  /** Returns the first index at which the monotonic predicate holds, or the length if there is none. */
  search(from: number, holds: (index: number) => boolean): number {
    let low = from;
    let high = this.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (holds(middle)) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

export function encodeChild(count: number, number: number, first: Uint8Array): Uint8Array {
  const bytes = SLAB.take(COUNT_BYTES + varintBytes(number) + first.length);
  writeInt32(bytes, 0, count);
  bytes.set(first, writeVarint(bytes, COUNT_BYTES, number));
  return bytes;
}

/** Returns the shortest prefix of `upper` that sorts after `lower`. */
export function shortestSeparator(lower: Uint8Array, upper: Uint8Array): Uint8Array {
  let shared = 0;
  while (shared < lower.length && lower[shared] === upper[shared]) shared++;
  return upper.subarray(0, shared + 1);
}

export function encodeBranch(branch: Page): Uint8Array {
  const bytes = SLAB.take(varintBytes(branch.implied) + branch.sizeBytes);
  branch.writeTo(bytes, writeVarint(bytes, 0, branch.implied));
  return bytes;
}

/** @param count The number of elements below the branch. */
export function decodeBranch(bytes: Uint8Array, count: number): Page {
  const page = new Page(bytes, skipVarint(bytes, 0));
  page.implied = readVarint(bytes, 0);
  page.addToCount(page.implied, count - page.countBefore(page.length));
  return page;
}

/** Up to this length, a loop is faster than a view and a native copy. */
const BYTEWISE_BYTES = 64;

function copyPart(source: Uint8Array, from: number, to: number, target: Uint8Array, at: number): void {
  if (to - from <= BYTEWISE_BYTES) for (let i = from; i < to; i++) target[at + i - from] = source[i] ?? 0;
  else target.set(to - from === source.length ? source : source.subarray(from, to), at);
}

/** Offsets are collected here, so that each page allocates one array of the right size. */
const STARTS = [0];

function startsIn(bytes: Uint8Array, from: number): number[] {
  let count = 0;
  for (let at = from; at < bytes.length;) {
    STARTS[count++] = at;
    const length = bytes[at] ?? 0;
    at = length < 0x80 ? at + 1 + length : skipVarint(bytes, at) + readVarint(bytes, at);
  }
  STARTS[count++] = bytes.length;
  const starts = STARTS.slice(0, count);
  if (count > LONG_BYTES) STARTS.length = 1;
  return starts;
}

export function writeInt32(bytes: Uint8Array, at: number, count: number): void {
  for (let i = 0; i < COUNT_BYTES; i++) bytes[at + i] = count >>> (8 * i);
}

/** Reads a varint without shifts, because a queue can go through more than 2^32 pages. */
function readVarint(bytes: Uint8Array, start: number): number {
  if ((bytes[start] ?? 0) < 0x80) return bytes[start] ?? 0;
  let value = 0;
  for (let at = skipVarint(bytes, start) - 1; at >= start; at--) value = value * 0x80 + ((bytes[at] ?? 0) & 0x7f);
  return value;
}
