/**
 * Encodes the pieces of a staged batch, which are stored in logs, images and snapshots from cluster version 10 on.
 *
 *   piece   := kind(1 byte) reservedBytes(varint) data(length, bytes) count(varint) (key version expiry)* keys database(1 byte)?
 *   planned := number(varint) isLast(1 byte) mayUseReserve(1 byte) totalBytes(varint) growthBytes(varint) piece(length, bytes)
 *
 * From cluster version 11 on, the kinds 3 to 5 are the kinds 0 to 2 with data in Brotli (RFC 7932). Only ecc mode has them.
 * From cluster version 17 on, a piece that flushes a database ends with its number.
 */
import { readByteStrings, readList, ByteReader } from '../../../base/byte-reader.js';
import { writeByteStrings, ByteWriter } from '../../../base/byte-writer.js';
import { readOneOf } from '../log/effects.js';
import type { SeenKey } from '../../../protocol/requests.js';

/**
 * A `step` ends a step, and has its encoded effects. The pieces before it have either the first `part`s of that
 * encoding, or the `value` of its only write, a set.
 */
const KINDS = ['step', 'part', 'value'] as const;
const FORMS = [false, true].flatMap((isCompressed) => KINDS.map((kind) => ({ kind, isCompressed })));

export type ExpiringKey = SeenKey & { readonly expiresAtMs: number };

export interface Piece {
  readonly kind: (typeof KINDS)[number];
  readonly isCompressed?: boolean;
  /** Its share of the growth of the data. */
  readonly reservedBytes: number;
  readonly data: Uint8Array;
  /** The keys that have no TTL while the batch is staged (I54 c). */
  readonly suspended: readonly ExpiringKey[];
  /** The keys that stay locked while the piece exists. */
  readonly keys: readonly Uint8Array[];
  /** The database, or ALL_DATABASES, that stays locked likewise, and is flushed before the piece is dropped (I191). */
  readonly clears?: number | undefined;
}

/** An encoded piece, with what a store needs to admit it. */
export interface PlannedPiece {
  readonly number: number;
  readonly isLast: boolean;
  readonly mayUseReserve: boolean;
  /** The approximate size of all pieces for this store, and the growth of its data. */
  readonly totalBytes: number;
  readonly growthBytes: number;
  readonly bytes: Uint8Array;
}

export function encodePiece({ kind, isCompressed, reservedBytes, data, suspended, keys, clears }: Piece): Uint8Array {
  const writer = new ByteWriter(keys.reduce((sum, { length }) => sum + length + 3, data.length + 32));
  writer
    .uint8(KINDS.indexOf(kind) + (isCompressed === true ? KINDS.length : 0))
    .varint(reservedBytes)
    .lengthAndBytes(data)
    .varint(suspended.length);
  for (const { key, version, expiresAtMs } of suspended) writer.lengthAndBytes(key).varint(version).varint(expiresAtMs);
  writeByteStrings(writer, keys);
  if (clears !== undefined) writer.uint8(clears);
  return writer.written();
}

/**
 * Decodes a piece into views of `bytes`.
 * @throws MalformedBytes
 */
export function decodePiece(bytes: Uint8Array): Piece {
  const reader = new ByteReader(bytes);
  return {
    ...readOneOf(reader, FORMS),
    reservedBytes: reader.varint(),
    data: reader.lengthAndBytes(),
    suspended: readList(reader, () => ({
      key: reader.lengthAndBytes(),
      version: reader.varint(),
      expiresAtMs: reader.varint(),
    })),
    keys: readByteStrings(reader),
    ...(reader.remaining > 0 && { clears: reader.uint8() }),
  };
}

export function writePlannedPiece(writer: ByteWriter, piece: PlannedPiece): void {
  writer.varint(piece.number).uint8(Number(piece.isLast)).uint8(Number(piece.mayUseReserve));
  writer.varint(piece.totalBytes).varint(piece.growthBytes).lengthAndBytes(piece.bytes);
}

export function readPlannedPiece(reader: ByteReader): PlannedPiece {
  return {
    number: reader.varint(),
    isLast: reader.uint8() === 1,
    mayUseReserve: reader.uint8() === 1,
    totalBytes: reader.varint(),
    growthBytes: reader.varint(),
    bytes: reader.lengthAndBytes(),
  };
}
