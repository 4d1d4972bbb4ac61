/**
 * Reports a program's hits and misses to the requesting node, and the keys that it has read without declaring them.
 *
 *   result := 7(1 byte) hits(varint) misses(varint) count(varint) key(length, bytes)* result
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { ByteSlab, EMPTY_BYTES } from '../../base/bytes.js';
import { appended, NO_ITEMS } from '../../base/short-lists.js';

/** No other result begins with this byte. */
const LOOKUPS_TAG = 7;

export interface LookupReport {
  readonly hits: number;
  readonly misses: number;
  readonly undeclaredKeys: readonly Uint8Array[];
}

const SLAB = new ByteSlab();
const scratch = new ByteWriter(64);

/** Prepends the report to a result. Returns the result unchanged if nothing was looked up. */
export function withLookups(result: Uint8Array, { hits, misses, undeclaredKeys }: LookupReport): Uint8Array {
  if (hits + misses === 0) return result;
  scratch.clear();
  scratch.uint8(LOOKUPS_TAG).varint(hits).varint(misses).varint(undeclaredKeys.length);
  for (const key of undeclaredKeys) scratch.lengthAndBytes(key);
  const at = scratch.length;
  const bytes = scratch.moveTo(SLAB.take(at + result.length), 0);
  bytes.set(result, at);
  return bytes;
}

/** Returns what `withLookups` prepends, for a result that is too large to be copied. */
export function lookupsHeader(report: LookupReport): Uint8Array {
  return withLookups(EMPTY_BYTES, report);
}

/**
 * Reverses `withLookups`, and returns views of `bytes`. Returns undefined if there is no report.
 * @throws MalformedBytes
 */
export function splitLookups(bytes: Uint8Array): (LookupReport & { readonly result: Uint8Array }) | undefined {
  if (bytes[0] !== LOOKUPS_TAG) return undefined;
  const reader = new ByteReader(bytes, 1);
  const hits = reader.varint();
  const misses = reader.varint();
  let undeclaredKeys: readonly Uint8Array[] = NO_ITEMS;
  for (let left = reader.varint(); left > 0; left--) undeclaredKeys = appended(undeclaredKeys, reader.lengthAndBytes());
  return { hits, misses, undeclaredKeys, result: reader.raw(reader.remaining) };
}
