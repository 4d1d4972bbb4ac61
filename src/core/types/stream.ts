/**
 * Stores a stream, with its entries in ID order.
 *
 *   element := ID(16 bytes) (length(varint) bytes)*             in the B-tree (counted-btree.ts): fields and values
 *   's' := last ID(16) last deleted ID(16) added(varint) [stamp(8)]
 *   'g' := next number(varint) (number(varint) length(varint) name)*         groups (stream-group.ts)
 *
 * From cluster version 7 on every change of the entries or counters draws a new random stamp, and a change of groups
 * does not. WATCH compares it, because consumers must not abort a transaction that watches their stream.
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { bytesEqual, ByteSlab, EMPTY_BYTES, toLatin1 } from '../../base/bytes.js';
import { yieldUpFront, ITEMS_PER_SLICE, mapPaced, type Paced } from '../../base/paced.js';
import { PackedStrings } from '../../base/packed-strings.js';
import { STATE_FIELD } from '../store/collections/bucket-tables.js';
import type { CollectionFields, Keyspace, OpenCollection } from '../store/keyspace.js';
import { CountedBTree, ONE_PAGE_BYTES, SEQUENCE_PAGE_BYTES } from './counted-btree.js';
import { Group } from './stream-group.js';
import { idBytes, idIn, idTextIn, MAX_ID } from './stream-id.js';

export interface Entry {
  readonly id: bigint;
  /** The entry's fields, each followed by its value. */
  readonly content: readonly Uint8Array[];
}

/** An entry that is decoded on demand, because most are only copied to a reply. */
export class StoredEntry implements Entry {
  private readonly element: Uint8Array;

  constructor(element: Uint8Array) {
    this.element = element;
  }

  get id(): bigint {
    return idIn(this.element);
  }

  get idText(): string {
    return idTextIn(this.element);
  }

  get content(): readonly Uint8Array[] {
    return this.packedContent.toViews();
  }

  get packedContent(): PackedStrings {
    const { element } = this;
    let count = 0;
    for (const reader = new ByteReader(element, ID_BYTES); reader.remaining > 0; count++) reader.skip(reader.varint());
    const content = new PackedStrings();
    content.add(element, ID_BYTES, element.length, count);
    return content;
  }
}

export const STATE_NAME = Buffer.from(STATE_FIELD);
export const GROUPS_FIELD = 'g';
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

/** What a command that writes to a stream supplies. */
export interface StreamWriter {
  /** Whether the cluster version allows the stored form that has indexed groups and a content stamp. */
  readonly indexesGroups: boolean;
  /** Returns a number from 0 up to but excluding 1. */
  readonly random: () => number;
}

interface GroupList {
  nextNumber: number;
  /** The numbers by name in Latin-1. */
  readonly numbers: Map<string, number>;
}

const BY_ID = { isSorted: true, keyBytes: ID_BYTES, pageBytes: SEQUENCE_PAGE_BYTES, rootBytes: ONE_PAGE_BYTES };
const decode = (fields: CollectionFields): Stream => new Stream(fields);

export class Stream implements OpenCollection {
  readonly key: Uint8Array;
  lastId = 0n;
  deletedId = 0n;
  /** The number of entries ever added. */
  added = 0;
  /** Whether the stream exists, which it may without entries. */
  exists = false;
  private readonly fields: CollectionFields;
  private readonly tree: CountedBTree;
  private decodedGroups: GroupList | undefined;
  private writer: StreamWriter | undefined;

  constructor(fields: CollectionFields, writer?: StreamWriter) {
    this.key = fields.key;
    this.fields = fields;
    this.writer = writer;
    this.tree = new CountedBTree(fields, BY_ID);
    const state = fields.get(STATE_FIELD);
    if (state === undefined) return;
    this.exists = true;
    const reader = new ByteReader(state);
    [this.lastId, this.deletedId] = [idIn(reader.raw(ID_BYTES)), idIn(reader.raw(ID_BYTES))];
    this.added = reader.varint();
  }

  /** @param writer A read-only command omits it. */
  static open(keyspace: Keyspace, key: Uint8Array, writer?: StreamWriter): Stream {
    const stream = keyspace.open(key, 'stream', decode);
    stream.writer = writer;
    return stream;
  }

  get isReusable(): boolean {
    return this.tree.isReusable;
  }

  private get indexesGroups(): boolean {
    return this.writer?.indexesGroups === true;
  }

  get length(): number {
    return this.tree.count;
  }

  /** Returns the ID of the first entry, or 0 if there is none. */
  firstId(): bigint {
    const first = this.tree.at(0);
    return first === undefined ? 0n : idIn(first);
  }

  add({ id, content }: Entry): void {
    const writer = new ByteWriter(SLAB.take(content.reduce((sum, { length }) => sum + length + 8, ID_BYTES))).raw(
      idBytes(id),
    );
    for (const part of content) writer.lengthAndBytes(part);
    this.tree.insert(this.length, writer.written());
    this.lastId = id;
    this.added++;
  }

  /**
   * Returns up to `count` entries with IDs from `from` to `to` inclusive. If reversed, it returns the last ones, newest
   * first.
   */
  *range(from: bigint, to: bigint, count = Infinity, isReversed = false): Paced<StoredEntry[]> {
    const first = this.rankOf(from);
    const end = to >= MAX_ID ? this.length : this.rankOf(to + 1n);
    const [begin, endRank] = isReversed ? [Math.max(first, end - count), end] : [first, Math.min(end, first + count)];
    yield* yieldUpFront(endRank - begin);
    const entries = yield* mapPaced(yield* this.tree.slice(begin, endRank), entryIn);
    return isReversed ? entries.reverse() : entries;
  }

