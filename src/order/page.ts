/**
 * One page of an order. It is read and changed in its bytes: a command is about one item among a hundred, and makes no objects of the others.
 *
 *   page  := (length(varint) item)*
 *   item  := element | child
 *   child := count(4 bytes, little-endian) number(varint) first          `first`: what its first element begins with
 */
import { ByteSlab } from '../base/bytes.js';

const COUNT_BYTES = 4;
/** Pages last for one command. */
const SLAB = new ByteSlab();

export class Page {
  /** The child whose count is not to be believed where the page is stored: it has what the others leave (counted-btree.ts). */
  implied = 0;
  private content: Uint8Array;
  /** Whether `content` may be written to. */
  private isOwn = false;
  /** Where each item begins, with its length; and where the last one ends. */
  private starts: number[];

  /** @param bytes borrowed, and never written to */
  constructor(bytes: Uint8Array) {
    this.content = bytes;
    this.starts = startsIn(bytes);
  }

  /** Of a page with children: borrowed until the next change. */
  get bytes(): Uint8Array {
    return this.content;
  }

  get length(): number {
    return this.starts.length - 1;
  }

  /** A view that stays as it is. */
  element(index: number): Uint8Array {
    return this.content.subarray(this.itemAt(index), this.startOf(index + 1));
  }

  /** Whether that element has these bytes. */
  equals(index: number, element: Uint8Array): boolean {
    const start = this.itemAt(index);
    return this.startOf(index + 1) - start === element.length && this.compare(start, index, element) === 0;
  }

  /** Elements below a child. */
  countAt(index: number): number {
    const { content } = this;
    const at = this.itemAt(index);
    return (
      ((content[at] ?? 0) |
        ((content[at + 1] ?? 0) << 8) |
        ((content[at + 2] ?? 0) << 16) |
        ((content[at + 3] ?? 0) << 24)) >>>
      0
    );
  }

  /** Elements below the children before that one. */
  countBefore(index: number): number {
    let count = 0;
    for (let i = 0; i < index; i++) count += this.countAt(i);
    return count;
  }

  addToCount(index: number, more: number): void {
    if (more === 0) return;
    if (!this.isOwn) {
      this.content = withNumbers([], this.content);
      this.isOwn = true;
    }
    writeCount(this.content, this.itemAt(index), this.countAt(index) + more);
  }

  numberAt(index: number): number {
    return readNumber(this.content, this.itemAt(index) + COUNT_BYTES);
  }

  firstAt(index: number): Uint8Array {
    return this.content.subarray(this.firstStart(index), this.startOf(index + 1));
  }

  /** Of sorted elements, how many are lower than `key`. */
  rankOf(key: Uint8Array): number {
    return this.search(0, (index) => this.compare(this.itemAt(index), index, key) >= 0);
  }

  /** Of sorted children, the last that does not begin behind `key`. With what the first one begins is never looked at. */
  childFor(key: Uint8Array): number {
    return this.search(1, (index) => this.compare(this.firstStart(index), index, key) > 0) - 1;
  }

  /** The item in which half of the bytes are reached, but not the first. */
  get middle(): number {
    return this.search(1, (index) => 2 * this.startOf(index + 1) >= this.content.length);
  }

  /** Removes `count` items, and puts a copy of `item` in their place. */
  splice(index: number, count: number, item?: Uint8Array): void {
    const { content, starts } = this;
    const [from, to] = [this.startOf(index), this.startOf(index + count)];
    const growth = (item === undefined ? 0 : numberBytes(item.length) + item.length) - (to - from);
    const bytes = SLAB.take(content.length + growth);
    if (from > 0) bytes.set(from === content.length ? content : content.subarray(0, from));
    if (item !== undefined) bytes.set(item, writeNumber(bytes, from, item.length));
    if (to < content.length) bytes.set(content.subarray(to), to + growth);
    for (let i = index + count; i < starts.length; i++) starts[i] = (starts[i] ?? 0) + growth;
    if (item === undefined) starts.splice(index, count);
    else starts.splice(index, count, from);
    this.content = bytes;
    this.isOwn = true;
  }

  /** The items from `index` on become a page of their own. */
  cut(index: number): Page {
    const upper = new Page(this.content.subarray(this.startOf(index)));
    this.splice(index, this.length - index);
    return upper;
  }

  append({ content }: Page): void {
    const bytes = SLAB.take(this.content.length + content.length);
    bytes.set(this.content);
    bytes.set(content, this.content.length);
    this.content = bytes;
    this.starts = startsIn(bytes);
    this.isOwn = true;
  }

  private startOf(index: number): number {
    return this.starts[index] ?? this.content.length;
  }

  private itemAt(index: number): number {
    return behindNumber(this.content, this.startOf(index));
  }

  private firstStart(index: number): number {
    return behindNumber(this.content, this.itemAt(index) + COUNT_BYTES);
  }

  /** Of the bytes from `start` to the end of that item with `key`. */
  private compare(start: number, index: number, key: Uint8Array): number {
    const length = this.startOf(index + 1) - start;
    for (let i = 0, shared = Math.min(length, key.length); i < shared; i++) {
      const difference = (this.content[start + i] ?? 0) - (key[i] ?? 0);
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }

  /** The first index for which it holds, as it does for all behind it; the length if there is none. */
  private search(from: number, holds: (index: number) => boolean): number {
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

/** A copy of `rest` behind some varints. */
export function withNumbers(numbers: readonly number[], rest: Uint8Array): Uint8Array {
  const bytes = SLAB.take(numbers.reduce((sum, number) => sum + numberBytes(number), rest.length));
  bytes.set(
    rest,
    numbers.reduce((at, number) => writeNumber(bytes, at, number), 0),
  );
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

/** Not by shifts: a queue gets through more than 2^32 pages. */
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
