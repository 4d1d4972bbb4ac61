/**
 * Represents a stream entry ID such as `1700000000000-0`, with 64 bits of milliseconds and a 64-bit sequence number, as
 * one integer.
 */

const HALF_BITS = 64n;
export const MAX_HALF = 2n ** HALF_BITS - 1n;
export const MAX_ID = 2n ** (2n * HALF_BITS) - 1n;
const ID_BYTES = 16;
/** A shared scratch buffer. A DataView on each small array would give it off-heap memory. */
const BYTES = new Uint8Array(ID_BYTES);
const HALVES = new DataView(BYTES.buffer);

export const idOf = (ms: bigint, number: bigint): bigint => (ms << HALF_BITS) | number;
export const msOf = (id: bigint): bigint => id >> HALF_BITS;
export const idText = (id: bigint): string => `${msOf(id)}-${id & MAX_HALF}`;

/** Encodes an ID as bytes that sort in ID order. */
export function idBytes(id: bigint): Uint8Array {
  HALVES.setBigUint64(0, msOf(id));
  HALVES.setBigUint64(8, id & MAX_HALF);
  return BYTES.slice();
}

/** @param bytes Bytes that begin with an encoded ID. */
export function idIn(bytes: Uint8Array): bigint {
  for (let i = 0; i < ID_BYTES; i++) BYTES[i] = bytes[i] ?? 0;
  return idOf(HALVES.getBigUint64(0), HALVES.getBigUint64(8));
}

/** Works like `idText(idIn(bytes))`, without BigInt arithmetic for the usual IDs. */
export function idTextIn(bytes: Uint8Array): string {
  let [ms, number] = [0, 0];
  for (let i = 0; i < ID_BYTES / 2; i++) {
    ms = 256 * ms + (bytes[i] ?? 0);
    number = 256 * number + (bytes[ID_BYTES / 2 + i] ?? 0);
  }
  return Math.max(ms, number) <= Number.MAX_SAFE_INTEGER ? `${ms}-${number}` : idText(idIn(bytes));
}
