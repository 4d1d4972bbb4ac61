/**
 * A group of consumers of a stream: each entry goes to one of them, and is pending until he acknowledges it. Fields of the group with number N:
 *
 *   'c' N := last name(16) entries read + 1(varint; 0: unknown) next number(varint) consumer*
 *   consumer := number(varint) length(varint) name seen ms(varint) active ms(varint) pending(varint)
 *   'o' N ':'...                                       names of pending entries, in their order (order/ordered.ts)
 *   'i' N ':' name := consumer(varint) delivered ms(varint) deliveries(varint)
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { toLatin1 } from '../../base/bytes.js';
import { type CollectionDraft, fieldsWith, type Order, type Steps } from './collection-draft.js';
import { Ordered } from '../../order/ordered.js';
import { idBytes, idIn, MAX_ID } from './stream-id.js';

export interface Consumer {
  readonly number: number;
  readonly name: Uint8Array;
  /** When he last asked, and when he last got something; 0: never. */
  seenMs: number;
  activeMs: number;
  pending: number;
}

export interface Pending {
  readonly id: bigint;
  readonly consumer: Consumer;
  readonly deliveredMs: number;
  readonly deliveries: number;
}

const ID_BYTES = 16;
/** Pending entries that are looked through at a time. */
const STRETCH = 256;

export class Group {
  /** Of the last entry that was delivered. */
  lastId = 0n;
  /** Undefined: nobody knows. */
  entriesRead: number | undefined;
  readonly consumers: Consumer[] = [];
  private nextConsumer = 0;
  private readonly draft: CollectionDraft;
  private readonly number: number;
  private readonly order: Order;

  private constructor(draft: CollectionDraft, number: number, order: Order) {
    this.draft = draft;
    this.number = number;
    this.order = order;
  }

  static *open(draft: CollectionDraft, number: number): Steps<Group> {
    const order = yield* Ordered.open(fieldsWith(draft, `o${number}:`), { isSorted: true });
    const group = new Group(draft, number, order);
    const state = yield* draft.get(group.stateName);
    if (state !== undefined) group.read(new ByteReader(state));
    return group;
  }

  get pendingCount(): number {
    return this.order.count;
  }

  find(name: Uint8Array): Consumer | undefined {
    return this.consumers.find((consumer) => Buffer.compare(consumer.name, name) === 0);
  }

  /** He is created where there is none. */
  consumer(name: Uint8Array, nowMs: number): Consumer {
    const known = this.find(name);
    if (known !== undefined) return known;
    const consumer = { number: this.nextConsumer++, name, seenMs: nowMs, activeMs: 0, pending: 0 };
    this.consumers.push(consumer);
    return consumer;
  }

  *pendingOf(id: bigint): Steps<Pending | undefined> {
    const bytes = yield* this.draft.get(this.nameOf(id));
    if (bytes === undefined) return undefined;
    const reader = new ByteReader(bytes);
    const number = reader.varint();
    const consumer = this.consumers.find((each) => each.number === number);
    return consumer && { id, consumer, deliveredMs: reader.varint(), deliveries: reader.varint() };
  }

  /** Also one that is pending for another consumer. */
  *deliver({ id, consumer, deliveredMs, deliveries }: Pending): Steps<void> {
    const old = yield* this.pendingOf(id);
    if (old === undefined) yield* this.order.insert(yield* this.order.placeOf(idBytes(id)), idBytes(id));
    else old.consumer.pending--;
    consumer.pending++;
    const writer = new ByteWriter(16).varint(consumer.number).varint(deliveredMs).varint(deliveries);
    this.draft.set(this.nameOf(id), writer.finish());
  }

  /** Names of the first and the last pending entry, of which there is one at least. */
  *ends(): Steps<[first: bigint, last: bigint]> {
    const last = this.pendingCount - 1;
    const [one, other] = [yield* this.order.slice(0, 1), yield* this.order.slice(last, last + 1)];
    return [idIn(one[0] ?? idBytes(0n)), idIn(other[0] ?? idBytes(0n))];
  }

  /** It is pending no longer. False: it was not. */
  *settle(id: bigint): Steps<boolean> {
    const old = yield* this.pendingOf(id);
    if (old === undefined) return false;
    old.consumer.pending--;
    const place = yield* this.order.placeOf(idBytes(id));
    yield* this.order.remove(place, place + 1);
    this.draft.delete(this.nameOf(id));
    return true;
  }

  /** From one name to another, both included. @param isWanted others are passed over */
  *pendingFrom(
    from: bigint,
    to: bigint = MAX_ID,
    count = Infinity,
    isWanted: (pending: Pending) => boolean = () => true,
  ): Steps<Pending[]> {
    const found: Pending[] = [];
    for (let place = yield* this.order.placeOf(idBytes(from)); place < this.pendingCount; place += STRETCH) {
      const ids = (yield* this.order.slice(place, place + STRETCH)).map(idIn);
      yield* this.draft.read(ids.map((id) => this.nameOf(id)));
      for (const id of ids) {
        if (id > to || found.length >= count) return found;
        const pending = yield* this.pendingOf(id);
        if (pending !== undefined && isWanted(pending)) found.push(pending);
      }
    }
    return found;
  }

  /** What was pending for him is forgotten. Returns how many that are. */
  *removeConsumer(consumer: Consumer): Steps<number> {
    const all = yield* this.pendingFrom(0n, MAX_ID, Infinity, (pending) => pending.consumer === consumer);
    for (const { id } of all) yield* this.settle(id);
    this.consumers.splice(this.consumers.indexOf(consumer), 1);
    return all.length;
  }

  *clear(): Steps<void> {
    for (const element of yield* this.order.remove(0, this.pendingCount)) this.draft.delete(this.nameOf(idIn(element)));
    this.order.save();
    this.draft.delete(this.stateName);
  }

  /** To the draft of the stream, which is saved afterwards. */
  save(): void {
    const { lastId, entriesRead, nextConsumer, consumers } = this;
    const read = entriesRead === undefined ? 0 : entriesRead + 1;
    const writer = new ByteWriter().raw(idBytes(lastId)).varint(read).varint(nextConsumer);
    for (const { number, name, seenMs, activeMs, pending } of consumers) {
      writer.varint(number).lengthAndBytes(name).varint(seenMs).varint(activeMs).varint(pending);
    }
    this.draft.set(this.stateName, writer.finish());
    this.order.save();
  }

  private get stateName(): string {
    return `c${this.number}`;
  }

  private nameOf(id: bigint): string {
    return `i${this.number}:${toLatin1(idBytes(id))}`;
  }

  private read(reader: ByteReader): void {
    this.lastId = idIn(reader.raw(ID_BYTES));
    const read = reader.varint();
    this.entriesRead = read === 0 ? undefined : read - 1;
    this.nextConsumer = reader.varint();
    while (reader.remaining > 0) {
      const [number, name] = [reader.varint(), reader.lengthAndBytes()];
      this.consumers.push({
        ...{ number, name },
        ...{ seenMs: reader.varint(), activeMs: reader.varint(), pending: reader.varint() },
      });
    }
  }
}
