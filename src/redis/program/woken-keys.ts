/**
 * Reports to the requesting node the keys on which a program's pushes have woken blocked clients, so that it can delay
 * the reply until those are served (docs/internals/blocking.md, I56).
 *
 *   result := 6(1 byte) count(varint) key(length, bytes)* result
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { LIMITS } from '../../base/limits.js';

/** No other result begins with this byte. */
const WOKEN_TAG = 6;
/** Further keys are left out, so that the result still fits a forwarding link. */
const MAX_KEY_BYTES = 16 * 1024;

/**
 * Returns whether the command may use a reserved key. A wait queue serves one client at a time, so producers that waited
 * for it would be limited to that rate.
 */
export function onlyPushes({ name }: { readonly name: string }): boolean {
  return name === 'rpush' || name === 'lpush' || name === 'zadd';
}

/** Leaves a result unchanged if copying it would take too long. */
export function withWokenKeys(result: Uint8Array, woken: Iterable<Uint8Array>): Uint8Array {
  let bytes = 0;
  const keys = [...woken].filter(({ length }) => (bytes += length + 2) <= MAX_KEY_BYTES);
  if (keys.length === 0 || result.length > LIMITS.maxFieldBytes) return result;
  const writer = new ByteWriter().uint8(WOKEN_TAG).varint(keys.length);
  for (const key of keys) writer.lengthAndBytes(key);
  return writer.raw(result).finishView();
}

/** Reverses `withWokenKeys`, and returns views of `bytes`. Returns undefined if no key is reported. */
export function splitWokenKeys(
  bytes: Uint8Array,
): { readonly keys: readonly Uint8Array[]; readonly result: Uint8Array } | undefined {
  if (bytes[0] !== WOKEN_TAG) return undefined;
  const reader = new ByteReader(bytes.subarray(1));
  const keys: Uint8Array[] = [];
  for (let left = reader.varint(); left > 0; left--) keys.push(reader.lengthAndBytes());
  return { keys, result: reader.raw(reader.remaining) };
}
