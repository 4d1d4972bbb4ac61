/**
 * Stores the consumers of one consumer group of a stream. From cluster version 7 on each has a field of its own, so a
 * command reads and writes only the consumers that it concerns. The group with number N has these fields:
 *
 *   'n' N ':' name := consumer
 *   'u' N ':' ...      a sorted B-tree (counted-btree.ts) of number(6 bytes) name, which lists the consumers and finds one by its number
 *   consumer := number(varint) length(varint) name seen ms(varint) active ms(varint) pending(varint)
 *
 * Earlier versions keep all consumers inline, in the state field of the group. Both forms are read, also side by side,
 * and each command that names a consumer moves a bounded number of inline ones to their own fields.
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { bytesEqual, concatBytes, toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import type { Paced } from '../../base/paced.js';
import type { Fields } from '../store/keyspace.js';
import { CountedBTree } from './counted-btree.js';
import { fieldsWith } from './fields.js';

export interface Consumer {
  readonly number: number;
  readonly name: Uint8Array;
  /** The times of the consumer's last read attempt and of its last delivery; 0 means never. */
  seenMs: number;
  activeMs: number;
  pending: number;
}

export const CONSUMER_KEY_BYTES = 6;
/** The number of inline consumers that one command moves, and the number of records read between two pauses. */
const BATCH = 128;

/** Encodes a consumer's number as bytes that sort in numeric order. */
export function consumerKey(number: number): Uint8Array {
  const key = Buffer.alloc(CONSUMER_KEY_BYTES);
  key.writeUIntBE(number, 0, CONSUMER_KEY_BYTES);
  return key;
}

export function consumerNumberIn(element: Uint8Array): number {
  return element.subarray(0, CONSUMER_KEY_BYTES).reduce((number, byte) => number * 256 + byte, 0);
}

export class Consumers {
  private nextNumber = 0;
  private readonly inline = new Set<Consumer>();
  /** The inline consumers and those that have been read, so that each is one object. */
  private readonly byName = new Map<string, Consumer>();
  private readonly byNumber = new Map<number, Consumer>();
  /** The stored record of each consumer that has a field; undefined until a new one is saved. */
  private readonly stored = new Map<Consumer, Uint8Array | undefined>();
  private readonly records: Fields;
  private readonly directory: CountedBTree;
  private readonly writesRecords: boolean;

  private constructor(records: Fields, directory: CountedBTree, writesRecords: boolean) {
    this.records = records;
    this.directory = directory;
    this.writesRecords = writesRecords;
  }

  /** @param writesRecords Whether the cluster version allows the form with a field for each consumer. */
  static open(fields: Fields, group: number, writesRecords: boolean): Consumers {
    const options = { isSorted: true, keyBytes: CONSUMER_KEY_BYTES };
    const directory = new CountedBTree(fieldsWith(fields, `u${group}:`), options);
    return new Consumers(fieldsWith(fields, `n${group}:`), directory, writesRecords);
  }

  get count(): number {
    return this.inline.size + this.directory.count;
  }

  find(name: Uint8Array): Consumer | undefined {
    const known = this.byName.get(toLatin1(name));
    if (known !== undefined || this.directory.count === 0) return known;
    const record = this.records.get(toLatin1(name));
    if (record === undefined) return undefined;
    const consumer = this.cache(decodeConsumer(new ByteReader(record)));
    this.stored.set(consumer, record);
    return consumer;
  }

  findOrCreate(name: Uint8Array, nowMs: number): Consumer {
    let consumer = this.find(name);
    if (consumer === undefined) {
      consumer = this.cache({ number: this.nextNumber++, name, seenMs: nowMs, activeMs: 0, pending: 0 });
      this.inline.add(consumer);
    }
    if (this.writesRecords) this.moveInlineToRecords();
    return consumer;
  }

  /** Returns the consumer with this number, which owns a pending entry. */
  withNumber(number: number): Consumer {
    const known = this.byNumber.get(number);
    if (known !== undefined) return known;
    const rank = this.directory.rankOf(consumerKey(number));
    const element = this.directory.at(rank);
    const consumer = element && this.find(element.subarray(CONSUMER_KEY_BYTES));
    if (consumer?.number !== number) throw new DcacheError('INTERNAL', 'the consumer of a pending entry is missing');
    return consumer;
  }

  /** Returns all consumers, sorted by name. */
  *all(): Paced<Consumer[]> {
    for (let rank = 0; rank < this.directory.count; rank += BATCH) {
      const elements = yield* this.directory.slice(rank, rank + BATCH);
      const names = elements.map((element) => element.subarray(CONSUMER_KEY_BYTES));
      for (const name of names) this.find(name);
      if (rank + BATCH < this.directory.count) yield;
    }
    return [...this.byNumber.values()].sort(byName);
  }

  /** Removes a consumer that has no pending entries. */
  remove(consumer: Consumer): void {
    this.byName.delete(toLatin1(consumer.name));
    this.byNumber.delete(consumer.number);
    if (this.inline.delete(consumer)) return;
    this.stored.delete(consumer);
    this.records.delete(toLatin1(consumer.name));
    const rank = this.directory.rankOf(consumerKey(consumer.number));
    this.directory.removeAt(rank);
  }

  /** Deletes all fields. The object is not used afterwards. */
  *clear(): Paced<void> {
    for (const element of yield* this.directory.remove(0, this.directory.count)) {
      this.records.delete(toLatin1(element.subarray(CONSUMER_KEY_BYTES)));
    }
    this.directory.save();
  }

  /** Reads the end of the group's state field: next number(varint) consumer*. */
  decodeInline(reader: ByteReader): void {
    this.nextNumber = reader.varint();
    while (reader.remaining > 0) this.inline.add(this.cache(decodeConsumer(reader)));
  }

  /**
   * Writes the changed records to the collection's buffered fields, and the end of the group's state field to `state`.
   */
  save(state: ByteWriter): void {
    state.varint(this.nextNumber);
    for (const consumer of this.inline) encodeConsumer(state, consumer);
    for (const [consumer, old] of this.stored) {
      const record = encodeConsumer(new ByteWriter(consumer.name.length + 32), consumer).finish();
      if (old !== undefined && bytesEqual(old, record)) continue;
      this.records.set(toLatin1(consumer.name), record);
      this.stored.set(consumer, record);
    }
    this.directory.save();
  }

  private moveInlineToRecords(): void {
    for (const consumer of [...this.inline].slice(-BATCH)) {
      const key = consumerKey(consumer.number);
      this.directory.insert(this.directory.rankOf(key), concatBytes([key, consumer.name]));
      this.inline.delete(consumer);
      this.stored.set(consumer, undefined);
    }
  }

  private cache(consumer: Consumer): Consumer {
    this.byName.set(toLatin1(consumer.name), consumer);
    this.byNumber.set(consumer.number, consumer);
    return consumer;
  }
}

export const byName = (a: Consumer, b: Consumer): number => Buffer.compare(a.name, b.name);

function encodeConsumer(writer: ByteWriter, { number, name, seenMs, activeMs, pending }: Consumer): ByteWriter {
  return writer.varint(number).lengthAndBytes(name).varint(seenMs).varint(activeMs).varint(pending);
}

function decodeConsumer(reader: ByteReader): Consumer {
  const [number, name] = [reader.varint(), reader.lengthAndBytes()];
  return { number, name, seenMs: reader.varint(), activeMs: reader.varint(), pending: reader.varint() };
}
