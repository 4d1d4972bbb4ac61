/**
 * This module encodes the requests that nodes send on a forwarding link as the payload of a frame
 * (link/frame.ts):
 *
 *   requests := (id(varint) timeLeftMs(varint) kind(1 byte) fields)* 0 padding
 *
 * Ids are positive. The kind numbers must not change, because nodes of different versions rely on them. A change in a
 * later version needs its own handshake (link/handshake.ts), so that a node is never sent what it cannot read.
 */
import { assertNever } from '../../base/assert.js';
import { MalformedBytes, type ByteReader, readText } from '../../base/byte-reader.js';
import type { ByteWriter } from '../../base/byte-writer.js';
import { fromLatin1, toLatin1 } from '../../base/bytes.js';
import { decodeChange, decodeFieldQuery, encodeChange, encodeFieldQuery } from './hash-codec.js';
import { decodeWriteId, encodeWriteId, type WriteId } from '../write-ids.js';
import {
  ALWAYS,
  NO_EXPIRY,
  LIFETIME_CONDITIONS,
  type Condition,
  type KeyRequest,
  type KvRequest,
  type Lifetime,
  type LifetimeCondition,
  type SeenKey,
  documentSet,
} from '../requests.js';
import { documentNumber, documentOf } from '../data-types.js';

export const REQUEST = {
  get: 1,
  set: 2,
  delete: 3,
  inspect: 4,
  expire: 5,
  increment: 6,
  append: 7,
  scan: 8,
  count: 9,
  flush: 10,
  add: 15,
  overwrite: 16,
  transaction: 17,
  'change-hash': 22,
} as const;
/** The kind of a get of part of a value. */
const GET_PART = 18;
/** The kind of a get with a field query on a hash. */
const GET_HASH = 23;
/** The kind of an inspect with `isUse`. */
const INSPECT_AS_USE = 33;
/** The kind of a transaction with `isBulk`. */
const BULK_SET = 34;
/** The kind of a bulk set with `sharesReply`. */
const BULK_SET_SHARING_REPLY = 35;
/**
 * Prefixes of a request. The first marks a get that records a miss; the second carries, as text, the miss that a set
 * depends on.
 */
const NOTING_MISS = 19;
const AFTER_MISS = 20;
/** Replaces `NOTING_MISS` for a get with `watchesMiss`. */
const WATCHING_MISS = 48;
/** A prefix that carries the deciding script before a transaction, and the script's result before its reply. */
export const SCRIPTED = 30;
/** A prefix that carries the ID of a write. */
const IDENTIFIED = 31;
/** A prefix of a get or set. Its byte has the number of a document's kind, and a flag. */
const OF_DOCUMENT = 32;
const KEEPS_TYPE = 128;
/**
 * The TTL kind, the condition and the one-bit options of a request share one byte, which is the sum of one value of
 * each.
 */
const LIFETIME = { forever: 0, keep: 1, ttl: 2, until: 3 } as const;
const CONDITION = { always: 0, absent: 4, present: 8, version: 12 } as const;
const LIFETIME_BITS = 3;
const CONDITION_BITS = 12;
const RETURN_OLD = 16;
/** In an expire request, the first of the bits for LIFETIME_CONDITIONS, which have one bit each. */
const FIRST_LIFETIME_CONDITION = 4;
const RETURN_VALUE = 64;
const WITH_VALUES = 1;
const ONE_PARTITION = 2;
const WITH_HASHES = 4;
const ONE_DATABASE = 8;
const ONLY_EXPIRING = 16;
const FROM_TAG = 32;
const MAX_VISITS = 64;

