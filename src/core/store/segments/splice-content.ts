/**
 * This module defines what a splice puts in the place of its range. That is usually its value. A *filter* instead keeps
 * parts of the range, so that a removal in many places carries no text:
 *
 *   value := (dropped bytes (varint) | kept bytes (varint))+
 *
 * The rest of the range is dropped.
 */
import { ByteReader } from '../../../base/byte-reader.js';

export interface Splice {
  readonly key: Uint8Array;
  readonly offset: number;
  readonly value: Uint8Array;
  readonly removedBytes: number;
  readonly isFilter?: true;
}

export function insertedBytesOf({ value, isFilter }: Pick<Splice, 'value' | 'isFilter'>): number {
  if (isFilter !== true) return value.length;
  let bytes = 0;
  for (const reader = new ByteReader(value); reader.remaining > 0; bytes += reader.varint()) reader.varint();
  return bytes;
}

/** @param readRange Returns the bytes that the splice replaces. */
export function insertedBy(splice: Pick<Splice, 'value' | 'isFilter'>, readRange: () => Uint8Array): Uint8Array {
  if (splice.isFilter !== true) return splice.value;
  const [range, content] = [readRange(), new Uint8Array(insertedBytesOf(splice))];
  const reader = new ByteReader(splice.value);
  for (let from = 0, to = 0; reader.remaining > 0;) {
    from += reader.varint();
    for (let left = reader.varint(); left > 0; left--) content[to++] = range[from++]!;
  }
  return content;
}