  /**
   * Returns up to `count` entries from a position on. It stops with the entry that reaches `maxBytes`, so it returns at
   * least one if there is one.
   */
  *entriesAt(from: number, count: number, maxBytes: number): Paced<StoredEntry[]> {
    const entries: StoredEntry[] = [];
    const end = Math.min(from + count, this.length);
    for (let rank = from, bytes = 0; rank < end;) {
      const { page, first } = this.tree.pageAt(rank);
      for (; rank < end && rank - first < page.length; rank++) {
        const element = page.element(rank - first);
        entries.push(entryIn(element));
        bytes += element.length;
        if (bytes >= maxBytes) return entries;
        if (entries.length % ITEMS_PER_SLICE === 0) yield;
      }
    }
    return entries;
  }

  /** Returns undefined if there is no such entry. */
  find(id: bigint): StoredEntry | undefined {
    const rank = this.rankOf(id);
    const element = this.tree.at(rank);
    return element !== undefined && idIn(element) === id ? entryIn(element) : undefined;
  }

  /** Returns the number of entries with a lower ID. */
  rankOf(id: bigint): number {
    // A consumer that waits for new entries must not read the last one, which may be large.
    return id > this.lastId ? this.length : this.tree.rankOf(idBytes(id));
  }

  removeFirst(count: number): Paced<number> {
    return this.tree.erase(0, count);
  }

  /** Removes an entry. Returns false if it did not exist. */
  remove(id: bigint): boolean {
    const rank = this.rankOf(id);
    const found = this.tree.at(rank);
    if (found === undefined || idIn(found) !== id) return false;
    this.tree.removeAt(rank);
    if (id > this.deletedId) this.deletedId = id;
    return true;
  }

  /** Returns the number of entries ever added up to that ID, or undefined if that cannot be determined. */
  entriesUpTo(id: bigint): number | undefined {
    const { added, length, lastId, deletedId } = this;
    if (added === 0) return 0;
    if (length === 0 && id <= lastId) return added;
    if (id !== 0n && id < deletedId) return undefined;
    if (id === lastId) return added;
    if (id > lastId) return undefined;
    const first = this.firstId();
    if (deletedId !== 0n && deletedId >= first) return undefined;
    return id < first ? added - length : id === first ? added - length + 1 : undefined;
  }

  get groupNames(): readonly Uint8Array[] {
    return [...this.groups.numbers.keys()].map((name) => Buffer.from(name, 'latin1'));
  }

  group(name: Uint8Array): Group | undefined {
    const number = this.groups.numbers.get(toLatin1(name));
    return number === undefined ? undefined : Group.open(this.fields, number, this.indexesGroups);
  }

  createGroup(name: Uint8Array): Group {
    const number = this.groups.nextNumber++;
    this.groups.numbers.set(toLatin1(name), number);
    this.writeGroups();
    return Group.open(this.fields, number, this.indexesGroups);
  }

  *removeGroup(name: Uint8Array): Paced<boolean> {
    const group = this.group(name);
    if (group === undefined) return false;
    yield* group.clear();
    this.groups.numbers.delete(toLatin1(name));
    this.writeGroups();
    return true;
  }

  save(): void {
    const { lastId, deletedId, added } = this;
    const state = new ByteWriter(SLAB.take(4 * ID_BYTES)).raw(idBytes(lastId)).raw(idBytes(deletedId)).varint(added);
    const old = this.fields.get(STATE_FIELD) ?? EMPTY_BYTES;
    const hasSameCounters = bytesEqual(old.subarray(0, state.length), state.written());
    const stampBytes = this.indexesGroups ? STAMP_BYTES : 0;
    const hasStamp = old.length > state.length;
    if (!hasSameCounters || (hasStamp ? this.tree.isRootChanged : stampBytes > 0)) {
      for (let i = 0; i < stampBytes; i++) state.uint8(Math.floor((this.writer?.random() ?? 0) * 256));
      this.fields.set(STATE_FIELD, state.written());
    }
    this.exists = true;
    this.tree.save();
    this.fields.save();
  }

  /** Only commands on groups read the list, which may have thousands of names. */
  private get groups(): GroupList {
    if (this.decodedGroups !== undefined) return this.decodedGroups;
    const reader = new ByteReader(this.fields.get(GROUPS_FIELD) ?? Uint8Array.of(0));
    const groups: GroupList = { nextNumber: reader.varint(), numbers: new Map() };
    while (reader.remaining > 0) {
      const number = reader.varint();
      groups.numbers.set(toLatin1(reader.lengthAndBytes()), number);
    }
    return (this.decodedGroups = groups);
  }

  private writeGroups(): void {
    const writer = new ByteWriter().varint(this.groups.nextNumber);
    for (const [name, number] of this.groups.numbers) writer.varint(number).lengthAndBytes(Buffer.from(name, 'latin1'));
    this.fields.set(GROUPS_FIELD, writer.finish());
  }
}

const entryIn = (element: Uint8Array): StoredEntry => new StoredEntry(element);