/** Encodes a valid request, copying its key and value. A get's request for a pinned value is not encoded. */
export function writeRequest(writer: ByteWriter, request: KvRequest): void {
  if (request.writeId !== undefined) encodeWriteId(writer.uint8(IDENTIFIED), request.writeId);
  if ((request.type === 'get' || request.type === 'set') && request.as !== undefined) {
    const keepsType = request.type === 'set' && request.keepsType === true;
    writer.uint8(OF_DOCUMENT).uint8(documentNumber(request.as) + (keepsType ? KEEPS_TYPE : 0));
  }
  if (request.type === 'get' && request.notesMiss === true)
    writer.uint8(request.watchesMiss === true ? WATCHING_MISS : NOTING_MISS);
  if (request.type === 'set' && request.condition.type === 'absent' && request.condition.miss !== undefined) {
    writer.uint8(AFTER_MISS).lengthAndBytes(Buffer.from(request.condition.miss));
  }
  if (request.type === 'transaction' && request.script !== undefined) {
    const { program, readsOnly } = request.script;
    writer
      .uint8(SCRIPTED)
      .uint8(readsOnly ? 1 : 0)
      .lengthAndBytes(program);
  }
  if (request.type === 'get' && request.range !== undefined) {
    const { first, last } = request.range;
    writer.uint8(GET_PART).lengthAndBytes(request.key).int64(BigInt(first)).int64(BigInt(last));
    return;
  }
  if (request.type === 'get' && request.hash !== undefined) {
    writer.uint8(GET_HASH).lengthAndBytes(request.key);
    return encodeFieldQuery(writer, request.hash);
  }
  if (request.type === 'transaction' && request.isBulk === true)
    writer.uint8(request.sharesReply === true ? BULK_SET_SHARING_REPLY : BULK_SET);
  else writer.uint8(request.type === 'inspect' && request.isUse === true ? INSPECT_AS_USE : REQUEST[request.type]);
  switch (request.type) {
    case 'get':
    case 'inspect':
      writer.lengthAndBytes(request.key);
      return;
    case 'set': {
      const { key, value, lifetime, condition, returnOld } = request;
      writer.uint8(LIFETIME[lifetime.type] + CONDITION[condition.type] + (returnOld ? RETURN_OLD : 0));
      writer.lengthAndBytes(key).lengthAndBytes(value);
      writeTimes(writer, lifetime);
      if (condition.type === 'version') writer.varint(condition.version);
      return;
    }
    case 'delete':
      writer.uint8(CONDITION[request.condition.type] + (request.returnOld === true ? RETURN_OLD : 0));
      writer.lengthAndBytes(request.key);
      if (request.condition.type === 'version') writer.varint(request.condition.version);
      return;
    case 'expire':
      writer.uint8(expireBits(request)).lengthAndBytes(request.key);
      writeTimes(writer, request.lifetime);
      return;
    case 'increment':
      writer.lengthAndBytes(request.key).int64(request.delta);
      return;
    case 'add':
      writer.lengthAndBytes(request.key).lengthAndBytes(fromLatin1(request.delta));
      return;
    case 'append':
      writer.lengthAndBytes(request.key).lengthAndBytes(request.value);
      return;
    case 'overwrite':
      writer.lengthAndBytes(request.key).varint(request.offset).lengthAndBytes(request.value);
      return;
    case 'change-hash':
      writer.lengthAndBytes(request.key);
      return encodeChange(writer, request.change);
    case 'transaction':
      writer.varint(request.unchanged.length);
      for (const { key, version, expiresAtMs } of request.unchanged) {
        writer.lengthAndBytes(key).varint(version);
        writeTime(writer, expiresAtMs);
      }
      if (request.packed !== undefined) return void writer.varint(request.packed.count).raw(request.packed.bytes);
      writer.varint(request.requests.length);
      for (const part of request.requests) writeRequest(writer, part);
      return;
    case 'scan': {
      const { prefix, cursor, limit, withValues, withHashes, partition, maxVisits } = request;
      const what = (withValues ? WITH_VALUES : 0) + (withHashes === true ? WITH_HASHES : 0);
      writer.uint8(what + (partition === undefined ? 0 : ONE_PARTITION) + (maxVisits === undefined ? 0 : MAX_VISITS));
      writer.lengthAndBytes(prefix).lengthAndBytes(cursor).varint(limit);
      if (maxVisits !== undefined) writer.varint(maxVisits);
      if (partition !== undefined) writer.varint(partition);
      return;
    }
    case 'count':
      writer.uint8((request.partition === undefined ? 0 : ONE_PARTITION) | (request.onlyExpiring ? ONLY_EXPIRING : 0));
      if (request.partition !== undefined) writer.varint(request.partition);
      return;
    case 'flush': {
      const { partition, database } = request;
      // The field is encoded only together with a write ID. Without it, the receiver starts from the beginning.
      const fromTag = request.writeId && request.fromTag;
      const scope = (partition === undefined ? 0 : ONE_PARTITION) + (database === undefined ? 0 : ONE_DATABASE);
      writer.uint8(scope + (fromTag === undefined ? 0 : FROM_TAG));
      if (partition !== undefined) writer.varint(partition);
      if (database !== undefined) writer.uint8(database);
      if (fromTag !== undefined) writer.int32(fromTag);
      return;
    }
    default:
      assertNever(request, 'request');
  }
}

