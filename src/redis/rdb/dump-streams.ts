/**
 * Decodes a stream in a dump (dump-format.ts). Numbers are encoded as lengths and an ID as two of them. A
 * raw ID has 16 bytes and a time has 8.
 *
 *   stream   := count (raw ID(string) node(string))* length last-ID [first-ID deleted-ID added] count group* [IDMP]
 *   node     := live deleted count field* 0 entry*                                     a listpack
 *   entry    := flags ms number (value* | count (field value)*) items                  its ID as a delta from that of its node
 *   group    := name(string) last-ID [read] count (raw ID, time, deliveries)* count consumer* [count raw ID*]
 *   consumer := name(string) seen-time [active-time] count raw ID*
 *   IDMP     := duration size count (producer(string) count (name(string) ID)*)* added duplicates
 */
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../base/bytes.js';
import { forEachPaced, ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import type { Field } from '../../protocol/fields.js';
import { FieldQueue, type PacedFields } from '../../core/types/fields.js';
import { type Entry, Stream } from '../../core/types/stream.js';
import { type Consumer, consumerKey, consumerNumberIn } from '../../core/types/stream-consumers.js';
import { type Group, indexKey } from '../../core/types/stream-group.js';
import { idIn, idOf, MAX_HALF, msOf } from '../../core/types/stream-id.js';
import { ExternalSort } from '../scratch/external-sort.js';
import type { ScratchSpace } from '../scratch/scratch.js';
import { badFormat, DumpReader, decodePackedList, lengthBytes } from './dump-strings.js';
import { itemsOfListpack } from './packed-lists.js';

export const IDEMPOTENCY_DROPPED = 'the idempotency records of XADD IDMP are dropped';

export interface DecodeOptions {
  readonly scratch: ScratchSpace;
  /** Receives a description of what the store's form cannot keep. */
  readonly onChange: (change: string) => void;
}

/** The stream type bytes of Redis 5, 7.0, 7.2, 8.6 and 8.8. */
export const STREAM_TYPES = {
  first: 15,
  withCounts: 19,
  withActivity: 21,
  withProducers: 26,
  withReleased: 27,
} as const;
/** Returns the dump format version that introduced a stream's encoding, given its type byte. */
export const streamVersionOf = (type: number | undefined): number => (type === STREAM_TYPES.first ? 9 : 10);

const ID_BYTES = 16;
const TIME_BYTES = 8;
/** The marks that follow the ID in the two halves of a pending entry, in their order. */
const [DELIVERY, OWNER] = ['d', 'o'];
const DELETED = 1n;
const SAME_FIELDS = 2n;

/**
 * Decodes a stream into the store's fields.
 * @throws DumpError if the payload is invalid.
 */
export function* readStream(body: DumpReader, type: number, { scratch, onChange }: DecodeOptions): PacedFields {
  const fields = new FieldQueue();
  const stream = new Stream(fields, { indexesGroups: true, random: Math.random });
  const nodeCount = body.length();
  for (const entry of readEntries(body, nodeCount)) {
    if (entry.id <= stream.lastId) throw badFormat();
    stream.add(entry);
    if (stream.length % ITEMS_PER_SLICE === 0) yield;
    if (fields.hasReady) yield* fields.takeReady();
  }
  const [length, lastId] = [body.length(), readName(body)];
  // Some servers have saved a wrong length. Like Valkey, this accepts it unless all entries are missing.
  if ((length > 0 && nodeCount === 0) || lastId < stream.lastId) throw badFormat();
  stream.lastId = lastId;
  if (type !== STREAM_TYPES.first) {
    readName(body); // The entries imply this.
    stream.deletedId = readName(body);
    stream.added = toSafeInteger(body.longLength());
  }
  for (let groups = body.length(); groups > 0; groups--) {
    const name = body.string();
    if (stream.group(name) !== undefined) throw badFormat();
    const reading = readGroup(body, type, stream, stream.createGroup(name), { scratch, onChange });
    for (const _ of reading) yield* [undefined, ...fields.takeReady()];
    yield* fields.takeReady();
  }
  if (type >= STREAM_TYPES.withProducers && (yield* skipProducers(body)) > 0) onChange(IDEMPOTENCY_DROPPED);
  body.expectEnd();
  stream.save();
  yield* fields.takeAll();
}

/** Reads the entries that follow the count of nodes. */
export function* readEntries(body: DumpReader, nodeCount: number): Generator<Entry> {
  for (let nodes = nodeCount; nodes > 0; nodes--)
    yield* decodeEntries(body.string(), decodePackedList(body.string(), itemsOfListpack));
}

/** Returns the fields of a stream that has these entries, and no consumer groups. */
export function fieldsOfEntries(entries: readonly Entry[]): Field[] {
  const fields = new FieldQueue();
  const stream = new Stream(fields, { indexesGroups: true, random: Math.random });
  for (const entry of entries) stream.add(entry);
  stream.save();
  return fields.takeAll();
}

/** Skips the state of idempotent producers, and returns the number of its records. */
function* skipProducers(body: DumpReader): Paced<number> {
  let records = 0;
  body.length(); // duration
  body.length(); // size
  for (let producers = body.length(); producers > 0; producers--) {
    body.string();
    for (let left = body.length(); left > 0; left--) {
      body.string();
      readName(body);
      if (++records % ITEMS_PER_SLICE === 0) yield;
    }
    if (producers % ITEMS_PER_SLICE === 0) yield;
  }
  body.length(); // added
  body.length(); // duplicates
  return records;
}

function* decodeEntries(name: Uint8Array, items: readonly Uint8Array[]): Generator<Entry> {
  let at = 0;
  const take = (count: number): readonly Uint8Array[] => {
    if (at + count > items.length) throw badFormat();
    return items.slice(at, (at += count));
  };
  const integer = (): bigint => {
    const text = toLatin1(take(1)[0] ?? EMPTY_BYTES);
    if (!/^-?\d{1,19}$/.test(text)) throw badFormat();
    return BigInt(text);
  };
  if (name.length !== ID_BYTES) throw badFormat();
  const base = idIn(name);
  take(2);
  const fields = take(toSafeInteger(integer()));
  for (take(1); at < items.length; take(1)) {
    const flags = integer();
    const id = idOf((msOf(base) + integer()) & MAX_HALF, (base + integer()) & MAX_HALF);
    const content =
      (flags & SAME_FIELDS) === 0n
        ? take(2 * toSafeInteger(integer()))
        : fields.flatMap((field) => [field, ...take(1)]);
    if ((flags & DELETED) === 0n) yield { id, content };
  }
}

/** The pending entries are listed twice, with their deliveries and by consumer. Sorting by ID joins the two. */
function* readGroup(
  body: DumpReader,
  type: number,
  stream: Stream,
  group: Group,
  { scratch, onChange }: Pick<DecodeOptions, 'scratch' | 'onChange'>,
): Paced<void> {
  group.lastId = readName(body);
  if (type === STREAM_TYPES.first) group.entriesRead = stream.entriesUpTo(group.lastId);
  else {
    const read = body.longLength();
    group.entriesRead = read === MAX_HALF ? undefined : toSafeInteger(read);
  }
  const [halves, index] = [new ExternalSort(scratch), new ExternalSort(scratch)];
  function* readOwnIds(consumer: Consumer, count: number): Paced<void> {
    const owner = OWNER + toLatin1(consumerKey(consumer.number));
    for (let left = count; left > 0; left--) {
      const id = body.take(ID_BYTES);
      if (halves.add(toLatin1(id) + owner)) yield* halves.pause();
      if (index.add(toLatin1(indexKey(consumer, idIn(id))))) yield* index.pause();
    }
  }
  try {
    for (let left = body.length(); left > 0; left--) {
      const [id, time] = [toLatin1(body.take(ID_BYTES)), toLatin1(body.take(TIME_BYTES))];
      if (halves.add(id + DELIVERY + time + toLatin1(lengthBytes(toSafeInteger(body.longLength())))))
        yield* halves.pause();
    }
    for (let consumers = body.length(); consumers > 0; consumers--) {
      // The name is kept, and must not pin the input around it.
      const consumer = group.consumers.findOrCreate(Uint8Array.from(body.string()), readTime(body));
      consumer.activeMs = type >= STREAM_TYPES.withActivity ? readTime(body) : consumer.seenMs;
      yield* readOwnIds(consumer, body.length());
    }
    const released = type >= STREAM_TYPES.withReleased ? body.length() : 0;
    if (released > 0) {
      // XPENDING of Redis shows this name too, and XAUTOCLAIM finds the entries.
      yield* readOwnIds(group.consumers.findOrCreate(EMPTY_BYTES, 0), released);
      onChange('entries released by XNACK are pending for a consumer with an empty name');
    }
    yield* appendPending(group, yield* halves.sorted());
    yield* forEachPaced(yield* index.sorted(), (key) => group.appendToIndex(fromLatin1(key)));
    group.save();
  } finally {
    halves.close();
    index.close();
  }
}

/** @param halves For each ID, its delivery and then its owner. */
function* appendPending(group: Group, halves: Iterable<string>): Paced<void> {
  let delivery: string | undefined;
  let previousId = '';
  yield* forEachPaced(halves, (half) => {
    const id = half.slice(0, ID_BYTES);
    if (delivery === undefined) {
      if (half[ID_BYTES] !== DELIVERY || id === previousId) throw badFormat();
      [delivery, previousId] = [half, id];
      return;
    }
    if (half[ID_BYTES] !== OWNER || id !== previousId) throw badFormat();
    const reader = new DumpReader(Buffer.from(delivery.slice(ID_BYTES + 1), 'latin1'), 0);
    const consumer = group.consumers.withNumber(consumerNumberIn(fromLatin1(half.slice(ID_BYTES + 1))));
    group.appendPending({
      id: idIn(fromLatin1(id)),
      consumer,
      deliveredMs: readTime(reader),
      deliveries: reader.length(),
    });
    delivery = undefined;
  });
  if (delivery !== undefined) throw badFormat();
}

const readName = (body: DumpReader): bigint => idOf(body.longLength(), body.longLength());

/** Reads a time in ms, where 0 means never. */
function readTime(body: DumpReader): number {
  const ms = body.take(TIME_BYTES).readBigInt64LE();
  return ms < 0n ? 0 : toSafeInteger(ms);
}

function toSafeInteger(value: bigint): number {
  if (value < 0n || value >= Number.MAX_SAFE_INTEGER) throw badFormat();
  return Number(value);
}
