/**
 * This module encodes the reply to a hash query as the bytes of a value, so that it is transferred like a value,
 * however large it is:
 *
 *   fields := (0(1 byte) | length + 1(varint) value)*      in the order of the requested names; 0: there is no such field
 *             [(expiry time | 0)(varint)*]                  for a hash that may have expiring fields
 *   all    := fields, as encoded by fields.ts
 *   any    := kind(1 byte) (all | the value of a string)     0: a string; 1 + the number of a collection; 128 + that of a document
 *   page   := from(varint) fields                           where the next page begins; 0: this is the last one
 */
import { ByteReader } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { ByteSlab, concatBytes, EMPTY_BYTES } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import { varintBytes, writeVarint } from '../../../base/varint.js';
import { type FieldQuery, SCAN_END } from '../../../protocol/requests.js';
import { copyBytes } from '../../../protocol/codecs/field-bytes.js';
import {
  bucketAt,
  bucketCount,
  bucketsWith,
  FIRST_PAGE_BUCKET,
  pageTagOf,
  ROOT_BUCKET,
  ROOT_FIELD,
} from './bucket-tables.js';
import { scanPositionOf, type ScanRange, scanRangeAt } from './buckets.js';
import { unexpired } from './field-expiry.js';
import { type Field, FieldCursor, fieldsIn } from '../../../protocol/fields.js';
import { type BucketSource, BucketMissing } from './collection-draft.js';
import { stubAt, stubsIn, tagAt } from './overflow.js';

export interface HashPage {
  readonly next: number;
  readonly fields: readonly Field[];
}

/** The maximum overhead of a reply beyond its values. */
const REPLY_OVERHEAD_BYTES = 16;
const ROOT_CODE = ROOT_FIELD.charCodeAt(0);
/** The allocator for replies, which are short-lived. */
const SLAB = new ByteSlab();

/** A value, or the parts of one that has overflow records. */
export type StoredValue = Uint8Array | readonly Uint8Array[];

export function lengthOf(value: StoredValue): number {
  return value instanceof Uint8Array ? value.length : value.reduce((sum, { length }) => sum + length, 0);
}

export function encodeValues(
  values: readonly (StoredValue | undefined)[],
  expiryTimes?: readonly (number | undefined)[],
): Uint8Array {
  let bytes = 0;
  if (expiryTimes !== undefined) for (const atMs of expiryTimes) bytes += varintBytes(encodedTime(atMs));
  for (const value of values) bytes += value === undefined ? 1 : varintBytes(lengthOf(value) + 1) + lengthOf(value);
  const answer = SLAB.take(bytes);
  let at = 0;
  for (const value of values) {
    at = writeVarint(answer, at, value === undefined ? 0 : lengthOf(value) + 1);
    if (value instanceof Uint8Array) at = writePart(answer, at, value);
    else if (value !== undefined) for (const part of value) at = writePart(answer, at, part);
  }
  if (expiryTimes !== undefined) for (const atMs of expiryTimes) at = writeVarint(answer, at, encodedTime(atMs));
  return answer;
}

const encodedTime = (atMs = Infinity): number => (atMs === Infinity ? 0 : atMs);

/** Encodes a reply to a query for these fields. */
export function encodeNamedFields(
  fields: readonly (
    | { readonly value: Uint8Array | undefined; readonly expiresAtMs?: number | undefined }
    | undefined
  )[],
): Uint8Array {
  const expires = fields.some((field) => field?.expiresAtMs !== undefined);
  return encodeValues(
    fields.map((field) => field?.value),
    expires ? fields.map((field) => field?.expiresAtMs) : undefined,
  );
}

function writePart(answer: Uint8Array, at: number, part: Uint8Array): number {
  copyBytes(part, answer, at);
  return at + part.length;
}

/** Returns the names to which a query is restricted within its buckets, if it is. */
export function namesIn(query: FieldQuery): readonly Uint8Array[] | undefined {
  return query.type === 'fields' ? query.names : undefined;
}

/**
 * Encodes the fields of the bucket at a scan position. Of those with overflow records it includes only one.
 * @throws BucketMissing
 */
export function encodeSample(hash: BucketSource, at: number): Uint8Array {
  const fields = hash.read(scanRangeAt(at, hash.buckets).bucket) ?? EMPTY_BYTES;
  if (hash.overflowBytes === 0) return SLAB.copyOf(fields);
  const stubs = stubsIn(fields);
  const stub = stubs[at % stubs.length];
  const parts = stub === undefined ? [] : hash.piecesOf(stub)?.slice();
  if (parts === undefined) throw new BucketMissing();
  for (const cursor = new FieldCursor(fields); cursor.next();)
    if (!cursor.isStub) parts.push(fields.subarray(cursor.start, cursor.end));
  return concatBytes(parts);
}

/** Returns the buckets that a reply needs. For a page it is only the first, because the page may end there. */
export function bucketsFor(hash: BucketSource, query: FieldQuery): Iterable<number> {
  switch (query.type) {
    case 'fields':
      return bucketsWith(hash, query.names);
    case 'all':
    case 'any':
      // No reply can be this large.
      if (hash.valueBytes > LIMITS.maxAssembledBytes) return [];
      return Array.from({ length: bucketCount(hash) }, (_, index) => bucketAt(hash, index));
    case 'some':
      return [scanRangeAt(query.at, hash.buckets).bucket];
    case 'page':
      return query.from < SCAN_END ? scanRangesAt(hash, query.from).map(({ bucket }) => bucket) : [];
  }
}

/**
 * Decodes the values as views, in the order of the requested names.
 * @param answer The reply, or null if the key does not exist.
 */
