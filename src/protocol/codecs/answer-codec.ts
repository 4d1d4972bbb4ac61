/**
 * This module encodes the replies on a forwarding link as the payload of a frame. See also request-codec.ts.
 * Completion records store replies in the same form, so it is also a format on disk.
 *
 *   answers := (id(varint) kind(1 byte) fields)* 0 padding
 */
import { assertNever } from '../../base/assert.js';
import { MalformedBytes, type ByteReader, readText } from '../../base/byte-reader.js';
import type { ByteWriter } from '../../base/byte-writer.js';
import { fromLatin1, toLatin1 } from '../../base/bytes.js';
import { DcacheError, isErrorCode } from '../../base/errors.js';
import { type Collection, collectionNumber, tryCollectionOf } from '../collection.js';
import { documentNumber, documentOf } from '../data-types.js';
import { DATABASES } from '../databases.js';
import { copyParts } from '../pinned-values.js';
import {
  collectionEntry,
  asRejection,
  type KeyReply,
  type ScanEntry,
  type KvReply,
  type PinnedValue,
} from '../replies.js';
import { flags, readTime, REQUEST, SCRIPTED, writeTime } from './request-codec.js';

/**
 * A reply on a link. `by-session` means that nothing was done, because the request or its reply is too large for a
 * link.
 */
export type Answer =
  | Exclude<KvReply, { type: 'pinned' | 'rejected' }>
  | { readonly type: 'failed'; readonly error: DcacheError }
  | { readonly type: 'by-session' };

const ANSWER = { ...REQUEST, 'by-session': 11, failed: 12, missing: 13, 'set-from': 14, 'noted-miss': 21 } as const;

/** The kind of a scan page in which some entries are hashes; their indexes follow. It is sent only on request. */
const SCAN_WITH_HASHES = 24;
/** The kind of a count when other databases have keys; the count of each follows. */
const COUNT_WITH_OTHER_DB_KEYS = 25;
/**
 * Like SCAN_WITH_HASHES, but with each entry's collection type in the lowest three bits. It is used when some
 * collections are not hashes.
 */
const SCAN_WITH_COLLECTIONS = 26;
/** The kind of a step of a flush, which occurs only in completion records. */
const FLUSH_STEP = 27;
/** A prefix of a scan page with documents. It has a byte for each entry, with the number of its kind or 0. */
const WITH_DOCUMENTS = 28;
/** A prefix of a scan page, with the number of entries examined. It is sent only on request. */
const WITH_VISITS = 29;
/**
 * Flags in the description of a key. They indicate that its field count follows, and also which kind of collection or
 * document it is.
 */
const IS_HASH = 2;
const IS_COLLECTION = 4;
const IS_DOCUMENT = 8;

const COLLECTION_STEP = 8;

function readCollection(number: number): Collection {
  const of = tryCollectionOf(number);
  if (of === undefined) throw new MalformedBytes(`a collection of unknown kind ${number}`);
  return of;
}

/**
 * Encodes the reply to a get from a borrowed value.
 * @throws UndecodableValue
 */
export function writePinnedAnswer(writer: ByteWriter, { parts, bytes }: PinnedValue, version: number): void {
  const { length } = writer.uint8(ANSWER.get).varint(version).varint(bytes);
  copyParts(writer.skip(bytes).written(), length, parts);
}

