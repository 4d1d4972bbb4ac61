/**
 * From cluster version 9 on, a field that exceeds one record is stored in *overflow records* of its own, as in the
 * overflow pages of a B-tree. Its bucket holds a *stub* in its place, so changing a neighbour or splitting the bucket
 * neither reads nor rewrites the field. The concatenation of the overflow records is the encoded field (fields.ts).
 *
 *   stub := 128 + length of the prefix(1 byte) 0(1 byte) length of the rest(1 byte) prefix of the name rest [expiry]
 *   rest := tag of the name(4 bytes) length of the name(varint) size(varint) first record(varint) records(varint)
 *
 * A stub parses as a field whose first length is padded to two bytes, which that of no other field is. Stubs never leave
 * the store.
 */
import { ByteReader } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { bytesEqual } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import type { NameHash } from './bucket-tables.js';
import { encodeExpiry, encodeFields, type Field, fieldBytes, FieldCursor } from '../../../protocol/fields.js';

/** The name of a page fits, so the page table places a stub by its prefix. */
const PREFIX_BYTES = 64;
/** The record numbers from this one up to twice as much are those of overflow records. They are used cyclically. */
export const OVERFLOW_NUMBERS = 2 ** 29;

export interface Stub {
  readonly prefix: Uint8Array;
  readonly tag: number;
  readonly nameBytes: number;
  /** The size of the encoded field. */
  readonly sizeBytes: number;
  /** The position of the first record among `OVERFLOW_NUMBERS`. The others follow it. */
  readonly first: number;
  readonly records: number;
}

export function stubFor(field: Field, tag: number, first: number, records: number): Stub {
  const { name } = field;
  const prefix = name.subarray(0, PREFIX_BYTES);
  return { prefix, tag, nameBytes: name.length, sizeBytes: fieldBytes(field), first, records };
}

export function encodeStub({ prefix, tag, nameBytes, sizeBytes, first, records }: Stub): Uint8Array {
  const rest = new ByteWriter().int32(tag).varint(nameBytes).varint(sizeBytes).varint(first).varint(records).written();
  const lengths = Uint8Array.of(0x80 | prefix.length, 0, rest.length);
  return new ByteWriter().raw(lengths).raw(prefix).raw(rest).written();
}

/** Decodes the current field of a cursor for which `isStub` holds. */
export function stubAt({ name, value }: FieldCursor): Stub {
  const reader = new ByteReader(value);
  const [tag, nameBytes, sizeBytes] = [reader.int32(), reader.varint(), reader.varint()];
  return { prefix: name, tag, nameBytes, sizeBytes, first: reader.varint(), records: reader.varint() };
}

/** Returns the tag of the name of the current field or stub. */
export function tagAt(cursor: FieldCursor, hash: NameHash): number {
  return cursor.isStub ? stubAt(cursor).tag : hash.tagOf(cursor.name);
}

export function stubsIn(fields: Uint8Array): Stub[] {
  const stubs: Stub[] = [];
  for (const cursor = new FieldCursor(fields); cursor.next();) if (cursor.isStub) stubs.push(stubAt(cursor));
  return stubs;
}

/** Returns whether the stub's field may have this name. Only the overflow records prove it for a long name. */
export function mayMatchName({ prefix, nameBytes, tag }: Stub, name: Uint8Array, hash: NameHash): boolean {
  return nameBytes === name.length && bytesEqual(prefix, name.subarray(0, PREFIX_BYTES)) && tag === hash.tagOf(name);
}

export function overflowNumber(position: number): number {
  return OVERFLOW_NUMBERS + (position % OVERFLOW_NUMBERS);
}

export function numbersOf({ first, records }: Stub): readonly number[] {
  return Array.from({ length: records }, (_, i) => overflowNumber(first + i));
}

/**
 * Cuts a field into the values of its overflow records. A very large field is borrowed. Any other is copied, because it
 * may be a view of a record that is moved before the pieces are written.
 */
export function splitField(field: Field, pieceBytes: number): readonly Uint8Array[] {
  const { name, value } = field;
  const parts =
    fieldBytes(field) > LIMITS.largeValueBytes
      ? [
          new ByteWriter().varint(name.length).varint(value.length).written(),
          name,
          value,
          encodeExpiry(field.expiresAtMs),
        ]
      : [encodeFields([field])];
  const pieces: Uint8Array[] = [];
  for (const part of parts)
    for (let at = 0; at < part.length; at += pieceBytes) pieces.push(part.subarray(at, at + pieceBytes));
  return pieces;
}

export interface OverflowSource extends NameHash {
  /** Returns the borrowed values of a stub's records, or undefined unless they are all local and intact. */
  piecesOf(stub: Stub): readonly Uint8Array[] | undefined;
}

export interface OverflowField {
  readonly stub: Stub;
  /** The borrowed parts of the value. */
  readonly value: readonly Uint8Array[];
}

/**
 * Advances the cursor to the stub of the field with that name. Returns null if there is none, and undefined if records
 * that may hold the field are not available.
 */
export function findOverflow(
  cursor: FieldCursor,
  name: Uint8Array,
  source: OverflowSource,
): OverflowField | null | undefined {
  while (cursor.next()) {
    const stub = cursor.isStub ? stubAt(cursor) : undefined;
    if (stub === undefined || !mayMatchName(stub, name, source)) continue;
    const pieces = source.piecesOf(stub);
    if (pieces?.[0] === undefined) return undefined;
    const field = new FieldCursor(pieces[0]);
    field.next();
    let at = 0;
    const isNext = (part: Uint8Array): boolean => bytesEqual(part, name.subarray(at, (at += part.length)));
    if (rangeOf(pieces, field.nameStart, field.valueStart).every(isNext))
      return { stub, value: rangeOf(pieces, field.valueStart, field.valueEnd) };
  }
  return null;
}

/** Returns views of a range of the pieces' concatenation. */
function rangeOf(pieces: readonly Uint8Array[], from: number, to: number): readonly Uint8Array[] {
  const parts: Uint8Array[] = [];
  let at = 0;
  for (const piece of pieces) {
    if (at < to && at + piece.length > from) parts.push(piece.subarray(Math.max(0, from - at), to - at));
    at += piece.length;
  }
  return parts;
}
