/**
 * This module implements reads of one key: `get` returns its value or a part of it, and `inspect` its metadata. They
 * appear in the log only as parts of transactions.
 */
import { LIMITS } from '../../../base/limits.js';
import { BucketMissing } from '../collections/collection-draft.js';
import { unexpired } from '../collections/field-expiry.js';
import { encodePage, encodeSample, encodeValues, lengthOf } from '../collections/hash-answers.js';
import { encodeAny } from '../../../protocol/codecs/any-value.js';
import { decodeFieldQuery, encodeFieldQuery } from '../../../protocol/codecs/hash-codec.js';
import type { StoredCollection } from '../collections/stored-collection.js';
import { documentNumber, documentOf } from '../../../protocol/data-types.js';
import { type ReadReply, rejected, wrongType } from '../../../protocol/replies.js';
import { tooLongToRead } from '../../../protocol/request-checks.js';
import { borrowsValue, type ByteRange, type FieldQuery } from '../../../protocol/requests.js';
import type { KeyReadCommand } from './command.js';
import { timeLeftMs, wallExpiry } from './write-options.js';

const KIND = { get: 15, inspect: 16, 'get-hash': 20, 'inspect-as-use': 40 } as const;
/** This flag shares a byte with the number of a document's kind. */
const HAS_RANGE = 1;
const DOCUMENT_SHIFT = 1;
const NOT_FOUND: Extract<ReadReply, { readonly type: 'inspect' }> = {
  type: 'inspect',
  found: false,
  version: 0,
  valueBytes: 0,
  ttlMs: null,
  expiresAtMs: null,
};

export const get = {
  kinds: [KIND.get, KIND['get-hash']],
  writes: 'nothing',
  writtenBytes: () => 0,
  replyBytes({ range, hash }, before) {
    // The size of single fields does not follow from that of the collection.
    if (hash?.type === 'fields') return 0;
    if (hash?.type === 'any') return before + 1;
    if (range === undefined) return before;
    const [from, end] = partOf(before, range);
    return end - from;
  },
  decide(keys, request, nowMs) {
    const { key, range, pin, hash, isNoTouch, ifLarge, as } = request;
    const present = keys.find(key);
    if (present === undefined) {
      if (isNoTouch !== true) keys.segments.onMiss(key);
      return { type: 'get', value: null, version: 0 };
    }
    if (isNoTouch !== true) keys.onHit();
    const { entry } = keys.segments;
    const { collection, version } = entry;
    const held = collection ?? entry.document;
    if (hash?.type !== 'any' && held !== (hash === undefined ? as : (hash.of ?? 'hash'))) return wrongType(held);
    if (collection === undefined && entry.valueBytes > LIMITS.maxAssembledBytes) {
      const { maxValueBytes } = keys.segments.limiter;
      const [from, end] = partOf(entry.valueBytes, (hash === undefined && range) || { first: 0, last: -1 });
      if (end - from > maxValueBytes)
        return rejected('VALUE_TOO_LARGE', tooLongToRead(end - from, maxValueBytes).message);
    }
    const isWhole = hash?.type === 'all' || hash?.type === 'any';
    if (isWhole && collection !== undefined && entry.valueBytes > LIMITS.maxAssembledBytes) {
      const message = `the collection has ${entry.valueBytes} bytes, and at most ${LIMITS.maxAssembledBytes} can be read in one request`;
      return rejected('VALUE_TOO_LARGE', `${message}: read it in parts, with HSCAN or LRANGE`);
    }
    const takesMemory = hash === undefined ? entry.mayHaveCompressedPages : hash.type === 'all';
    if (takesMemory && ifLarge === 'describe' && entry.valueBytes > LIMITS.largeValueBytes)
      return { type: 'inspect', found: true, version, valueBytes: entry.valueBytes, ttlMs: null, expiresAtMs: null };
    const wallMs = keys.segments.clockAt(nowMs) - keys.clockOffsetMs;
    if (isWhole && entry.hasExpiringFields) {
      const value = unexpired(entry.copyOfValue(), wallMs);
      return { type: 'get', value: hash.type === 'any' ? encodeAny(collection, value) : value, version };
    }
    if (hash?.type === 'any') return { type: 'get', value: encodeAny(held, entry.value()), version };
    if (hash !== undefined && hash.type !== 'all') return answerQuery(keys.segments.hashes.found(key), hash, wallMs);
    if (range !== undefined) {
      const [from, end] = partOf(entry.valueBytes, range);
      return { type: 'get', value: entry.part(from, end), version };
    }
    if (
      pin === true &&
      entry.valueBytes > (borrowsValue(request) ? LIMITS.borrowedValueBytes : LIMITS.largeValueBytes)
    ) {
      return { type: 'pinned', value: entry.pin(), version };
    }
    return { type: 'get', value: entry.copyOfValue(), version };
  },
  encode(writer, { key, range, hash, as }) {
    if (hash !== undefined) {
      writer.uint8(KIND['get-hash']).lengthAndBytes(key);
      return encodeFieldQuery(writer, hash);
    }
    writer
      .uint8(KIND.get)
      .lengthAndBytes(key)
      .uint8((range === undefined ? 0 : HAS_RANGE) | (documentNumber(as) << DOCUMENT_SHIFT));
    if (range !== undefined) writer.int64(BigInt(range.first)).int64(BigInt(range.last));
  },
  decode(reader, kind) {
    const key = reader.lengthAndBytes();
    if (kind === KIND['get-hash']) return { type: 'get', key, hash: decodeFieldQuery(reader) };
    const options = reader.uint8();
    const as = documentOf(options >> DOCUMENT_SHIFT);
    if ((options & HAS_RANGE) === 0) return as === undefined ? { type: 'get', key } : { type: 'get', key, as };
    const first = Number(reader.int64());
    return { type: 'get', key, range: { first, last: Number(reader.int64()) }, ...(as && { as }) };
  },
} satisfies KeyReadCommand<'get'>;

