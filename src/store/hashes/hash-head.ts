/**
 * This module encodes the head record of a large hash, which describes its buckets. It starts like the head of a large
 * value (fragments.ts), with the number of buckets in place of the number of fragments, and continues:
 *
 *   number of fields(varint) weight(varint) bytes of the records of buckets(varint) (bucket(varint) records(varint))* [0 0 home]
 *
 * bucket-records.ts describes how the bucket records are found.
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { decodeHeadValue, encodeHeadValue, HEAD_VALUE_BYTES } from '../segments/fragments.js';
import type { RecordView } from '../segments/record.js';

export interface HashHead {
  /** The version of the bucket records. */
  readonly run: number;
  readonly buckets: number;
  readonly fieldCount: number;
  /** The total size of the fields. */
  readonly valueBytes: number;
  /** The total size of the fields, with large fields counting less (hash-draft.ts). */
  readonly weight: number;
  /** The total size of the bucket records. */
  readonly storedBytes: number;
  /** The record count of each multi-record bucket that was written before cluster version 5. */
  readonly pieces: ReadonlyMap<number, number>;
  /** The key that the buckets carry, if the collection has been renamed since they were created. */
  readonly home: Uint8Array | undefined;
}

export const NO_PIECES: ReadonlyMap<number, number> = new Map();

export function encodeHashHead(head: HashHead): Uint8Array {
  const { run, buckets, valueBytes, fieldCount, weight, storedBytes, pieces } = head;
  const writer = new ByteWriter(64).raw(encodeHeadValue({ version: run, count: buckets, valueBytes }));
  writer.varint(fieldCount).varint(weight).varint(storedBytes);
  for (const [bucket, records] of pieces) writer.varint(bucket).varint(records);
  if (head.home !== undefined) writer.varint(0).varint(0).raw(head.home);
  return writer.finish();
}

/** Decodes the value in `view`, which is the head of a hash or its lazy-free record. */
export function decodeHashHead(view: RecordView): HashHead {
  const { version: run, count: buckets, valueBytes } = decodeHeadValue(view);
  const reader = new ByteReader(view.bytes.subarray(view.keyEnd + HEAD_VALUE_BYTES, view.valueEnd));
  const [fieldCount, weight, storedBytes] = [reader.varint(), reader.varint(), reader.varint()];
  let pieces = NO_PIECES;
  let home: Uint8Array | undefined;
  if (reader.remaining > 0) {
    const found = new Map<number, number>();
    while (reader.remaining > 0) {
      const [bucket, records] = [reader.varint(), reader.varint()];
      if (records === 0) home = new Uint8Array(reader.raw(reader.remaining));
      else found.set(bucket, records);
    }
    pieces = found;
  }
  return { run, buckets, fieldCount, valueBytes, weight, storedBytes, pieces, home };
}