/** Encodes a reply, copying keys and values. */
export function writeAnswer(writer: ByteWriter, answer: Answer): void {
  switch (answer.type) {
    case 'get':
      if (answer.miss !== undefined) writer.uint8(ANSWER['noted-miss']).lengthAndBytes(Buffer.from(answer.miss));
      else if (answer.value === null) writer.uint8(ANSWER.missing).varint(answer.version);
      else writer.uint8(ANSWER.get).varint(answer.version).lengthAndBytes(answer.value);
      return;
    case 'set': {
      const { applied, version, old } = answer;
      writer.uint8(old === null ? ANSWER.set : ANSWER['set-from']).uint8(applied ? 1 : 0);
      writer.varint(version);
      if (old !== null) writer.lengthAndBytes(old);
      return;
    }
    case 'delete':
      writer.uint8(ANSWER.delete).uint8(answer.deleted ? 1 : 0);
      writeOptional(writer, answer.old);
      return;
    case 'expire':
      writer.uint8(ANSWER.expire).uint8((answer.changed ? 1 : 0) + (answer.applied ? 2 : 0));
      writeOptional(writer, answer.value);
      return;
    case 'increment':
      writer.uint8(ANSWER.increment).int64(answer.value).varint(answer.version);
      return;
    case 'add':
      writer.uint8(ANSWER.add).lengthAndBytes(fromLatin1(answer.value)).varint(answer.version);
      return;
    case 'append':
    case 'overwrite':
      writer.uint8(ANSWER[answer.type]).varint(answer.valueBytes).varint(answer.version);
      return;
    case 'change-hash':
      writer.uint8(ANSWER['change-hash']).varint(answer.count).varint(answer.version);
      writeOptional(writer, answer.value);
      return;
    case 'transaction':
      if (answer.encodedReply !== undefined) writer.uint8(SCRIPTED).lengthAndBytes(answer.encodedReply);
      writer.uint8(ANSWER.transaction).varint(answer.replies === null ? 0 : answer.replies.length + 1);
      if (answer.replies === null || answer.replies.length === 0) return;
      for (const reply of answer.replies) {
        writeAnswer(
          writer,
          reply.type === 'rejected' ? { type: 'failed', error: new DcacheError(reply.code, reply.message) } : reply,
        );
      }
      return;
    case 'inspect': {
      const { found, version, valueBytes, ttlMs, expiresAtMs, fieldCount, of, as } = answer;
      const kind = (fieldCount === undefined ? 0 : IS_HASH) + (of === undefined ? 0 : IS_COLLECTION);
      writer.uint8(ANSWER.inspect).uint8((found ? 1 : 0) + kind + (as === undefined ? 0 : IS_DOCUMENT));
      writer.varint(version).varint(valueBytes);
      writeTime(writer, ttlMs);
      writeTime(writer, expiresAtMs);
      if (fieldCount !== undefined) writer.varint(fieldCount);
      if (of !== undefined) writer.uint8(collectionNumber(of));
      if (as !== undefined) writer.uint8(documentNumber(as));
      return;
    }
    case 'scan': {
      if (answer.visits !== undefined) writer.uint8(WITH_VISITS).varint(answer.visits);
      if (answer.entries.some(({ as }) => as !== undefined))
        writer.uint8(WITH_DOCUMENTS).lengthAndBytes(Uint8Array.from(answer.entries, ({ as }) => documentNumber(as)));
      const hasOthers = answer.entries.some(({ of }) => of !== undefined);
      const hashes: number[] = [];
      answer.entries.forEach(({ isHash, of = 'hash' }, i) => {
        if (isHash === true) hashes.push(hasOthers ? i * COLLECTION_STEP + collectionNumber(of) : i);
      });
      const withHashes = hasOthers ? SCAN_WITH_COLLECTIONS : SCAN_WITH_HASHES;
      writer.uint8(hashes.length > 0 ? withHashes : ANSWER.scan);
      writer.lengthAndBytes(answer.cursor).varint(answer.entries.length);
      for (const { key, value, version, ttlMs } of answer.entries) {
        writer.lengthAndBytes(key).lengthAndBytes(value).varint(version);
        writeTime(writer, ttlMs);
      }
      if (hashes.length === 0) return;
      writer.varint(hashes.length);
      for (const index of hashes) writer.varint(index);
      return;
    }
    case 'count':
      writer.uint8(answer.otherDbKeys === undefined ? ANSWER.count : COUNT_WITH_OTHER_DB_KEYS).varint(answer.keys);
      for (const count of answer.otherDbKeys ?? []) writer.varint(count);
      return;
    case 'flush':
      if (answer.nextTag === undefined) writer.uint8(ANSWER.flush).varint(answer.removed);
      else writer.uint8(FLUSH_STEP).varint(answer.removed).int32(answer.nextTag);
      return;
    case 'failed': {
      const { code, message } = answer.error;
      writer.uint8(ANSWER.failed).lengthAndBytes(Buffer.from(code)).lengthAndBytes(Buffer.from(message));
      return;
    }
    case 'by-session':
      writer.uint8(ANSWER['by-session']);
      return;
    default:
      assertNever(answer, 'answer');
  }
}

