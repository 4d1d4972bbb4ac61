/**
 * This module encodes the root of a counted B+ tree (counted-btree.ts):
 *
 *   root := count(varint) form * 32 + height(1 byte) next page number(varint) [ends] page
 *   ends := first leaf(4) last leaf(4) 2 * length + is left(varint) push buffer                in the form `deque`
 *
 * Before cluster version 8 the form is always `plain`. A tree takes another one when it is written to, and each node
 * follows the form that it finds.
 */
import { ByteReader } from '../base/byte-reader.js';
import { ByteWriter } from '../base/byte-writer.js';
import { ByteSlab, EMPTY_BYTES, fromLatin1 } from '../base/bytes.js';
import { ROOT_FIELD } from '../store/hashes/bucket-tables.js';
import { Page } from './page.js';

/**
 * The forms, whose indexes are stored.
 * - `plain`: a separator is the key of the first element below it.
 * - `deque`: the root of a list names its end leaves, which may still hold popped elements. A pop then writes only the
 *   root. How many elements a leaf has lost follows from the count above it. The last few pushed elements wait in
 *   the root too, in a page that is not part of the tree or its count (list.ts).
 * - `separated`: a separator of a sorted set is any short string between its neighbours, and outlives the elements.
 * - `compact`: the root is the only field of a sorted set.
 * - `truncated`: like `separated`, from cluster version 9 on. A separator of `MOST_SEPARATOR_BYTES` may have been cut
 *   off, so a key that begins with it is compared with the first element below it.
 */
const FORMS = ['plain', 'deque', 'separated', 'compact', 'truncated'] as const;
export type TreeForm = (typeof FORMS)[number];

const HEIGHTS = 32;
const MOST_HEADER_BYTES = 32;
const SLAB = new ByteSlab();

export const MOST_SEPARATOR_BYTES = 1024;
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
  /** The page as it was stored, which is borrowed. */
  readonly page: Uint8Array = EMPTY_BYTES;

  /** @param bytes The stored root, if the tree has elements. */
  constructor(bytes: Uint8Array | null | undefined) {
    if (!bytes) return;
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
    this.page = reader.raw(reader.remaining);
  }

  /** The number of elements, including the buffered ones. */
  get length(): number {
    return this.count + (this.buffer?.length ?? 0);
  }

  encode(page: Uint8Array): Uint8Array {
    const buffered = this.buffer?.view ?? EMPTY_BYTES;
    const writer = new ByteWriter(SLAB.take(MOST_HEADER_BYTES + buffered.length + page.length)).varint(this.count);
    writer.uint8(FORMS.indexOf(this.form) * HEIGHTS + this.height).varint(this.nextNumber);
    if (this.form === 'deque') {
      writer.int32(this.firstLeaf).int32(this.lastLeaf);
      writer.varint(2 * buffered.length + (this.isBufferLeft ? 1 : 0)).raw(buffered);
    }
    return writer.raw(page).written();
  }
}
