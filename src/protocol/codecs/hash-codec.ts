/** This module encodes hash changes and field queries for the log of raft mode and for messages between nodes. */
import { readByteStrings, type ByteReader, MalformedBytes } from '../../base/byte-reader.js';
import { writeByteStrings, type ByteWriter } from '../../base/byte-writer.js';
import { fromLatin1, toLatin1 } from '../../base/bytes.js';
import { type Collection, collectionNumber, tryCollectionOf } from '../collection.js';
import type { HashChange, FieldQuery } from '../requests.js';
import { MAX_48_BITS } from './field-bytes.js';
import { type Field, hasExpiry } from '../fields.js';

/** The kind numbers. They are stored in logs, and must never be changed or reassigned. */
const CHANGE = { set: 1, 'set-new': 2, remove: 3, increment: 4, add: 5, edit: 6, rename: 7, sweep: 8 } as const;
/** The prefix of a change to a hash that is followed by the expiry time of each field, or 0. */
const WITH_EXPIRY = 9;
const QUERY_KIND = { fields: 1, all: 2, page: 3, any: 4, some: 5 } as const;

/** The prefix byte for a collection other than a hash. The collection's number is added to it. */
const OF_COLLECTION = 16;

function encodeCollectionKind(writer: ByteWriter, { of }: { readonly of?: Collection }): void {
  if (of !== undefined && of !== 'hash') writer.uint8(OF_COLLECTION + collectionNumber(of));
}

/**
 * Decodes the collection prefix. Returns undefined for a hash.
 * @throws MalformedBytes
 */
function decodeCollectionKind(reader: ByteReader): Collection | undefined {
  const number = (reader.peek() ?? 0) - OF_COLLECTION;
  if (number < 0) return undefined;
  reader.uint8();
  const of = tryCollectionOf(number);
  if (of === undefined || of === 'hash') throw new MalformedBytes(`a collection of unknown kind ${number}`);
  return of;
}

export function encodeChange(writer: ByteWriter, change: HashChange): void {
  encodeCollectionKind(writer, change);
  if (!('fields' in change) || !change.fields.some(hasExpiry)) return encodeChangeOfHash(writer, change);
  encodeChangeOfHash(writer.uint8(WITH_EXPIRY), change);
  for (const { expiresAtMs = 0 } of change.fields) writer.varint(expiresAtMs);
}

function encodeChangeOfHash(writer: ByteWriter, change: HashChange): void {
  switch (change.type) {
    case 'sweep':
      writer.uint8(CHANGE.sweep);
      return;
    case 'set':
      writer.uint8(change.onlyNew === true ? CHANGE['set-new'] : CHANGE.set);
      return writeFields(writer, change.fields);
    case 'edit':
      writeFields(writer.uint8(CHANGE.edit), change.fields);
      return void writeByteStrings(writer, change.names);
    case 'rename':
      writer.uint8(CHANGE.rename).lengthAndBytes(change.from);
      return;
    case 'remove':
      writer.uint8(CHANGE.remove);
      return void writeByteStrings(writer, change.names);
    case 'increment':
      writer.uint8(CHANGE.increment).lengthAndBytes(change.name).int64(change.delta);
      return;
    case 'add':
      writer.uint8(CHANGE.add).lengthAndBytes(change.name).lengthAndBytes(fromLatin1(change.delta));
  }
}

/**
 * Decodes a change, whose names and values are views of the input.
 * @throws MalformedBytes
 */
export function decodeChange(reader: ByteReader): HashChange {
  if (reader.peek() === WITH_EXPIRY) return decodeWithExpiry(reader);
  const of = decodeCollectionKind(reader);
  const change = decodeChangeOfHash(reader);
  return of === undefined ? change : { of, ...change };
}

function decodeWithExpiry(reader: ByteReader): HashChange {
  reader.uint8();
  const change = decodeChangeOfHash(reader);
  if (!('fields' in change)) throw new MalformedBytes('a change without fields has expiry times');
  const fields = change.fields.map((field) => {
    const expiresAtMs = reader.varint();
    if (expiresAtMs > MAX_48_BITS) throw new MalformedBytes('the expiry time of a field exceeds 48 bits');
    return expiresAtMs === 0 ? field : { name: field.name, value: field.value, expiresAtMs };
  });
  return { ...change, fields };
}

function decodeChangeOfHash(reader: ByteReader): HashChange {
  const kind = reader.uint8();
  switch (kind) {
    case CHANGE.set:
    case CHANGE['set-new']: {
      const fields = readFields(reader);
      return kind === CHANGE.set ? { type: 'set', fields } : { type: 'set', fields, onlyNew: true };
    }
    case CHANGE.sweep:
      return { type: 'sweep' };
    case CHANGE.edit:
      return { type: 'edit', fields: readFields(reader), names: readByteStrings(reader) };
    case CHANGE.rename:
      return { type: 'rename', from: reader.lengthAndBytes() };
    case CHANGE.remove:
      return { type: 'remove', names: readByteStrings(reader) };
    case CHANGE.increment: {
      const name = reader.lengthAndBytes();
      return { type: 'increment', name, delta: reader.int64() };
    }
    case CHANGE.add: {
      const name = reader.lengthAndBytes();
      return { type: 'add', name, delta: toLatin1(reader.lengthAndBytes()) };
    }
    default:
      throw new MalformedBytes(`a change of a hash of unknown kind ${kind}`);
  }
}

export function encodeFieldQuery(writer: ByteWriter, query: FieldQuery): void {
  encodeCollectionKind(writer, query);
  writer.uint8(QUERY_KIND[query.type]);
  if (query.type === 'fields') writeByteStrings(writer, query.names);
  if (query.type === 'some') writer.varint(query.at);
  if (query.type === 'page') writer.varint(query.from).varint(query.limit);
}

/**
 * Decodes a field query, whose names are views of the input.
 * @throws MalformedBytes
 */
export function decodeFieldQuery(reader: ByteReader): FieldQuery {
  const of = decodeCollectionKind(reader);
  const query = readFieldQuery(reader);
  return of === undefined ? query : { of, ...query };
}

function readFieldQuery(reader: ByteReader): FieldQuery {
  const kind = reader.uint8();
  switch (kind) {
    case QUERY_KIND.fields:
      return { type: 'fields', names: readByteStrings(reader) };
    case QUERY_KIND.all:
      return { type: 'all' };
    case QUERY_KIND.any:
      return { type: 'any' };
    case QUERY_KIND.some:
      return { type: 'some', at: reader.varint() };
    case QUERY_KIND.page: {
      const from = reader.varint();
      return { type: 'page', from, limit: reader.varint() };
    }
    default:
      throw new MalformedBytes(`a hash query of unknown kind ${kind}`);
  }
}

function writeFields(writer: ByteWriter, fields: readonly Field[]): void {
  writer.varint(fields.length);
  for (const { name, value } of fields) writer.lengthAndBytes(name).lengthAndBytes(value);
}

function readFields(reader: ByteReader): readonly Field[] {
  const fields: Field[] = [];
  for (let left = reader.varint(); left > 0; left--)
    fields.push({ name: reader.lengthAndBytes(), value: reader.lengthAndBytes() });
  return fields;
}
