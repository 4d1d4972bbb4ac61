/**
 * Stores a consumer group of a stream. Each entry goes to one consumer, and is pending until it is acknowledged. The
 * group with number N has these fields:
 *
 *   'c' N := last ID(16) entries read + 1(varint; 0: unknown) next consumer number(varint) inline consumer*     (stream-consumers.ts)
 *   'o' N ':' ...      the pending entries, a sorted B-tree (counted-btree.ts) of ID(16) [delivery]
 *   'x' N ':' ...      their index by consumer, a sorted B-tree of consumer number(6) ID(16)
 *   'i' N ':' ID := delivery
 *   delivery := consumer number(varint) delivered ms(varint) deliveries(varint)
 *
 * From cluster version 7 on a pending entry carries its delivery and is in the index. One that was written earlier is a
 * bare ID, has its delivery in an 'i' field and is not in the index. Both forms can be in one group: an old entry takes
 * the new form when it is delivered again, and until its last old entry is gone, the entries of a consumer are found by
 * a scan of the group.
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { bytesEqual, concatBytes, EMPTY_BYTES, toLatin1 } from '../../base/bytes.js';
import { forEachSlice, ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import type { Fields } from '../store/keyspace.js';
import { CountedBTree } from './counted-btree.js';
import { fieldsWith } from './fields.js';
import {
  byName,
  type Consumer,
  CONSUMER_KEY_BYTES,
  consumerKey,
  consumerNumberIn,
  Consumers,
} from './stream-consumers.js';
import { idBytes, idIn, MAX_ID } from './stream-id.js';

export interface Pending extends Delivery {
  readonly id: bigint;
}

interface Delivery {
  readonly consumer: Consumer;
  readonly deliveredMs: number;
  readonly deliveries: number;
}

export interface PendingQuery {
  /** Both bounds are inclusive. */
  readonly from?: bigint;
  readonly to?: bigint;
  readonly count?: number;
  readonly consumer?: Consumer | undefined;
  /** Entries delivered after this time are excluded. */
  readonly deliveredByMs?: number;
}

interface GroupDeps {
  readonly fields: Fields;
  readonly number: number;
  readonly pending: CountedBTree;
  readonly index: CountedBTree;
  readonly consumers: Consumers;
  /** Whether the cluster version allows the indexed form. */
  readonly writesIndex: boolean;
}

const ID_BYTES = 16;
/** The number of pending entries read at a time, and changed between two pauses. */
const BATCH_SIZE = 256;

export class Group {
  /** The ID of the last entry that was delivered. */
  lastId = 0n;
  /** The number of entries that the group has read, or undefined if it is unknown. */
  entriesRead: number | undefined;
  readonly consumers: Consumers;
  private readonly deps: GroupDeps;
  private storedState: Uint8Array = EMPTY_BYTES;
  private changes = 0;

  private constructor(deps: GroupDeps) {
    this.deps = deps;
    this.consumers = deps.consumers;
  }

  static open(fields: Fields, number: number, writesIndex: boolean): Group {
    const pending = new CountedBTree(fieldsWith(fields, `o${number}:`), { isSorted: true, keyBytes: ID_BYTES });
    const index = new CountedBTree(fieldsWith(fields, `x${number}:`), { isSorted: true });
    const consumers = Consumers.open(fields, number, writesIndex);
    const group = new Group({ fields, number, pending, index, consumers, writesIndex });
    const state = fields.get(group.stateName);
    if (state !== undefined) group.decodeState(state);
    return group;
  }

  get pendingCount(): number {
    return this.deps.pending.count;
  }

  pendingOf(id: bigint): Pending | undefined {
    const { element } = this.locate(id);
    return element && this.pendingIn(element);
  }

  /** Makes an entry pending for a consumer, even if it is pending for another. */
  *deliver(entry: Pending): Paced<void> {
    const { rank, element } = this.locate(entry.id);
    if (element !== undefined) this.removeAt(rank, element);
    this.insertPending(rank, entry);
    if (this.deps.writesIndex) this.deps.index.add(indexKey(entry.consumer, entry.id));
    if (++this.changes % BATCH_SIZE === 0) yield;
  }

  /** Works like `deliver` for ascending IDs. Those that follow all pending ones are added page by page. */
  *deliverAll(ids: readonly bigint[], delivery: Delivery): Paced<void> {
    const { pending, index, writesIndex } = this.deps;
    if (ids.length <= 1 || !writesIndex || this.locate(ids[0] ?? 0n).rank < pending.count) {
      for (const id of ids) yield* this.deliver({ id, ...delivery });
      return;
    }
    const [prefix, suffix] = [consumerKey(delivery.consumer.number), encodeDelivery(delivery)];
    yield* forEachSlice(ids, ITEMS_PER_SLICE, (some) => {
      const keys = some.map(idBytes);
      pending.appendAll(keys.map((key) => concatBytes([key, suffix])));
      index.addAll(keys.map((key) => concatBytes([prefix, key])));
      delivery.consumer.pending += some.length;
    });
  }