/**
 * Decodes a request, whose keys and values are views of the input. It does not validate them (store/requests.ts).
 * @throws MalformedBytes
 */
export function readRequest(reader: ByteReader): KvRequest {
  if (reader.peek() !== IDENTIFIED) return readFields(reader);
  reader.uint8();
  const writeId = decodeWriteId(reader);
  const request: KvRequest & { writeId?: WriteId } = readFields(reader);
  request.writeId = writeId;
  return request;
}

function readFields(reader: ByteReader): KvRequest {
  const kind = reader.uint8();
  switch (kind) {
    case REQUEST.get:
      return { type: 'get', key: reader.lengthAndBytes() };
    case GET_PART: {
      const key = reader.lengthAndBytes();
      const first = Number(reader.int64());
      return { type: 'get', key, range: { first, last: Number(reader.int64()) } };
    }
    case GET_HASH: {
      const key = reader.lengthAndBytes();
      return { type: 'get', key, hash: decodeFieldQuery(reader) };
    }
    case OF_DOCUMENT:
      return readDocumentRequest(reader);
    case NOTING_MISS:
    case WATCHING_MISS: {
      const next = reader.peek();
      const get = next === REQUEST.get || next === GET_PART ? readFields(reader) : undefined;
      if (get?.type !== 'get') throw new MalformedBytes('only a get notes a miss');
      return kind === NOTING_MISS ? { ...get, notesMiss: true } : { ...get, notesMiss: true, watchesMiss: true };
    }
    case AFTER_MISS: {
      const miss = readText(reader);
      const set = reader.peek() === REQUEST.set ? readFields(reader) : undefined;
      if (set?.type !== 'set' || set.condition.type !== 'absent')
        throw new MalformedBytes('only a set of an absent key depends on a miss');
      return { ...set, condition: { type: 'absent', miss } };
    }
    case SCRIPTED: {
      const readsOnly = flags(reader, 1) === 1;
      const program = reader.lengthAndBytes();
      if (reader.uint8() !== REQUEST.transaction) throw new MalformedBytes('only a transaction has a script');
      return { script: { program, readsOnly }, ...readTransaction(reader) };
    }
    case INSPECT_AS_USE:
      return { type: 'inspect', key: reader.lengthAndBytes(), isUse: true };
    case REQUEST.inspect:
      return { type: 'inspect', key: reader.lengthAndBytes() };
    case REQUEST.set: {
      const bits = flags(reader, LIFETIME_BITS + CONDITION_BITS + RETURN_OLD);
      const key = reader.lengthAndBytes();
      const value = reader.lengthAndBytes();
      const lifetime = readLifetime(reader, bits);
      return {
        type: 'set',
        key,
        value,
        lifetime,
        condition: readCondition(reader, bits),
        returnOld: bits >= RETURN_OLD,
      };
    }
    case REQUEST.delete: {
      const bits = flags(reader, CONDITION_BITS + RETURN_OLD);
      const key = reader.lengthAndBytes();
      const returnOld = bits >= RETURN_OLD ? { returnOld: true as const } : {};
      return { type: 'delete', key, condition: readCondition(reader, bits), ...returnOld };
    }
    case REQUEST.expire: {
      const bits = flags(reader, 2 * RETURN_VALUE - 1);
      const key = reader.lengthAndBytes();
      return { type: 'expire', key, lifetime: readLifetime(reader, bits), ...expireOptions(bits) };
    }
    case REQUEST.increment: {
      const key = reader.lengthAndBytes();
      return { type: 'increment', key, delta: reader.int64() };
    }
    case REQUEST.add: {
      const key = reader.lengthAndBytes();
      return { type: 'add', key, delta: toLatin1(reader.lengthAndBytes()) };
    }
    case REQUEST.append: {
      const key = reader.lengthAndBytes();
      return { type: 'append', key, value: reader.lengthAndBytes() };
    }
    case REQUEST.overwrite: {
      const key = reader.lengthAndBytes();
      const offset = reader.varint();
      return { type: 'overwrite', key, offset, value: reader.lengthAndBytes() };
    }
    case REQUEST['change-hash']: {
      const key = reader.lengthAndBytes();
      return { type: 'change-hash', key, change: decodeChange(reader) };
    }
    case REQUEST.transaction:
      return readTransaction(reader);
    case BULK_SET:
      return { isBulk: true, ...readTransaction(reader) };
    case BULK_SET_SHARING_REPLY:
      return { isBulk: true, sharesReply: true, ...readTransaction(reader) };
    case REQUEST.scan: {
      const bits = flags(reader, WITH_VALUES + ONE_PARTITION + WITH_HASHES + MAX_VISITS);
      const prefix = reader.lengthAndBytes();
      const cursor = reader.lengthAndBytes();
      const limit = reader.varint();
      const bound = (bits & MAX_VISITS) !== 0 && { maxVisits: reader.varint() };
      const withValues = (bits & WITH_VALUES) !== 0;
      const hashes = (bits & WITH_HASHES) === 0 ? {} : ({ withHashes: true } as const);
      return { type: 'scan', prefix, cursor, limit, withValues, ...hashes, ...bound, ...readPartition(reader, bits) };
    }
    case REQUEST.count: {
      const bits = flags(reader, ONE_PARTITION | ONLY_EXPIRING);
      return {
        type: 'count',
        ...readPartition(reader, bits),
        ...((bits & ONLY_EXPIRING) !== 0 && { onlyExpiring: true }),
      };
    }
    case REQUEST.flush: {
      const bits = flags(reader, ONE_PARTITION + ONE_DATABASE + FROM_TAG);
      const partition = readPartition(reader, bits);
      const database = (bits & ONE_DATABASE) !== 0 && { database: reader.uint8() };
      return { type: 'flush', ...partition, ...database, ...((bits & FROM_TAG) !== 0 && { fromTag: reader.int32() }) };
    }
    default:
      throw new MalformedBytes(`a request of unknown kind ${kind}`);
  }
}

