/**
 * Decodes a collection of a dump or an RDB file (dump-format.ts) into the store's fields, in bounded memory. Fields are
 * yielded as soon as they are final, and the root of a list, sorted set or stream comes last.
 */
import { ByteSlab, EMPTY_BYTES, toLatin1 } from '../../base/bytes.js';
import { groupsOf } from '../../base/groups.js';
import { ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import type { Collection } from '../../protocol/collection.js';
import type { Field } from '../../protocol/fields.js';
import { FieldQueue, type PacedFields } from '../../core/types/fields.js';
import { List } from '../../core/types/list.js';
import { scoreBytes, SortedSet } from '../../core/types/sorted-set.js';
import { ExternalSort } from '../scratch/external-sort.js';
import type { ScratchSpace } from '../scratch/scratch.js';
import type { DecodeOptions } from './dump-streams.js';
import { badFormat, type DumpReader, decodePackedList, parseScore } from './dump-strings.js';
import { itemsOfIntset, itemsOfListpack, itemsOfZiplist, itemsOfZipmap } from './packed-lists.js';
import { TYPE } from './rdb-types.js';

const BYTES_PER_PIECE = 256 * 1024;
/** Decoding an element takes about as long as decoding this many more bytes. */
const ELEMENT_COST_BYTES = 16;
const SLAB = new ByteSlab();

/** Reads the strings of a value: elements, or names or members that are each followed by their value or score. */
type Items = (body: DumpReader) => Iterable<Uint8Array>;
type Members = Iterable<readonly [member: Uint8Array, score: number]>;

const strings = (each: number): Items =>
  function* (body) {
    for (let left = each * body.length(); left > 0; left--) yield body.string();
  };
const packed =
  (itemsOf: typeof itemsOfListpack): Items =>
  (body) =>
    decodePackedList(body.string(), itemsOf);

function* ziplists(body: DumpReader): Iterable<Uint8Array> {
  for (let left = body.length(); left > 0; left--) yield* decodePackedList(body.string(), itemsOfZiplist);
}

/** Each part is marked as either one large element or a packed list of elements. */
function* listpacks(body: DumpReader): Iterable<Uint8Array> {
  for (let left = body.length(); left > 0; left--) {
    if (body.length() === 1) yield body.string();
    else yield* decodePackedList(body.string(), itemsOfListpack);
  }
}

const ENCODINGS = new Map<number, readonly [Collection, Items]>([
  [TYPE.hash, ['hash', strings(2)]],
  [TYPE['hash as listpack'], ['hash', packed(itemsOfListpack)]],
  [TYPE['hash as ziplist'], ['hash', packed(itemsOfZiplist)]],
  [TYPE['hash as zipmap'], ['hash', packed(itemsOfZipmap)]],
  [TYPE.set, ['set', strings(1)]],
  [TYPE['set as intset'], ['set', packed(itemsOfIntset)]],
  [TYPE['set as listpack'], ['set', packed(itemsOfListpack)]],
  [TYPE['zset as ziplist'], ['zset', packed(itemsOfZiplist)]],
  [TYPE['zset as listpack'], ['zset', packed(itemsOfListpack)]],
  [TYPE.list, ['list', strings(1)]],
  [TYPE['list as ziplist'], ['list', packed(itemsOfZiplist)]],
  [TYPE['list of ziplists'], ['list', ziplists]],
  [TYPE['list of listpacks'], ['list', listpacks]],
]);

/** Returns whether `itemsOf` reads this type byte, and it is one of that collection. */
export const hasItemsOf = (of: Collection, type: number): boolean => ENCODINGS.get(type)?.[0] === of;

/** Reads elements until they have about `maxBytes`, so that the cost does not depend on the collection's size. */
export class HeadReader {
  /** The share of the encoded value that was taken, from 0 to 1. */
  share = 1;
  readonly body: DumpReader;
  /** Returns another reader, at the start of the value. */
  readonly open: () => DumpReader;
  private readonly totalBytes: number;
  private readonly maxBytes: number;

  constructor(open: () => DumpReader, maxBytes: number) {
    this.open = open;
    this.body = open();
    this.totalBytes = this.body.remaining;
    this.maxBytes = maxBytes;
  }

  /** A packed list is read at once, so the share is known only where `body` moves on to the next. */
  *take<Item>(items: Iterable<Item>, bytesOf: (item: Item) => number): Generator<Item, void> {
    const { body, totalBytes, maxBytes } = this;
    let [bytes, remaining] = [0, totalBytes];
    for (const item of items) {
      if (bytes >= maxBytes && body.remaining < remaining) return void (this.share = 1 - remaining / totalBytes);
      bytes += bytesOf(item) + ELEMENT_COST_BYTES;
      remaining = body.remaining;
      yield item;
    }
  }
}

export function* itemsOf(type: number, body: DumpReader): Iterable<Uint8Array> {
  let isEmpty = true;
  for (const item of ENCODINGS.get(type)?.[1](body) ?? []) {
    isEmpty = false;
    yield item;
  }
  if (isEmpty) throw badFormat();
  body.expectEnd();
}

export function* setFields(members: Iterable<Uint8Array>): Generator<Field, void> {
  for (const name of members) yield { name, value: EMPTY_BYTES };
}

export function* hashFields(items: Iterable<Uint8Array>): Generator<Field, void> {
  let name: Uint8Array | undefined;
  for (const item of items) {
    if (name !== undefined) yield { name, value: item };
    name = name === undefined ? item : undefined;
  }
  if (name !== undefined) throw badFormat();
}

function piecesOf<Item extends Uint8Array | string>(items: Iterable<Item>): Iterable<readonly Item[]> {
  return groupsOf(items, ITEMS_PER_SLICE, BYTES_PER_PIECE, ({ length }) => length);
}

export function* listFields(elements: Iterable<Uint8Array>): PacedFields {
  const fields = new FieldQueue();
  const list = new List(fields);
  for (const piece of piecesOf(elements)) {
    if (list.length > 0) yield;
    list.appendAll(piece);
    yield* fields.takeReady();
  }
  list.save();
  yield* fields.takeAll();
}

export function* membersOf(type: number, body: DumpReader): Members {
  if (ENCODINGS.has(type)) {
    for (const { name, value } of hashFields(itemsOf(type, body))) yield [name, parseScore(value)];
    return;
  }
  const count = body.length();
  if (count === 0) throw badFormat();
  for (let left = count; left > 0; left--) yield [body.string(), type === TYPE.zset ? body.textScore() : body.double()];
  body.expectEnd();
}

/**
 * Rejects duplicate members, which would leave unreachable elements in the B-tree.
 * @param elements Receives each member behind its encoded score.
 */
export function* requireDistinct(members: Members, scratch: ScratchSpace, elements?: ExternalSort): Paced<void> {
  const names = new ExternalSort(scratch);
  try {
    for (const [member, score] of members) {
      const name = toLatin1(member);
      if (names.add(name)) yield* names.pause();
      if (elements?.add(toLatin1(scoreBytes(score)) + name) === true) yield* elements.pause();
    }
    let previous: string | undefined;
    let count = 0;
    for (const name of yield* names.sorted()) {
      if (name === previous) throw badFormat();
      previous = name;
      if (++count % ITEMS_PER_SLICE === 0) yield;
    }
  } finally {
    names.close();
  }
}

export function* sortedSetFields(members: Members, { scratch }: DecodeOptions): PacedFields {
  const elements = new ExternalSort(scratch);
  try {
    yield* requireDistinct(members, scratch, elements);
    const fields = new FieldQueue();
    fields.allowsLargeElements = true;
    const set = new SortedSet(fields);
    for (const piece of piecesOf(yield* elements.sorted())) {
      if (set.count > 0) yield;
      set.appendAll(
        piece.map((element) => SLAB.fromLatin1(element)),
        true,
      );
      yield* fields.takeReady();
    }
    set.save();
    yield* fields.takeAll();
  } finally {
    elements.close();
  }
}