  /** Fills a new group, in ID order. `appendToIndex` must follow for every entry. */
  appendPending(entry: Pending): void {
    this.insertPending(this.pendingCount, entry);
  }

  /** Fills the index of a new group, in the order of `indexKey`. */
  appendToIndex(key: Uint8Array): void {
    const { index, writesIndex } = this.deps;
    if (writesIndex) index.insert(index.count, key);
  }

  private insertPending(rank: number, entry: Pending): void {
    const { id, consumer } = entry;
    const { fields, pending, writesIndex } = this.deps;
    consumer.pending++;
    const delivery = encodeDelivery(entry);
    pending.insert(rank, writesIndex ? concatBytes([idBytes(id), delivery]) : idBytes(id));
    if (!writesIndex) fields.set(this.deliveryName(idBytes(id)), delivery);
  }

  /** Removes an entry from the pending ones. Returns false if it was not pending. */
  *settle(id: bigint): Paced<boolean> {
    const { rank, element } = this.locate(id);
    if (element === undefined) return false;
    this.removeAt(rank, element);
    if (++this.changes % BATCH_SIZE === 0) yield;
    return true;
  }

  /** Returns the IDs of the first and the last pending entry. At least one entry must be pending. */
  pendingBounds(): [first: bigint, last: bigint] {
    const { pending } = this.deps;
    const first = pending.at(0) ?? EMPTY_BYTES;
    const last = pending.at(pending.count - 1) ?? EMPTY_BYTES;
    return [idIn(first), idIn(last)];
  }

  /** Returns the consumers that have pending entries, sorted by name. */
  *busyConsumers(): Paced<Consumer[]> {
    const { pending, index } = this.deps;
    if (index.count < pending.count) return (yield* this.consumers.all()).filter((each) => each.pending > 0);
    const busy: Consumer[] = [];
    for (let rank = 0; rank < index.count;) {
      const key = index.at(rank) ?? EMPTY_BYTES;
      const number = consumerNumberIn(key);
      busy.push(this.consumers.withNumber(number));
      rank = index.rankOf(consumerKey(number + 1));
    }
    return busy.sort(byName);
  }

  /** Returns the matching pending entries in ID order. */
  *findPending({
    from = 0n,
    to = MAX_ID,
    count = Infinity,
    consumer,
    deliveredByMs = Infinity,
  }: PendingQuery = {}): Paced<Pending[]> {
    const { pending, index } = this.deps;
    const indexEnd = consumer && this.completeIndexEnd(consumer);
    const usesIndex = consumer !== undefined && indexEnd !== undefined;
    const end = indexEnd ?? pending.count;
    const found: Pending[] = [];
    let rank = usesIndex ? index.rankOf(indexKey(consumer, from)) : pending.rankOf(idBytes(from));
    // The first stretch is no longer than the result, which is enough unless a filter drops entries.
    for (
      let length = Math.min(count, BATCH_SIZE);
      rank < end && found.length < count;
      rank += length, length = BATCH_SIZE
    ) {
      const batchEnd = Math.min(end, rank + length);
      const elements = yield* usesIndex ? this.indexedElements(rank, batchEnd) : pending.slice(rank, batchEnd);
      for (const element of elements) {
        const [number, deliveredMs, deliveries] = this.deliveryOf(element);
        if (to < MAX_ID && idIn(element) > to) return found;
        if (deliveredMs > deliveredByMs || (consumer !== undefined && consumer.number !== number)) continue;
        found.push({ id: idIn(element), consumer: this.consumers.withNumber(number), deliveredMs, deliveries });
        if (found.length === count) return found;
      }
      if (rank + length < end) yield;
    }
    return found;
  }

  /** Whether all pending entries are in the index. */
  get isIndexed(): boolean {
    return this.deps.index.count === this.deps.pending.count;
  }

  /** Returns up to `count` of a consumer's IDs from the index, after skipping some. */
  *indexedIds({ number, pending }: Consumer, skipped: number, count: number): Paced<bigint[]> {
    const { index } = this.deps;
    const first = index.rankOf(consumerKey(number));
    const keys = yield* index.slice(first + skipped, first + Math.min(pending, skipped + count));
    return keys.map((key) => idIn(key.subarray(CONSUMER_KEY_BYTES)));
  }