const DOCUMENT_REQUESTS: readonly unknown[] = [REQUEST.get, REQUEST.set, GET_PART, GET_HASH, NOTING_MISS, AFTER_MISS];

function readDocumentRequest(reader: ByteReader): KvRequest {
  const bits = reader.uint8();
  const as = documentOf(bits & ~KEEPS_TYPE);
  const request = as !== undefined && DOCUMENT_REQUESTS.includes(reader.peek()) ? readFields(reader) : undefined;
  if (request?.type === 'set') return documentSet(request, as, bits >= KEEPS_TYPE);
  if (request?.type === 'get') return { as, ...request };
  throw new MalformedBytes('only a get or set names a kind of document');
}

function expireBits({ lifetime, conditions = [], returnValue }: Extract<KvRequest, { type: 'expire' }>): number {
  const bitOf = (condition: LifetimeCondition): number =>
    FIRST_LIFETIME_CONDITION << LIFETIME_CONDITIONS.indexOf(condition);
  const bits = new Set(conditions.map(bitOf));
  return LIFETIME[lifetime.type] + [...bits].reduce((sum, bit) => sum + bit, returnValue === true ? RETURN_VALUE : 0);
}

function expireOptions(bits: number): { conditions?: readonly LifetimeCondition[]; returnValue?: true } {
  const conditions = LIFETIME_CONDITIONS.filter((_, i) => (bits & (FIRST_LIFETIME_CONDITION << i)) !== 0);
  return {
    ...(conditions.length > 0 ? { conditions } : {}),
    ...((bits & RETURN_VALUE) !== 0 ? { returnValue: true } : {}),
  };
}

