/**
 * This module encodes the root of a counted B+ tree (counted-btree.ts):
 *
 *   root := count(varint) form * 32 + height(1 byte) next page number(varint) [ends] page
 *   ends := first leaf(4) last leaf(4) 2 * length + is left(varint) push buffer                in the form `deque`
 *
 * Before cluster version 8 the form is always `plain`. A tree takes another one when it is written to, and each node
 * follows the form that it finds.
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteSlab, EMPTY_BYTES, fromLatin1 } from '../../base/bytes.js';
import { writeVarint, varintBytes } from '../../base/varint.js';
import { ROOT_FIELD } from '../store/collections/bucket-tables.js';
import { Page, writeInt32 } from './page.js';

/**
 * The forms, whose indexes are stored.
 * - `plain`: a separator is the key of the first element below it.
 * - `deque`: the root of a list names its end leaves, which may still hold popped elements. A pop then writes only the
 *   root. How many elements a leaf has lost follows from the count above it. The last few pushed elements wait in
 *   the root too, in a page that is not part of the tree or its count (list.ts).
 * - `separated`: a separator of a sorted set is any short string between its neighbours, and outlives the elements.
 * - `compact`: the root is the only field of a sorted set.
 * - `truncated`: like `separated`, from cluster version 9 on. A separator of `MAX_SEPARATOR_BYTES` may have been cut
 *   off, so a key that begins with it is compared with the first element below it.
 */
const FORMS = ['plain', 'deque', 'separated', 'compact', 'truncated'] as const;
export type TreeForm = (typeof FORMS)[number];

const HEIGHTS = 32;
const SLAB = new ByteSlab();

export const MAX_SEPARATOR_BYTES = 1024;
export const ROOT_NAME = fromLatin1(ROOT_FIELD);

export class TreeRoot {
  count = 0;
  /** At height 0 the root's page holds the elements. */
  height = 0;
  form: TreeForm = 'plain';
  nextNumber = 1;
  /** The lowest 32 bits of the numbers of the leaves that were last popped from at each end. */
  firstLeaf = 0;
  lastLeaf = 0;
  /** The push buffer, and whether it precedes the tree's elements or follows them. */
  buffer: Page | undefined;
  isBufferLeft = false;
  /** The stored page, whose bytes are borrowed. */
  readonly page: Page;

  /** @param bytes The stored root, if the tree has elements. */
  constructor(bytes: Uint8Array | null | undefined) {
    this.page = bytes ? new Page(bytes, this.decodeHeader(bytes)) : new Page(EMPTY_BYTES);
  }

  /** Returns the offset of the page. */
  private decodeHeader(bytes: Uint8Array): number {
    const reader = new ByteReader(bytes);
    this.count = reader.varint();
    const shape = reader.uint8();
    this.height = shape % HEIGHTS;
    this.form = FORMS[Math.floor(shape / HEIGHTS)] ?? 'plain';
    this.nextNumber = reader.varint();
    if (this.form === 'deque') {
      this.firstLeaf = reader.int32();
      this.lastLeaf = reader.int32();
      const buffered = reader.varint();
      this.isBufferLeft = buffered % 2 === 1;
      if (buffered > 1) this.buffer = new Page(reader.raw(buffered >> 1));
    }
    return bytes.length - reader.remaining;
  }

  /** The number of elements, including the buffered ones. */
  get length(): number {
    return this.count + (this.buffer?.length ?? 0);
  }

  encode(page: Page): Uint8Array {
    const { count, nextNumber, form, buffer } = this;
    const buffered = 2 * (buffer?.sizeBytes ?? 0) + (this.isBufferLeft ? 1 : 0);
    const endsBytes = form === 'deque' ? 8 + varintBytes(buffered) + (buffered >> 1) : 0;
    const bytes = SLAB.take(varintBytes(count) + 1 + varintBytes(nextNumber) + endsBytes + page.sizeBytes);
    let at = writeVarint(bytes, 0, count);
    bytes[at++] = FORMS.indexOf(form) * HEIGHTS + this.height;
    at = writeVarint(bytes, at, nextNumber);
    if (form === 'deque') {
      writeInt32(bytes, at, this.firstLeaf);
      writeInt32(bytes, at + 4, this.lastLeaf);
      const bufferAt = writeVarint(bytes, at + 8, buffered);
      buffer?.writeTo(bytes, bufferAt);
    }
    page.writeTo(bytes, at + endsBytes);
    return bytes;
  }
}