export function decodeValues(answer: Uint8Array | null, names: number): readonly (Uint8Array | null)[] {
  return readValues(answer && new ByteReader(answer), names);
}

/** Works like `decodeValues`, and includes the expiry times. */
export function decodeNamedFields(
  answer: Uint8Array | null,
  names: readonly Uint8Array[],
): readonly (Field | undefined)[] {
  const reader = answer && new ByteReader(answer);
  const values = readValues(reader, names.length);
  return names.map((name, i) => {
    const value = values[i];
    const expiresAtMs = reader !== null && reader.remaining > 0 ? reader.varint() || undefined : undefined;
    return value ? { name, value, expiresAtMs } : undefined;
  });
}

function readValues(reader: ByteReader | null, names: number): readonly (Uint8Array | null)[] {
  const values = new Array<Uint8Array | null>(names).fill(null);
  if (reader === null) return values;
  for (let i = 0; i < names; i++) {
    const more = reader.varint();
    if (more > 0) values[i] = reader.raw(more - 1);
  }
  return values;
}

/** Returns the bucket of each table that covers a scan position. */
function scanRangesAt({ buckets, pageBuckets }: BucketSource, position: number): readonly ScanRange[] {
  const fieldRange = scanRangeAt(position, buckets);
  if (pageBuckets === 0) return [fieldRange];
  const { bucket, start, end } = scanRangeAt(position, pageBuckets);
  const both = [fieldRange, { bucket: FIRST_PAGE_BUCKET + bucket, start, end }];
  return Math.min(end, fieldRange.end) < SCAN_END ? both : [...both, { bucket: ROOT_BUCKET, start: position, end }];
}

/**
 * @param isSortedSet Whether it is a sorted set. Its root may have taken over the members since the scan began,
 *   so it is on the last page even if the collection has become one record.
 * @throws BucketMissing
 */
export function encodePage(
  hash: BucketSource,
  from: number,
  limit: number,
  isSortedSet: boolean,
  nowMs = 0,
): Uint8Array {
  const parts: Uint8Array[] = [];
  let [position, count, bytes] = [from, 0, 0];
  while (position < SCAN_END && count < limit && bytes < LIMITS.maxScanPageBytes) {
    const step = scanStep(hash, position, isSortedSet);
    if (step === undefined && position === from) throw new BucketMissing();
    if (step === undefined) break;
    for (const part of step.parts) parts.push(part);
    bytes += lengthOf(step.parts);
    count += step.count;
    position = step.next;
  }
  const kept = hash.sweep === undefined ? parts : [unexpired(concatBytes(parts), nowMs)];
  return concatBytes([pageOf(position >= SCAN_END ? 0 : position, EMPTY_BYTES), ...kept]);
}

/**
 * Returns the encoded fields from a position to the end of a bucket, or to the first large element, so that a page
 * stays bounded. Returns undefined if they are not available.
 */
function scanStep(
  hash: BucketSource,
  position: number,
  isSortedSet: boolean,
): { readonly parts: readonly Uint8Array[]; readonly count: number; readonly next: number } | undefined {
  const ranges = scanRangesAt(hash, position);
  const contents = ranges.map(({ bucket }) => hash.readIntact(bucket));
  if (contents.includes(undefined)) return undefined;
  const positionOf = (bucket: number, cursor: FieldCursor): number => {
    if (bucket === ROOT_BUCKET || (isSortedSet && bucketCount(hash) === 1 && cursor.name[0] === ROOT_CODE))
      return SCAN_END - 1;
    return scanPositionOf(bucket < ROOT_BUCKET ? tagAt(cursor, hash) : (pageTagOf(cursor.name) ?? 0));
  };
  let next = Math.min(...ranges.map(({ end }) => end));
  for (const [i, { bucket }] of hash.overflowBytes === 0 ? [] : ranges.entries()) {
    for (const cursor = new FieldCursor(contents[i] ?? EMPTY_BYTES); cursor.next();) {
      const isLarge = cursor.isStub && stubAt(cursor).sizeBytes > LIMITS.largeElementBytes;
      if (isLarge && positionOf(bucket, cursor) >= position) next = Math.min(next, positionOf(bucket, cursor) + 1);
    }
  }
  const parts: Uint8Array[] = [];
  let count = 0;
  for (const [i, { bucket, start, end }] of ranges.entries()) {
    const fields = contents[i] ?? EMPTY_BYTES;
    // The rest of a bucket belongs to other steps, or was returned when there were more buckets.
    const isPartial = start < position || end > next;
    if (!isPartial && hash.overflowBytes === 0) {
      parts.push(fields);
      for (const cursor = new FieldCursor(fields); cursor.next();) count++;
      continue;
    }
    for (const cursor = new FieldCursor(fields); cursor.next();) {
      const at = isPartial ? positionOf(bucket, cursor) : position;
      if (at < position || at >= next) continue;
      const pieces = cursor.isStub ? hash.piecesOf(stubAt(cursor)) : [fields.subarray(cursor.start, cursor.end)];
      if (pieces === undefined) return undefined;
      for (const piece of pieces) parts.push(piece);
      count++;
    }
  }
  return { parts, count, next };
}

export function pageOf(next: number, fields: Uint8Array): Uint8Array {
  return new ByteWriter(fields.length + REPLY_OVERHEAD_BYTES).varint(next).raw(fields).finish();
}

/**
 * Decodes a page, whose fields are views of the input.
 * @param answer The reply, or null if the key does not exist.
 */
export function decodePage(answer: Uint8Array | null): HashPage {
  if (answer === null) return { next: 0, fields: [] };
  const reader = new ByteReader(answer);
  const next = reader.varint();
  return { next, fields: fieldsIn(reader.raw(reader.remaining)) };
}