function readTransaction(reader: ByteReader): Extract<KvRequest, { readonly type: 'transaction' }> {
  const unchanged: SeenKey[] = [];
  for (let left = reader.varint(); left > 0; left--) {
    const key = reader.lengthAndBytes();
    const version = reader.varint();
    unchanged.push({ key, version, expiresAtMs: readTime(reader) });
  }
  const requests = readParts(reader, reader.varint());
  const key = (requests[0] ?? unchanged[0])?.key;
  if (key === undefined) throw new MalformedBytes('a transaction names a key');
  return { type: 'transaction', key, unchanged, requests };
}

/** Decodes the parts of a transaction. */
export function readParts(reader: ByteReader, count: number): KeyRequest[] {
  const requests: KeyRequest[] = [];
  for (let left = count; left > 0; left--) {
    // This is checked first, because deeply nested transactions would overflow the stack.
    const kind = reader.peek();
    const isNested =
      kind === REQUEST.transaction || kind === SCRIPTED || kind === BULK_SET || kind === BULK_SET_SHARING_REPLY;
    const part = isNested ? undefined : readFields(reader);
    if (part === undefined || !('key' in part) || part.type === 'transaction')
      throw new MalformedBytes('a transaction is made of requests for keys');
    requests.push(part);
  }
  return requests;
}

/** A key and a value that are ranges of buffers. Its owner may reuse the object. */
export interface StringRanges {
  readonly keyBytes: Uint8Array;
  readonly keyStart: number;
  readonly keyEnd: number;
  readonly valueBytes: Uint8Array;
  readonly valueStart: number;
  readonly valueEnd: number;
}

/** Works like `writeRequest` for an unconditional set, without an object or a view for it. */
export function writePlainSet(writer: ByteWriter, string: StringRanges, lifetime: Lifetime): void {
  const { keyBytes, keyStart, keyEnd, valueBytes, valueStart, valueEnd } = string;
  writer.uint8(REQUEST.set).uint8(LIFETIME[lifetime.type]);
  writer.varint(keyEnd - keyStart).range(keyBytes, keyStart, keyEnd - keyStart);
  writer.varint(valueEnd - valueStart).range(valueBytes, valueStart, valueEnd - valueStart);
  writeTimes(writer, lifetime);
}

/** Reads a byte in which only the bits of `known` may be set. */
export function flags(reader: ByteReader, known: number): number {
  const bits = reader.uint8();
  if ((bits & ~known) !== 0) throw new MalformedBytes(`unknown flags ${bits}`);
  return bits;
}

function readLifetime(reader: ByteReader, bits: number): Lifetime {
  switch (bits & LIFETIME_BITS) {
    case LIFETIME.forever:
      return NO_EXPIRY;
    case LIFETIME.keep:
      return { type: 'keep' };
    case LIFETIME.ttl:
      return { type: 'ttl', ttlMs: reader.varint() };
    default:
      return { type: 'until', atMs: reader.varint() };
  }
}

function readCondition(reader: ByteReader, bits: number): Condition {
  switch (bits & CONDITION_BITS) {
    case CONDITION.absent:
      return { type: 'absent' };
    case CONDITION.present:
      return { type: 'present' };
    case CONDITION.version:
      return { type: 'version', version: reader.varint() };
    default:
      return ALWAYS;
  }
}

function readPartition(reader: ByteReader, bits: number): { partition?: number } {
  return (bits & ONE_PARTITION) === 0 ? {} : { partition: reader.varint() };
}

function writeTimes(writer: ByteWriter, lifetime: Lifetime): void {
  if (lifetime.type === 'ttl') writer.varint(lifetime.ttlMs);
  if (lifetime.type === 'until') writer.varint(lifetime.atMs);
}

/** Writes the time plus one, or 0 for no expiry. */
export function writeTime(writer: ByteWriter, ms: number | null): void {
  writer.varint(ms === null ? 0 : ms + 1);
}

export function readTime(reader: ByteReader): number | null {
  const more = reader.varint();
  return more === 0 ? null : more - 1;
}