  /** Removes a consumer with its pending entries, and returns their number. */
  *removeConsumer(consumer: Consumer): Paced<number> {
    const { pending } = consumer;
    for (let from = 0n; consumer.pending > 0;) {
      const own = yield* this.findPending({ consumer, from, count: Math.min(consumer.pending, BATCH_SIZE) });
      if (own.length === 0) break;
      for (const { id } of own) yield* this.settle(id);
      from = own.at(-1)?.id ?? from;
    }
    this.consumers.remove(consumer);
    return pending;
  }

  /** Deletes all fields. The object is not used afterwards. */
  *clear(): Paced<void> {
    const { fields, pending, index } = this.deps;
    if (index.count === pending.count) yield* pending.erase(0, pending.count);
    for (const element of yield* pending.remove(0, pending.count)) {
      if (isBareId(element)) fields.delete(this.deliveryName(element));
    }
    yield* index.erase(0, index.count);
    yield* this.consumers.clear();
    pending.save();
    index.save();
    fields.delete(this.stateName);
  }

  /** Writes the changes to the stream's buffered fields, which are saved afterwards. */
  save(): void {
    const { fields, pending, index } = this.deps;
    const writer = new ByteWriter().raw(idBytes(this.lastId)).varint((this.entriesRead ?? -1) + 1);
    this.consumers.save(writer);
    const state = writer.finish();
    if (!bytesEqual(state, this.storedState)) fields.set(this.stateName, state);
    this.storedState = state;
    pending.save();
    index.save();
  }

  /** Returns where a consumer's entries end in the index, or undefined if some of them are not indexed. */
  private completeIndexEnd({ number, pending }: Consumer): number | undefined {
    const { index } = this.deps;
    const end = index.rankOf(consumerKey(number + 1));
    return end - index.rankOf(consumerKey(number)) === pending ? end : undefined;
  }

  /** Returns the pending entries that a range of the index refers to. */
  private *indexedElements(from: number, to: number): Paced<Uint8Array[]> {
    const elements: Uint8Array[] = [];
    for (const key of yield* this.deps.index.slice(from, to)) {
      const { element } = this.locate(idIn(key.subarray(CONSUMER_KEY_BYTES)));
      if (element !== undefined) elements.push(element);
    }
    return elements;
  }

  /** Returns the rank that an ID has or would have among the pending entries, and its element if it is pending. */
  private locate(id: bigint): { readonly rank: number; readonly element: Uint8Array | undefined } {
    const { pending } = this.deps;
    const rank = pending.rankOf(idBytes(id));
    const element = pending.at(rank);
    return { rank, element: element !== undefined && idIn(element) === id ? element : undefined };
  }

  private removeAt(rank: number, element: Uint8Array): void {
    const { fields, pending, index } = this.deps;
    const { id, consumer } = this.pendingIn(element);
    consumer.pending--;
    if (isBareId(element)) fields.delete(this.deliveryName(element));
    else {
      const indexRank = index.rankOf(indexKey(consumer, id));
      index.removeAt(indexRank);
    }
    pending.removeAt(rank);
  }

  private pendingIn(element: Uint8Array): Pending {
    const [number, deliveredMs, deliveries] = this.deliveryOf(element);
    return { id: idIn(element), consumer: this.consumers.withNumber(number), deliveredMs, deliveries };
  }

  private deliveryOf(element: Uint8Array): [consumer: number, deliveredMs: number, deliveries: number] {
    const { fields } = this.deps;
    const bytes = isBareId(element) ? fields.get(this.deliveryName(element)) : element.subarray(ID_BYTES);
    const reader = new ByteReader(bytes ?? EMPTY_BYTES);
    return [reader.varint(), reader.varint(), reader.varint()];
  }

  private get stateName(): string {
    return `c${this.deps.number}`;
  }

  private deliveryName(id: Uint8Array): string {
    return `i${this.deps.number}:${toLatin1(id)}`;
  }

  private decodeState(state: Uint8Array): void {
    const reader = new ByteReader(state);
    this.storedState = state;
    this.lastId = idIn(reader.raw(ID_BYTES));
    const read = reader.varint();
    this.entriesRead = read === 0 ? undefined : read - 1;
    this.consumers.decodeInline(reader);
  }
}

function encodeDelivery({ consumer, deliveredMs, deliveries }: Delivery): Uint8Array {
  return new ByteWriter(16).varint(consumer.number).varint(deliveredMs).varint(deliveries).finish();
}

const isBareId = (element: Uint8Array): boolean => element.length === ID_BYTES;

export function indexKey({ number }: Consumer, id: bigint): Uint8Array {
  return concatBytes([consumerKey(number), idBytes(id)]);
}
