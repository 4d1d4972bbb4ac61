/**
 * This module encodes the head record of a large collection, which describes its buckets. It starts like the head of a
 * large value (fragments.ts), with the number of all buckets in place of the number of fragments, and continues with
 * varints:
 *
 *   head   := fields weight stored bytes (bucket records)* [overflow] [sweep] [paging] [0 0 origin]
 *   paging := page buckets 0 (2 * page weight + is mixed) (0 | length + 1 root bucket)      from cluster version 8 on
 *   overflow := 0 1 overflow bytes next position                                         from cluster version 9 on
 *   sweep  := 1 1 due time position (soonest expiry | 0)                                 from cluster version 9 on
 *
 * bucket-records.ts describes how the bucket records are found.
 */
import { ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { decodeHeadValue, encodeHeadValue, HEAD_VALUE_BYTES } from '../segments/fragments.js';
import { RECORD_COLLECTION, type RecordView } from '../segments/record.js';
import type { HashCounts } from './bucket-sizes.js';
import { bucketCount } from './bucket-tables.js';
import { soonestExpiryIn, type SweepSchedule } from './field-expiry.js';

export interface HashHead extends HashCounts {
  /** The version of the bucket records. */
  readonly run: number;
  /** The total size of the bucket records. */
  readonly storedBytes: number;
  /** The record count of each multi-record bucket that was written before cluster version 5. */
  readonly pieces: ReadonlyMap<number, number>;
  /** The key that the buckets carry, if the collection has been renamed since they were created. */
  readonly origin: Uint8Array | undefined;
  /** The root bucket, if the head holds it. In a decoded head it is borrowed from the record. */
  readonly root: Uint8Array | undefined;
}

export const NO_PIECES: ReadonlyMap<number, number> = new Map();

const WRITER = new ByteWriter();
const START = new Uint8Array(HEAD_VALUE_BYTES);

/** Returns the encoded head, which is borrowed until the next call. */
export function encodeHashHead(head: HashHead): Uint8Array {
  const { run, pageBuckets, valueBytes, fieldCount, weight, storedBytes, pieces, root } = head;
  const writer = WRITER;
  writer.clear();
  writer.raw(encodeHeadValue({ version: run, count: bucketCount(head), valueBytes }, START));
  writer.varint(fieldCount).varint(weight).varint(storedBytes);
  if (pieces.size > 0) for (const [bucket, records] of pieces) writer.varint(bucket).varint(records);
  if (head.overflowBytes > 0) writer.varint(0).varint(1).varint(head.overflowBytes).varint(head.nextOverflow);
  if (head.sweep !== undefined) {
    const { dueMs, position, soonestMs } = head.sweep;
    writer.varint(1).varint(1).varint(dueMs).varint(position);
    writer.varint(soonestMs === Infinity ? 0 : soonestMs);
  }
  if (pageBuckets > 0) {
    writer.varint(pageBuckets).varint(0);
    writer.varint(2 * head.pageWeight + (head.isMixed ? 1 : 0));
    if (root === undefined) writer.varint(0);
    else writer.varint(root.length + 1).raw(root);
  }
  if (head.origin !== undefined) writer.varint(0).varint(0).raw(head.origin);
  return writer.written();
}

/** Decodes the value in `view`, which is the head of a collection or its lazy-free record. */
export function decodeHashHead(view: RecordView): HashHead {
  const { version: run, count, valueBytes } = decodeHeadValue(view);
  const reader = new ByteReader(view.bytes, view.keyEnd + HEAD_VALUE_BYTES, view.valueEnd);
  const fieldCount = reader.varint();
  const weight = reader.varint();
  const storedBytes = reader.varint();
  let pieces: Map<number, number> | undefined;
  let origin: Uint8Array | undefined;
  let root: Uint8Array | undefined;
  let sweep: SweepSchedule | undefined;
  let pageBuckets = 0;
  let paging = 0;
  let overflowBytes = 0;
  let nextOverflow = 0;
  while (reader.remaining > 0) {
    const first = reader.varint();
    const records = reader.varint();
    if (records > 1) (pieces ??= new Map()).set(first, records);
    else if (records === 1 && first === 1)
      sweep = { dueMs: reader.varint(), position: reader.varint(), soonestMs: reader.varint() || Infinity };
    else if (records === 1) [overflowBytes, nextOverflow] = [reader.varint(), reader.varint()];
    else if (first === 0) origin = new Uint8Array(reader.raw(reader.remaining));
    else {
      pageBuckets = first;
      paging = reader.varint();
      const length = reader.varint();
      if (length > 0) root = reader.raw(length - 1);
    }
  }
  return {
    run,
    buckets: pageBuckets === 0 ? count : count - 1 - pageBuckets,
    pageBuckets,
    isMixed: paging % 2 === 1,
    fieldCount,
    valueBytes,
    weight,
    pageWeight: Math.floor(paging / 2),
    overflowBytes,
    nextOverflow,
    sweep,
    storedBytes,
    pieces: pieces ?? NO_PIECES,
    origin,
    root,
  };
}

/** Returns when the hash whose first record is in `view` is due for a sweep, or Infinity for any other record. */
export function sweepDueMs(view: RecordView): number {
  if (!view.hasExpiringFields) return Infinity;
  try {
    return view.kind === RECORD_COLLECTION
      ? soonestExpiryIn(view.value())
      : (decodeHashHead(view).sweep?.dueMs ?? Infinity);
  } catch (error) {
    // The record has not been verified. Active expiry verifies one that is due.
    if (error instanceof MalformedBytes) return 0;
    throw error;
  }
}
