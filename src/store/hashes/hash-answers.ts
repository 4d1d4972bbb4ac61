/**
 * This module encodes the reply to a hash query as the bytes of a value, so that it is transferred like a value,
 * however large it is:
 *
 *   fields := (0(1 byte) | length + 1(varint) value)*      in the order of the requested names; 0: there is no such field
 *   all    := fields, as encoded by fields.ts
 *   any    := kind(1 byte) (all | the value of a string)     0: a string; else one more than the number of its kind (collection.ts)
 *   page   := from(varint) fields                           where the next page begins; 0: this is the last one
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { ByteSlab, EMPTY_BYTES } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { type Collection, collectionNumber, collectionOf } from '../collection.js';
import { copyBytes, varintBytes, writeVarint } from '../segments/record.js';
import type { FieldQuery } from '../requests.js';
import {
  bucketAt,
  bucketCount,
  bucketsWith,
  FIRST_PAGE_BUCKET,
  pageTagOf,
  ROOT_BUCKET,
  ROOT_FIELD,
} from './bucket-tables.js';
import { scanPositionOf, SCAN_END, type Stretch, stretchAt } from './buckets.js';
import { type Field, FieldCursor, fieldsIn } from './fields.js';
import { type BucketSource, BucketMissing } from './hash-draft.js';

export interface HashPage {
  readonly next: number;
  readonly fields: readonly Field[];
}

/** The maximum overhead of a reply beyond its values. */
const ANSWER_BYTES = 16;
const ROOT_CODE = ROOT_FIELD.charCodeAt(0);
/** The allocator for replies, which are short-lived. */
const SLAB = new ByteSlab();

export function encodeValues(values: readonly (Uint8Array | undefined)[]): Uint8Array {
  let bytes = 0;
  for (const value of values) bytes += value === undefined ? 1 : varintBytes(value.length + 1) + value.length;
  const answer = SLAB.take(bytes);
  let at = 0;
  for (const value of values) {
    at = writeVarint(answer, at, value === undefined ? 0 : value.length + 1);
    if (value === undefined) continue;
    copyBytes(value, answer, at);
    at += value.length;
  }
  return answer;
}

/** Returns the buckets that a reply needs. For a page it is only the first, because the page may end there. */
export function bucketsFor(hash: BucketSource, question: FieldQuery): Iterable<number> {
  switch (question.type) {
    case 'fields':
      return bucketsWith(hash, question.names);
    case 'all':
    case 'any':
      // No answer holds more.
      if (hash.valueBytes > LIMITS.maxValueBytes) return [];
      return Array.from({ length: bucketCount(hash) }, (_, index) => bucketAt(hash, index));
    case 'some':
      return [stretchAt(question.at, hash.buckets).bucket];
    case 'page':
      return question.from < SCAN_END ? stretchesAt(hash, question.from).map(({ bucket }) => bucket) : [];
  }
}

/** @param of The kind of collection, or undefined for a string. */
export function encodeAny(of: Collection | undefined, value: Uint8Array): Uint8Array {
  const answer = new Uint8Array(1 + value.length);
  answer[0] = of === undefined ? 0 : 1 + collectionNumber(of);
  answer.set(value, 1);
  return answer;
}

/** Decodes an `any` reply. The value is a view of the input. */
export function anyIn(answer: Uint8Array): { readonly of: Collection | undefined; readonly value: Uint8Array } {
  const [kind = 0] = answer;
  return { of: kind === 0 ? undefined : collectionOf(kind - 1), value: answer.subarray(1) };
}

/**
 * Decodes the values as views, in the order of the requested names.
 * @param answer The reply, or null if the key does not exist.
 */
export function valuesIn(answer: Uint8Array | null, names: number): readonly (Uint8Array | null)[] {
  const values = new Array<Uint8Array | null>(names).fill(null);
  if (answer === null) return values;
  const reader = new ByteReader(answer);
  for (let i = 0; i < names; i++) {
    const more = reader.varint();
    if (more > 0) values[i] = reader.raw(more - 1);
  }
  return values;
}

/** Returns the bucket of each table that covers a scan position. */
function stretchesAt({ buckets, pageBuckets }: BucketSource, position: number): readonly Stretch[] {
  const ofFields = stretchAt(position, buckets);
  if (pageBuckets === 0) return [ofFields];
  const { bucket, start, end } = stretchAt(position, pageBuckets);
  const both = [ofFields, { bucket: FIRST_PAGE_BUCKET + bucket, start, end }];
  return Math.min(end, ofFields.end) < SCAN_END ? both : [...both, { bucket: ROOT_BUCKET, start: position, end }];
}

/**
 * @param isSortedSet Whether it is a sorted set. Its root may have taken over the members since the scan began,
 *   so it is on the last page even if the collection has become one record.
 * @throws BucketMissing
 */
export function encodePage(hash: BucketSource, from: number, limit: number, isSortedSet: boolean): Uint8Array {
  const writer = new ByteWriter(1024);
  let position = from;
  let count = 0;
  while (position < SCAN_END && count < limit && writer.length < LIMITS.maxScanPageBytes) {
    const stretches = stretchesAt(hash, position);
    const contents = stretches.map(({ bucket }) => hash.readIntact(bucket));
    if (contents.includes(undefined)) {
      if (position === from) throw new BucketMissing();
      break;
    }
    const next = Math.min(...stretches.map(({ end }) => end));
    for (const [i, { bucket, start, end }] of stretches.entries()) {
      const fields = contents[i] ?? EMPTY_BYTES;
      // The rest of a bucket belongs to other steps, or was returned when there were more buckets.
      const isPartial = start < position || end > next;
      for (const cursor = new FieldCursor(fields); cursor.next();) {
        if (isPartial && !(isSortedSet && bucketCount(hash) === 1 && cursor.name[0] === ROOT_CODE)) {
          const at = scanPositionOf(bucket < ROOT_BUCKET ? hash.tagOf(cursor.name) : (pageTagOf(cursor.name) ?? 0));
          if (at < position || at >= next) continue;
        }
        writer.raw(fields.subarray(cursor.start, cursor.end));
        count++;
      }
    }
    position = next;
  }
  return pageOf(position >= SCAN_END ? 0 : position, writer.written());
}

export function pageOf(next: number, fields: Uint8Array): Uint8Array {
  return new ByteWriter(fields.length + ANSWER_BYTES).varint(next).raw(fields).finish();
}

/**
 * Decodes a page, whose fields are views of the input.
 * @param answer The reply, or null if the key does not exist.
 */
export function pageIn(answer: Uint8Array | null): HashPage {
  if (answer === null) return { next: 0, fields: [] };
  const reader = new ByteReader(answer);
  const next = reader.varint();
  return { next, fields: fieldsIn(reader.raw(reader.remaining)) };
}
