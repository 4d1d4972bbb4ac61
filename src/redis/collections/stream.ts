/**
 * Stores a stream, with its entries in ID order.
 *
 *   element := ID(16 bytes) (length(varint) bytes)*             in the B-tree (order/counted-btree.ts): fields and values
 *   's' := last ID(16) last deleted ID(16) added(varint) [stamp(8)]
 *   'g' := next number(varint) (number(varint) length(varint) name)*         groups (stream-group.ts)
 *
 * From cluster version 7 on every change of the entries or counters draws a new random stamp, and a change of groups
 * does not. WATCH compares it, because consumers must not abort a transaction that watches their stream.
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { bytesEqual, ByteSlab, EMPTY_BYTES, toLatin1 } from '../../base/bytes.js';
import { type CollectionDraft, openCollection, type Order, type Steps } from './collection-draft.js';
import { CountedBTree, ROOT_NAME } from '../../order/counted-btree.js';
import { announce, mapPaced } from '../exec/pacing.js';
import type { HandlerContext } from '../exec/plan.js';
import { Group } from './stream-group.js';
import { idBytes, idIn, MAX_ID } from './stream-id.js';

export interface Entry {
  readonly id: bigint;
  /** The entry's fields, each followed by its value. */
  readonly content: readonly Uint8Array[];
}

const STATE = 's';
export const STATE_NAME = Buffer.from(STATE);
const GROUPS = 'g';
const ID_BYTES = 16;
const STAMP_BYTES = 8;
/** Allocates bytes that live only as long as a command. */
const SLAB = new ByteSlab();

/** Returns the last ID that a stream has assigned, from its state field. */
export const lastIdIn = (state: Uint8Array | null | undefined): bigint => (state ? idIn(state) : 0n);

/** Returns a copy of the content stamp in a stream's state, or undefined if it has none. */
export function stampIn(state: Uint8Array | null | undefined): Uint8Array | undefined {
  if (!state) return undefined;
  const reader = new ByteReader(state.subarray(2 * ID_BYTES));
  reader.varint();
  return reader.remaining === 0 ? undefined : Uint8Array.from(reader.raw(reader.remaining));
}

export const entryBytes = ({ content }: Entry): number => content.reduce((sum, { length }) => sum + length, ID_BYTES);

export class Stream {
  readonly key: Uint8Array;
  lastId = 0n;
  deletedId = 0n;
  /** The number of entries ever added. */
  added = 0;
  /** Whether the stream exists, which it may without entries. */
  isThere = false;
  /** Exposed only for `openCollection`. */
  readonly draft: CollectionDraft;
  readonly order: Order;
  private readonly groupNumbers = new Map<string, number>();
  private nextGroup = 0;
  private indexesGroups = false;

  private constructor(draft: CollectionDraft, order: Order) {
    this.key = draft.key;
    this.draft = draft;
    this.order = order;
  }

  /** @param forms Which stored forms may be written. A read-only command omits it. */
  static *open(key: Uint8Array, forms?: Pick<HandlerContext, 'indexesGroups'>): Steps<Stream> {
    const stream = yield* openCollection(key, 'stream', Stream.read);
    stream.indexesGroups = forms?.indexesGroups === true;
    return stream;
  }

  private static *read(this: void, draft: CollectionDraft): Steps<Stream> {
    yield* draft.read([STATE, GROUPS, toLatin1(ROOT_NAME)]);
    const stream = new Stream(draft, yield* CountedBTree.open(draft, { isSorted: true, keyBytes: ID_BYTES }));
    const state = yield* draft.get(STATE);
    if (state === undefined) return stream;
    stream.isThere = true;
    const reader = new ByteReader(state);
    [stream.lastId, stream.deletedId] = [idIn(reader.raw(ID_BYTES)), idIn(reader.raw(ID_BYTES))];
    stream.added = reader.varint();
    const groups = yield* draft.get(GROUPS);
    if (groups !== undefined) stream.readGroups(new ByteReader(groups));
    return stream;
  }

  get length(): number {
    return this.order.count;
  }

  /** Returns the ID of the first entry, or 0 if there is none. */
  *firstId(): Steps<bigint> {
    const [first] = yield* this.order.slice(0, 1);
    return first === undefined ? 0n : idIn(first);
  }

  *add({ id, content }: Entry): Steps<void> {
    const writer = new ByteWriter(SLAB.take(content.reduce((sum, { length }) => sum + length + 8, ID_BYTES))).raw(
      idBytes(id),
    );
    for (const part of content) writer.lengthAndBytes(part);
    yield* this.order.insert(this.length, writer.written());
    this.lastId = id;
    this.added++;
  }

