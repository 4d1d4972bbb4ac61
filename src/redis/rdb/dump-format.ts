/**
 * Encodes and decodes the payload of DUMP and RESTORE in Redis's RDB format, so that tools that copy keys between
 * servers work.
 *
 *   dump   := type(1 byte) value version(2 bytes) checksum(8 bytes)                                              (little-endian)
 *   value  := string | count(length) element* | list(string)          depending on the type. An element is a string; two for a hash; string and score for a sorted set
 */
import { LIMITS } from '../../base/limits.js';
import { finished, ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import type { Collection } from '../../protocol/collection.js';
import { eachFieldIn, type Field } from '../../protocol/fields.js';
import { IN_MEMORY } from '../scratch/scratch.js';
import { dataTypeOf, RDB_CODECS, writeValue } from './codecs.js';
import { Crc64 } from './crc64.js';
import { CANDIDATE_HASH_VERSION, typeOfRedis } from './dump-expiring-hashes.js';
import { DumpError, DumpReader, lengthBytes } from './dump-strings.js';
import { TYPE } from './rdb-types.js';
import { RdbWriter } from './rdb-writer.js';
import { ENCODINGS, sourceOf } from './write-values.js';
import { type DocumentKind, isCollection } from '../../protocol/data-types.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { writeRawPaced } from '../../base/paced-bytes.js';
import { importJson } from './dump-json.js';

export { DumpError };

/**
 * The format version of Redis 2.6, which introduced DUMP. Strings have not changed since, and a server rejects versions
 * newer than its own.
 */
const VERSION = 6;
const FOOTER_BYTES = 10;

/** A decoded value. `fields` are in the store's form, and `changes` describes what that form cannot keep. */
export type DumpedValue =
  | { readonly of: undefined; readonly as?: DocumentKind; readonly value: Uint8Array }
  | { readonly of: Collection; readonly fields: readonly Field[]; readonly changes?: readonly string[] };

const badChecksum = (): DumpError => new DumpError('ERR DUMP payload version or checksum are wrong');

export function encodeDump(value: Uint8Array, as?: DocumentKind): Buffer {
  return finished(dumpPaced(as, value));
}

/** @param fields The fields in the encoding of fields.ts. */
export function encodeCollectionDump(of: Collection, fields: Uint8Array): Buffer {
  return finished(dumpPaced(of, fields));
}

/** The size of a piece: a few milliseconds of work, even before the code is JIT-compiled. */
const CHECKED_BYTES_PER_PIECE = 128 * 1024;

/** Incrementally builds the dump of a string, a document, or a collection in the encoding of fields.ts. */
export function* dumpPaced(
  of: Collection | DocumentKind | undefined,
  value: Uint8Array,
): Generator<undefined, Buffer, undefined> {
  const out = new RdbWriter(value.length + 3 * FOOTER_BYTES);
  const source = isCollection(of) ? { of, fields: () => eachFieldIn(value) } : sourceOf(of ?? 'string', value);
  yield* writeValue(out, source, ENCODINGS.dump);
  const { buffer, length } = out.skip(FOOTER_BYTES).finishView();
  const dump = Buffer.from(buffer, 0, length);
  const end = dump.length - FOOTER_BYTES;
  dump.writeUInt16LE(RDB_CODECS[of ?? 'string'].versionOf?.(dump[0]) ?? VERSION, end);
  const checksum = new Crc64();
  yield* checksumPaced(checksum, dump.subarray(0, end + 2));
  dump.writeBigUInt64LE(checksum.value, end + 2);
  return dump;
}

function* checksumPaced(checksum: Crc64, bytes: Uint8Array): Generator<undefined, void, undefined> {
  for (let at = 0; at < bytes.length; at += CHECKED_BYTES_PER_PIECE) {
    if (at > 0) yield;
    checksum.add(bytes.subarray(at, at + CHECKED_BYTES_PER_PIECE));
  }
}

/** Builds the dump of a string as a list of parts, which includes the value's parts without copying them. */
export function* dumpOfParts(parts: readonly Uint8Array[]): Generator<undefined, readonly Uint8Array[], undefined> {
  const bytes = parts.reduce((sum, { length }) => sum + length, 0);
  const footer = Buffer.alloc(FOOTER_BYTES);
  footer.writeUInt16LE(VERSION);
  const head = Buffer.concat([Uint8Array.of(TYPE.string), lengthBytes(bytes)]);
  const checksum = new Crc64();
  for (const part of [head, ...parts, footer.subarray(0, 2)]) {
    yield* checksumPaced(checksum, part);
    if (part.length >= CHECKED_BYTES_PER_PIECE) yield;
  }
  footer.writeBigUInt64LE(checksum.value, 2);
  return [head, ...parts, footer];
}

/**
 * Decodes a dump.
 * @param maxBytes The limit on the decompressed size.
 * @throws DumpError if the payload is invalid.
 */
export function decodeDump(dump: Buffer, maxBytes: number = LIMITS.maxValueBytes): DumpedValue {
  return finished(decodeDumpPaced(dump, maxBytes));
}

/**
 * Decodes a dump incrementally.
 * @throws DumpError if the payload is invalid.
 */
export function* decodeDumpPaced(dump: Buffer, maxBytes: number): Generator<undefined, DumpedValue, undefined> {
  const { type, body: bytes } = yield* openDump(dump);
  const body = new DumpReader(bytes, maxBytes);
  const of = dataTypeOf(type, bytes);
  if (of === 'string') {
    const value = yield* body.stringPaced();
    body.expectEnd();
    return { of: undefined, value };
  }
  if (of === 'json') return { of: undefined, as: of, value: yield* decodeJson(body) };
  const fields: Field[] = [];
  const changes: string[] = [];
  const onChange = (change: string): void => void changes.push(change);
  for (const field of RDB_CODECS[of].decode(type, body, { scratch: IN_MEMORY, onChange }))
    if (field === undefined || fields.push(field) % ITEMS_PER_SLICE === 0) yield;
  return { of, fields, ...(changes.length > 0 && { changes }) };
}

function* decodeJson(body: DumpReader): Paced<Uint8Array> {
  const text = new ByteWriter();
  for (const part of RDB_CODECS.json.open(body).parts) {
    if (text.length > 0 || part.length === 0) yield;
    yield* writeRawPaced(text, part);
    if (text.length > LIMITS.maxAssembledBytes) break;
  }
  const stored = yield* importJson(text.written());
  if (typeof stored === 'string') throw new DumpError(`ERR Bad data format: ${stored}`);
  return stored;
}

/**
 * Verifies the checksum of a dump, and returns its encoded value.
 * @throws DumpError if it does not match.
 */
export function* openDump(dump: Buffer): Paced<{ readonly type: number; readonly body: Buffer }> {
  const end = dump.length - FOOTER_BYTES;
  if (end < 2) throw badChecksum();
  const checksum = new Crc64();
  yield* checksumPaced(checksum, dump.subarray(0, end + 2));
  if (dump.readBigUInt64LE(end + 2) !== checksum.value) throw badChecksum();
  const type = dump.readUInt8(0);
  return {
    type: dump.readUInt16LE(end) === CANDIDATE_HASH_VERSION ? typeOfRedis(type) : type,
    body: dump.subarray(1, end),
  };
}
