/**
 * Encodes what a staged program needs for commands on the whole keyspace (docs/internals/whole-keyspace.md). Only a
 * node whose cluster has database locks sends the scope, and those commands are refused without it.
 *
 *   program := 133(1 byte) prefixes slots? program
 *   slots   := own listed scanned                     each a list of ranges
 *   result  := 9(1 byte) count(varint) database(1 byte)* result
 */
import { ByteReader, readByteStrings, readList } from '../../base/byte-reader.js';
import { ByteWriter, writeByteStrings } from '../../base/byte-writer.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import type { SlotRange } from '../../base/slots.js';

const SCOPE_TAG = 133;
const FLUSHED_TAG = 9;

/** The slots that a node's Redis Cluster port covers in a count, in KEYS and in SCAN (client/slot-owners.ts). */
export type PortSlots = Readonly<Record<'own' | 'listed' | 'scanned', readonly SlotRange[]>>;

export interface ClientScope {
  /** The key prefixes to which the user is restricted, if any. */
  readonly prefixes: readonly Uint8Array[];
  /** Set at the Redis Cluster port. */
  readonly slots?: PortSlots | undefined;
}

export function encodeClientScope({ prefixes, slots }: ClientScope): Uint8Array {
  const writer = new ByteWriter().uint8(SCOPE_TAG);
  writeByteStrings(writer, prefixes);
  writer.uint8(Number(slots !== undefined));
  for (const ranges of slots === undefined ? [] : [slots.own, slots.listed, slots.scanned]) {
    writer.varint(ranges.length);
    for (const { first, last } of ranges) writer.varint(first).varint(last);
  }
  return writer.written();
}

/** @throws MalformedBytes */
export function splitClientScope(bytes: Uint8Array): { readonly scope?: ClientScope; readonly program: Uint8Array } {
  if (bytes[0] !== SCOPE_TAG) return { program: bytes };
  const reader = new ByteReader(bytes, 1);
  const ranges = (): readonly SlotRange[] =>
    readList(reader, () => ({ first: reader.varint(), last: reader.varint() }));
  const prefixes = readByteStrings(reader);
  const slots = reader.uint8() === 0 ? undefined : { own: ranges(), listed: ranges(), scanned: ranges() };
  return { scope: { prefixes, slots }, program: reader.raw(reader.remaining) };
}

/** Returns the bytes that precede the result of a program that has flushed these databases. */
export function flushedHeader(databases: readonly number[]): Uint8Array {
  return databases.length === 0 ? EMPTY_BYTES : Uint8Array.of(FLUSHED_TAG, databases.length, ...databases);
}

export function splitFlushed(bytes: Uint8Array): { readonly flushed: readonly number[]; readonly result: Uint8Array } {
  if (bytes[0] !== FLUSHED_TAG) return { flushed: [], result: bytes };
  const end = 2 + (bytes[1] ?? 0);
  return { flushed: [...bytes.subarray(2, end)], result: bytes.subarray(end) };
}