  /**
   * Returns up to `count` entries with IDs from `from` to `to` inclusive. If reversed, it returns the last ones, newest
   * first.
   */
  *range(from: bigint, to: bigint, count = Infinity, isReversed = false): Steps<Entry[]> {
    const first = yield* this.rankOf(from);
    const end = to >= MAX_ID ? this.length : yield* this.rankOf(to + 1n);
    const [begin, behind] = isReversed ? [Math.max(first, end - count), end] : [first, Math.min(end, first + count)];
    yield* announce(behind - begin);
    const entries = yield* mapPaced(yield* this.order.slice(begin, behind), entryIn);
    return isReversed ? entries.reverse() : entries;
  }

  /**
   * Returns up to `count` entries from a position on. It stops with the entry that reaches `maxBytes`, so it returns at
   * least one if there is one.
   */
  *entriesAt(from: number, count: number, maxBytes: number): Steps<Entry[]> {
    const entries: Entry[] = [];
    const end = Math.min(from + count, this.length);
    for (let place = from, bytes = 0; place < end;) {
      const { page, first } = yield* this.order.pageAt(place);
      for (; place < end && place - first < page.length; place++) {
        const element = page.element(place - first);
        entries.push(entryIn(element));
        bytes += element.length;
        if (bytes >= maxBytes) return entries;
      }
    }
    return entries;
  }

  /** Returns undefined if there is no such entry. */
  *find(id: bigint): Steps<Entry | undefined> {
    const place = yield* this.rankOf(id);
    const [element] = yield* this.order.slice(place, place + 1);
    return element !== undefined && idIn(element) === id ? entryIn(element) : undefined;
  }

  /** Returns the number of entries with a lower ID. */
  rankOf(id: bigint): Steps<number> {
    return this.order.rankOf(idBytes(id));
  }

  removeFirst(count: number): Steps<number> {
    return this.order.discard(0, count);
  }

  /** Removes an entry. Returns false if it did not exist. */
  *remove(id: bigint): Steps<boolean> {
    const place = yield* this.rankOf(id);
    const [found] = yield* this.order.slice(place, place + 1);
    if (found === undefined || idIn(found) !== id) return false;
    yield* this.order.remove(place, place + 1);
    if (id > this.deletedId) this.deletedId = id;
    return true;
  }

  get groupNames(): readonly Uint8Array[] {
    return [...this.groupNumbers.keys()].map((name) => Buffer.from(name, 'latin1'));
  }

  *group(name: Uint8Array): Steps<Group | undefined> {
    const number = this.groupNumbers.get(toLatin1(name));
    return number === undefined ? undefined : yield* Group.open(this.draft, number, this.indexesGroups);
  }

  *createGroup(name: Uint8Array): Steps<Group> {
    const number = this.nextGroup++;
    this.groupNumbers.set(toLatin1(name), number);
    this.writeGroups();
    return yield* Group.open(this.draft, number, this.indexesGroups);
  }

  *removeGroup(name: Uint8Array): Steps<boolean> {
    const group = yield* this.group(name);
    if (group === undefined) return false;
    yield* group.clear();
    this.groupNumbers.delete(toLatin1(name));
    this.writeGroups();
    return true;
  }

  *save(): Steps<void> {
    const { lastId, deletedId, added } = this;
    const state = new ByteWriter(SLAB.take(4 * ID_BYTES)).raw(idBytes(lastId)).raw(idBytes(deletedId)).varint(added);
    const old = (yield* this.draft.get(STATE)) ?? EMPTY_BYTES;
    const hasSameCounters = bytesEqual(old.subarray(0, state.length), state.written());
    const stampBytes = this.indexesGroups ? STAMP_BYTES : 0;
    const hasStamp = old.length > state.length;
    if (!hasSameCounters || (hasStamp ? !this.order.isSaved : stampBytes > 0)) {
      for (let i = 0; i < stampBytes; i++) state.uint8(Math.floor(Math.random() * 256));
      this.draft.set(STATE, state.written());
    }
    this.isThere = true;
    this.order.save();
    yield* this.draft.save();
  }

  private readGroups(reader: ByteReader): void {
    this.nextGroup = reader.varint();
    while (reader.remaining > 0) {
      const number = reader.varint();
      this.groupNumbers.set(toLatin1(reader.lengthAndBytes()), number);
    }
  }

  private writeGroups(): void {
    const writer = new ByteWriter().varint(this.nextGroup);
    for (const [name, number] of this.groupNumbers) writer.varint(number).lengthAndBytes(Buffer.from(name, 'latin1'));
    this.draft.set(GROUPS, writer.finish());
  }
}

function entryIn(element: Uint8Array): Entry {
  const reader = new ByteReader(element);
  const id = idIn(reader.raw(ID_BYTES));
  const parts: Uint8Array[] = [];
  while (reader.remaining > 0) parts.push(reader.lengthAndBytes());
  return { id, content: parts };
}
