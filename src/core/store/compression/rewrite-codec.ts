/**
 * This module encodes a rewrite for the log of raft mode:
 *
 *   rewrite := key(length, bytes) count(varint) record*
 *   record  := (0 | 1 number(4 bytes)) count(varint) (isCompressed(1 byte) value(length, bytes))+
 */
import { type ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import type { Rewrite, RewrittenRecord, StoredForm } from './record-compression.js';

export function encodeRewrite(writer: ByteWriter, { key, records }: Rewrite): void {
  writer.lengthAndBytes(key).varint(records.length);
  for (const { number, forms } of records) {
    if (number === undefined) writer.uint8(0);
    else writer.uint8(1).int32(number);
    writer.varint(forms.length);
    for (const { bytes, isCompressed } of forms) writer.uint8(Number(isCompressed)).lengthAndBytes(bytes);
  }
}

/** The key and values are views of the input. Throws MalformedBytes on invalid input. */
export function decodeRewrite(reader: ByteReader): Rewrite {
  const key = reader.lengthAndBytes();
  const records: RewrittenRecord[] = [];
  for (let left = reader.varint(); left > 0; left--) {
    const number = reader.uint8() === 0 ? undefined : reader.int32();
    const forms: StoredForm[] = [];
    for (let count = reader.varint(); count > 0; count--)
      forms.push({ isCompressed: reader.uint8() === 1, bytes: reader.lengthAndBytes() });
    if (forms.length === 0) throw new MalformedBytes('a rewritten record has no value');
    records.push({ number, forms });
  }
  return { key, records };
}
