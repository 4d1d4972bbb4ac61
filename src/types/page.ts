/**
 * This module implements one page of a counted B+ tree. A page is read and changed in its encoded form, because a
 * command concerns one item among dozens and should not create objects for the others.
 *
 *   page  := (length(varint) item)*
 *   item  := element | child
 *   child := count(4 bytes, little-endian) number(varint) first          `first`: its separator (tree-root.ts)
 */
import { ByteSlab } from '../base/bytes.js';
import type { PackedStrings } from '../base/packed-strings.js';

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
  /** The offset of each item, including its length prefix, followed by the end of the last item. */
  private starts: number[];
  /** What has been added to the count of one child but is not in `content` yet. Most branches are never written. */
  private pendingIndex = 0;
  private pendingCount = 0;

  /** @param bytes The encoded page, which is borrowed and never modified. */
  constructor(bytes: Uint8Array) {
    this.content = bytes;
    this.starts = startsIn(bytes);
  }

  /** The encoded page, in memory of its own. For a branch, the bytes are borrowed until the next change. */
  get bytes(): Uint8Array {
    if (!this.isOwn) {
      const copy = SLAB.take(this.content.length);
      copy.set(this.content);
      this.content = copy;
      this.isOwn = true;
    }
    if (this.pendingCount !== 0) {
      writeCount(this.content, this.itemAt(this.pendingIndex), this.countAt(this.pendingIndex));
      this.pendingCount = 0;
    }
    return this.content;
  }

  /** Works like `bytes`, but may return the borrowed bytes that the page was made from. */
  get view(): Uint8Array {
    return this.pendingCount === 0 ? this.content : this.bytes;
  }

  get sizeBytes(): number {
    return this.content.length;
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
    const start = this.itemAt(index);
    return this.startOf(index + 1) - start === element.length && this.compare(start, index, element) === 0;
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

  addToCount(index: number, more: number): void {
    if (index !== this.pendingIndex) this.content = this.view;
    this.pendingIndex = index;
    this.pendingCount += more;
  }

  numberAt(index: number): number {
    return readNumber(this.content, this.itemAt(index) + COUNT_BYTES);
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
    return this.search(1, (index) => this.compare(this.firstStart(index), index, key) > 0) - 1;
  }

  /** The index of the item that reaches the midpoint of the bytes, but never the first item. */
  get middle(): number {
    return this.search(1, (index) => 2 * this.startOf(index + 1) >= this.content.length);
  }

  /** Replaces `count` items with a copy of `item`. */
  splice(index: number, count: number, item?: Uint8Array): void {
    const { view, starts } = this;
    const from = this.startOf(index);
    const to = this.startOf(index + count);
    const growth = (item === undefined ? 0 : numberBytes(item.length) + item.length) - (to - from);
    if (item === undefined && to === view.length) this.content = view.subarray(0, from);
    else if (item === undefined && from === 0) this.content = view.subarray(to);
    else {
      const bytes = SLAB.take(view.length + growth);
      if (from > 0) bytes.set(from === view.length ? view : view.subarray(0, from));
      if (item !== undefined) bytes.set(item, writeNumber(bytes, from, item.length));
      if (to < view.length) bytes.set(to === 0 ? view : view.subarray(to), to + growth);
      this.content = bytes;
      this.isOwn = true;
    }
    for (let i = index + count; i < starts.length; i++) starts[i] = (starts[i] ?? 0) + growth;
    if (item === undefined) starts.splice(index, count);
    else starts.splice(index, count, from);
  }

  /** Splits off the items from `index` on into a new page. */
  cut(index: number): Page {
    const upper = new Page(this.view.subarray(this.startOf(index)));
    this.splice(index, this.length - index);
    return upper;
  }

  append({ view: content }: Page): void {
    const bytes = SLAB.take(this.content.length + content.length);
    bytes.set(this.view);
    bytes.set(content, this.content.length);
    this.content = bytes;
    this.starts = startsIn(bytes);
    this.isOwn = true;
  }

  /** Returns the offset of an item, which is the size of those before it. */
  startOf(index: number): number {
    return this.starts[index] ?? this.content.length;
  }

  private itemAt(index: number): number {
    return behindNumber(this.content, this.startOf(index));
  }

  private firstStart(index: number): number {
    return behindNumber(this.content, this.itemAt(index) + COUNT_BYTES);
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
    let [low, high] = [from, this.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (holds(middle)) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

export function encodeChild(count: number, number: number, first: Uint8Array): Uint8Array {
  const bytes = SLAB.take(COUNT_BYTES + numberBytes(number) + first.length);
  writeCount(bytes, 0, count);
  bytes.set(first, writeNumber(bytes, COUNT_BYTES, number));
  return bytes;
}

/** Returns the shortest prefix of `upper` that sorts after `lower`. */
export function shortestSeparator(lower: Uint8Array, upper: Uint8Array): Uint8Array {
  let shared = 0;
  while (shared < lower.length && lower[shared] === upper[shared]) shared++;
  return upper.subarray(0, shared + 1);
}

/** Returns a varint followed by a copy of `rest`. */
export function withNumber(number: number, rest: Uint8Array): Uint8Array {
  const bytes = SLAB.take(numberBytes(number) + rest.length);
  bytes.set(rest, writeNumber(bytes, 0, number));
  return bytes;
}

function startsIn(bytes: Uint8Array): number[] {
  const starts = [0];
  for (let at = 0; at < bytes.length; starts.push(at)) {
    const length = bytes[at] ?? 0;
    at = length < 0x80 ? at + 1 + length : behindNumber(bytes, at) + readNumber(bytes, at);
  }
  return starts;
}

function writeCount(bytes: Uint8Array, at: number, count: number): void {
  for (let i = 0; i < COUNT_BYTES; i++) bytes[at + i] = count >>> (8 * i);
}

/** Reads a varint without shifts, because a queue can go through more than 2^32 pages. */
function readNumber(bytes: Uint8Array, start: number): number {
  let value = 0;
  for (let at = behindNumber(bytes, start) - 1; at >= start; at--) value = value * 0x80 + ((bytes[at] ?? 0) & 0x7f);
  return value;
}

function behindNumber(bytes: Uint8Array, start: number): number {
  let at = start;
  while ((bytes[at] ?? 0) >= 0x80) at++;
  return at + 1;
}

function writeNumber(bytes: Uint8Array, start: number, value: number): number {
  let [at, rest] = [start, value];
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes[at++] = (rest % 0x80) | 0x80;
  bytes[at] = rest;
  return at + 1;
}

function numberBytes(value: number): number {
  return value < 0x80 ? 1 : 1 + numberBytes(Math.floor(value / 0x80));
}