export const inspect = {
  kinds: [KIND.inspect, KIND['inspect-as-use']],
  writes: 'nothing',
  writtenBytes: () => 0,
  replyBytes: () => 0,
  decide(keys, { key, opens, isUse, isNoTouch }, nowMs) {
    const present = keys.find(key);
    const countsAsUse = (opens ?? isUse) === true && isNoTouch !== true;
    if (present === undefined) {
      if (countsAsUse) keys.segments.onMiss(key);
      const absence = opens === true ? keys.segments.values.keyEvents?.watch.misses.absenceOf(key) : undefined;
      return absence === undefined ? NOT_FOUND : { absence, ...NOT_FOUND };
    }
    if (countsAsUse) keys.onHit();
    const { version } = present;
    const ttlMs = timeLeftMs(present.expiresAtMs, nowMs);
    const { valueBytes, collection, document: as } = keys.segments.entry;
    const expiresAtMs = wallExpiry(present.expiresAtMs, keys.clockOffsetMs);
    // The objects are literals, because scripts inspect every key and spreading is slow.
    const type = 'inspect';
    const found = true;
    if (as !== undefined) return { type, found, version, valueBytes, ttlMs, expiresAtMs, as };
    if (collection === undefined) return { type, found, version, valueBytes, ttlMs, expiresAtMs };
    const reader = keys.segments.hashes.found(key);
    const expiredCount = reader.expiredCount(keys.segments.clockAt(nowMs) - keys.clockOffsetMs);
    const fieldCount = opens === true ? reader.fieldCount : reader.fieldCount - expiredCount;
    if (opens === true)
      return { type, found, version, valueBytes, ttlMs, expiresAtMs, fieldCount, of: collection, reader, expiredCount };
    if (collection === 'hash') return { type, found, version, valueBytes, ttlMs, expiresAtMs, fieldCount };
    return { type, found, version, valueBytes, ttlMs, expiresAtMs, fieldCount, of: collection };
  },
  encode(writer, { key, isUse }) {
    writer.uint8(KIND[isUse === true ? 'inspect-as-use' : 'inspect']).lengthAndBytes(key);
  },
  decode: (reader, kind) => ({
    type: 'inspect',
    key: reader.lengthAndBytes(),
    ...(kind !== KIND.inspect && { isUse: true }),
  }),
} satisfies KeyReadCommand<'inspect'>;

function answerQuery(
  stored: StoredCollection,
  query: Exclude<FieldQuery, { type: 'all' | 'any' }>,
  wallMs: number,
): ReadReply {
  const { version } = stored;
  if (query.type === 'some') return { type: 'get', value: unexpired(encodeSample(stored, query.at), wallMs), version };
  if (query.type === 'page') {
    return {
      type: 'get',
      value: encodePage(stored, query.from, query.limit, query.of === 'zset', wallMs),
      version,
    };
  }
  let bytes = 0;
  const expiryTimes = stored.sweep && query.names.map((name) => stored.expiryOf(name));
  const values = query.names.map((name, i) => {
    if ((expiryTimes?.[i] ?? Infinity) <= wallMs) return undefined;
    const value = bytes > LIMITS.maxAssembledBytes ? null : stored.storedValue(name);
    if (value === undefined) throw new BucketMissing();
    bytes += value === null ? 0 : lengthOf(value);
    return value ?? undefined;
  });
  if (bytes <= LIMITS.maxAssembledBytes) return { type: 'get', value: encodeValues(values, expiryTimes), version };
  return rejected('VALUE_TOO_LARGE', `the fields exceed ${LIMITS.maxAssembledBytes} bytes: request fewer at a time`);
}

/** Returns the start and the exclusive end of a range within a value of `valueBytes`. */
export function partOf(valueBytes: number, { first, last }: ByteRange): readonly [from: number, end: number] {
  const offsetOf = (index: number): number => (index < 0 ? Math.max(0, valueBytes + index) : index);
  const [from, to] = [offsetOf(first), offsetOf(last)];
  // As in Redis, an end before the first byte is clamped to it, unless the start lies after the end.
  if (from > to || (first < 0 && last < 0 && first > last)) return [0, 0];
  return [Math.min(from, valueBytes), Math.min(to + 1, valueBytes)];
}
