/**
 * A stream: its entries in the order of their names.
 *
 *   element := name(16 bytes) (length(varint) bytes)*             of the order (order/ordered.ts): fields and values
 *   's' := last name(16) last deleted name(16) added(varint)
 *   'g' := next number(varint) (number(varint) length(varint) name)*         groups (stream-group.ts)
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { bytesEqual, ByteSlab, toLatin1 } from '../../base/bytes.js';
import { type CollectionDraft, openCollection, type Order, type Steps } from './collection-draft.js';
import { Ordered, ROOT_NAME } from '../../order/ordered.js';
import { announce, mapPaced } from '../pacing.js';
import { Group } from './stream-group.js';
import { idBytes, idIn, MAX_ID } from './stream-id.js';

export interface Entry {
  readonly id: bigint;
  /** Fields, each with its value behind it. */
  readonly content: readonly Uint8Array[];
}

const STATE = 's';
export const STATE_NAME = Buffer.from(STATE);
const GROUPS = 'g';
const ID_BYTES = 16;
/** For what lasts as long as a command. */
const SLAB = new ByteSlab();

/** The last name that a stream has given, by its state. */
export const lastIdIn = (state: Uint8Array | null | undefined): bigint => (state ? idIn(state) : 0n);

export class Stream {
  readonly key: Uint8Array;
  lastId = 0n;
  deletedId = 0n;
  /** Entries that it has ever had. */
  added = 0;
  /** It may be there without entries. */
  isThere = false;
  /** For `openCollection` alone. */
  readonly draft: CollectionDraft;
  readonly order: Order;
  private readonly groupNumbers = new Map<string, number>();
  private nextGroup = 0;

  private constructor(draft: CollectionDraft, order: Order) {
    this.key = draft.key;
    this.draft = draft;
    this.order = order;
  }

  static open(key: Uint8Array): Steps<Stream> {
    return openCollection(key, 'stream', Stream.read);
  }

  private static *read(this: void, draft: CollectionDraft): Steps<Stream> {
    yield* draft.read([STATE, GROUPS, toLatin1(ROOT_NAME)]);
    const stream = new Stream(draft, yield* Ordered.open(draft, { isSorted: true, keyBytes: ID_BYTES }));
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

  /** 0: there is none. */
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

  /** Those with a name from `from` to `to`, both included; in reverse the last ones, and the last first. */
  *range(from: bigint, to: bigint, count = Infinity, isReversed = false): Steps<Entry[]> {
    const first = yield* this.placeOf(from);
    const end = to >= MAX_ID ? this.length : yield* this.placeOf(to + 1n);
    const [begin, behind] = isReversed ? [Math.max(first, end - count), end] : [first, Math.min(end, first + count)];
    yield* announce(behind - begin);
    const entries = yield* mapPaced(yield* this.order.slice(begin, behind), entryIn);
    return isReversed ? entries.reverse() : entries;
  }

  /** Undefined for those that are not there. */
  *find(ids: readonly bigint[]): Steps<(Entry | undefined)[]> {
    const found: (Entry | undefined)[] = [];
    for (const id of ids) {
      const place = yield* this.placeOf(id);
      const [element] = yield* this.order.slice(place, place + 1);
      found.push(element !== undefined && idIn(element) === id ? entryIn(element) : undefined);
    }
    return found;
  }

  /** How many have a lower name. */
  placeOf(id: bigint): Steps<number> {
    return this.order.placeOf(idBytes(id));
  }

  removeFirst(count: number): Steps<number> {
    return this.order.discard(0, count);
  }

  /** False: there was none. */
  *remove(id: bigint): Steps<boolean> {
    const place = yield* this.placeOf(id);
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
    return number === undefined ? undefined : yield* Group.open(this.draft, number);
  }

  *createGroup(name: Uint8Array): Steps<Group> {
    const number = this.nextGroup++;
    this.groupNumbers.set(toLatin1(name), number);
    this.writeGroups();
    return yield* Group.open(this.draft, number);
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
    const state = new ByteWriter(SLAB.take(3 * ID_BYTES))
      .raw(idBytes(lastId))
      .raw(idBytes(deletedId))
      .varint(added)
      .written();
    const old = yield* this.draft.get(STATE);
    if (old === undefined || !bytesEqual(old, state)) this.draft.set(STATE, state);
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