/**
 * Decodes a reply, whose keys and values are views of the input. An error that only a later version knows becomes
 * OUTCOME_UNKNOWN.
 * @throws MalformedBytes
 */
export function readAnswer(reader: ByteReader): Answer {
  const kind = reader.uint8();
  switch (kind) {
    case ANSWER.get: {
      const version = reader.varint();
      return { type: 'get', value: reader.lengthAndBytes(), version };
    }
    case ANSWER.missing:
      return { type: 'get', value: null, version: reader.varint() };
    case ANSWER['noted-miss']:
      return { type: 'get', value: null, version: 0, miss: readText(reader) };
    case ANSWER.set:
    case ANSWER['set-from']: {
      const applied = flags(reader, 1) === 1;
      const version = reader.varint();
      return { type: 'set', applied, version, old: kind === ANSWER.set ? null : reader.lengthAndBytes() };
    }
    case ANSWER.delete:
      return { type: 'delete', deleted: flags(reader, 1) === 1, ...readOptional(reader, 'old') };
    case ANSWER.expire: {
      const bits = flags(reader, 3);
      return { type: 'expire', changed: (bits & 1) !== 0, applied: (bits & 2) !== 0, ...readOptional(reader, 'value') };
    }
    case ANSWER.increment: {
      const value = reader.int64();
      return { type: 'increment', value, version: reader.varint() };
    }
    case ANSWER.add: {
      const value = toLatin1(reader.lengthAndBytes());
      return { type: 'add', value, version: reader.varint() };
    }
    case ANSWER.append:
    case ANSWER.overwrite: {
      const valueBytes = reader.varint();
      return { type: kind === ANSWER.append ? 'append' : 'overwrite', valueBytes, version: reader.varint() };
    }
    case ANSWER['change-hash']: {
      const count = reader.varint();
      const version = reader.varint();
      return { type: 'change-hash', count, version, value: null, ...readOptional(reader, 'value') };
    }
    case SCRIPTED: {
      const encodedReply = reader.lengthAndBytes();
      if (reader.uint8() !== ANSWER.transaction) throw new MalformedBytes('only a transaction has a script');
      return { type: 'transaction', replies: readTransactionAnswer(reader).replies, encodedReply };
    }
    case ANSWER.transaction:
      return readTransactionAnswer(reader);
    case ANSWER.inspect: {
      const bits = flags(reader, 1 + IS_HASH + IS_COLLECTION + IS_DOCUMENT);
      const version = reader.varint();
      const valueBytes = reader.varint();
      const ttlMs = readTime(reader);
      const expiresAtMs = readTime(reader);
      const fields = (bits & IS_HASH) === 0 ? {} : { fieldCount: reader.varint() };
      const of = (bits & IS_COLLECTION) === 0 ? {} : { of: readCollection(reader.uint8()) };
      const as = (bits & IS_DOCUMENT) === 0 ? undefined : documentOf(reader.uint8());
      const found = (bits & 1) === 1;
      return { type: 'inspect', found, version, valueBytes, ttlMs, expiresAtMs, ...fields, ...of, ...(as && { as }) };
    }
    case WITH_VISITS:
      return readPageWithVisits(reader);
    case WITH_DOCUMENTS:
      return readPageWithDocuments(reader);
    case ANSWER.scan:
    case SCAN_WITH_HASHES:
    case SCAN_WITH_COLLECTIONS: {
      const cursor = reader.lengthAndBytes();
      const entries: ScanEntry[] = [];
      for (let left = reader.varint(); left > 0; left--) {
        const key = reader.lengthAndBytes();
        const value = reader.lengthAndBytes();
        const version = reader.varint();
        entries.push({ key, value, version, ttlMs: readTime(reader) });
      }
      for (let left = kind === ANSWER.scan ? 0 : reader.varint(); left > 0; left--) {
        const encoded = reader.varint();
        const index = kind === SCAN_WITH_COLLECTIONS ? Math.floor(encoded / COLLECTION_STEP) : encoded;
        const of = readCollection(kind === SCAN_WITH_COLLECTIONS ? encoded % COLLECTION_STEP : 0);
        const entry = entries[index];
        if (entry === undefined) throw new MalformedBytes('a hash index outside its page');
        entries[index] = collectionEntry(entry, of);
      }
      return { type: 'scan', entries, cursor };
    }
    case ANSWER.count:
      return { type: 'count', keys: reader.varint() };
    case COUNT_WITH_OTHER_DB_KEYS: {
      const keys = reader.varint();
      return { type: 'count', keys, otherDbKeys: readCounts(reader) };
    }
    case ANSWER.flush:
      return { type: 'flush', removed: reader.varint() };
    case FLUSH_STEP:
      return { type: 'flush', removed: reader.varint(), nextTag: reader.int32() };
    case ANSWER.failed: {
      const code = readText(reader);
      return { type: 'failed', error: new DcacheError(isErrorCode(code) ? code : 'OUTCOME_UNKNOWN', readText(reader)) };
    }
    case ANSWER['by-session']:
      return { type: 'by-session' };
    default:
      throw new MalformedBytes(`an answer of unknown kind ${kind}`);
  }
}

/** Returns whether the reply references the memory that it was decoded from. */
export function hasBytes(answer: Answer): boolean {
  switch (answer.type) {
    case 'get':
    case 'change-hash':
      return answer.value !== null;
    case 'set':
      return answer.old !== null;
    case 'delete':
      return answer.old instanceof Uint8Array;
    case 'expire':
      return answer.value instanceof Uint8Array;
    case 'scan':
    case 'transaction':
      return true;
    case 'increment':
    case 'add':
    case 'append':
    case 'overwrite':
    case 'inspect':
    case 'count':
    case 'flush':
    case 'failed':
    case 'by-session':
      return false;
    default:
      return assertNever(answer, 'answer');
  }
}

const PAGE_KINDS: readonly unknown[] = [ANSWER.scan, SCAN_WITH_HASHES, SCAN_WITH_COLLECTIONS];

function readPageWithVisits(reader: ByteReader): Answer {
  const visits = reader.varint();
  const page = [WITH_DOCUMENTS, ...PAGE_KINDS].includes(reader.peek()) ? readAnswer(reader) : undefined;
  if (page?.type !== 'scan') throw new MalformedBytes('only a scan page counts visits');
  return { visits, ...page };
}

function readPageWithDocuments(reader: ByteReader): Answer {
  const numbers = reader.lengthAndBytes();
  const page = PAGE_KINDS.includes(reader.peek()) ? readAnswer(reader) : undefined;
  if (page?.type !== 'scan') throw new MalformedBytes('only a scan page lists documents');
  const entries = page.entries.map((entry, i) => {
    const as = documentOf(numbers[i] ?? 0);
    return as === undefined ? entry : { as, ...entry };
  });
  return { ...page, entries };
}

function readTransactionAnswer(reader: ByteReader): Extract<Answer, { readonly type: 'transaction' }> {
  const more = reader.varint();
  if (more === 0) return { type: 'transaction', replies: null };
  const replies: KeyReply[] = [];
  for (let left = more - 1; left > 0; left--) {
    const isNested = reader.peek() === ANSWER.transaction || reader.peek() === SCRIPTED;
    const answer = isNested ? undefined : readAnswer(reader);
    if (answer === undefined) throw new MalformedBytes('a nested transaction');
    switch (answer.type) {
      case 'transaction':
      case 'by-session':
      case 'scan':
      case 'count':
      case 'flush':
        throw new MalformedBytes('the replies of a transaction are replies for keys');
      case 'failed':
        replies.push(asRejection(answer.error));
        break;
      default:
        replies.push(answer);
    }
  }
  return { type: 'transaction', replies };
}

/** Writes an optional value: the requested bytes, null if there are none, or undefined. */
function writeOptional(writer: ByteWriter, value: Uint8Array | null | undefined): void {
  writer.uint8(value === undefined ? 0 : value === null ? 1 : 2);
  if (value) writer.lengthAndBytes(value);
}

function readOptional<Name extends string>(reader: ByteReader, name: Name): { [Key in Name]?: Uint8Array | null } {
  const kind = reader.uint8();
  if (kind > 2) throw new MalformedBytes(`a value of unknown kind ${kind}`);
  const value = kind === 2 ? reader.lengthAndBytes() : null;
  return (kind === 0 ? {} : { [name]: value }) as { [Key in Name]?: Uint8Array | null };
}

function readCounts(reader: ByteReader): number[] {
  return Array.from({ length: DATABASES - 1 }, () => reader.varint());
}
