/**
 * Represents a stream entry ID such as `1700000000000-0`, with 64 bits of milliseconds and a 64-bit sequence number, as
 * one integer.
 */
import { CommandError } from '../exec/command.js';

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

export function invalidId(): CommandError {
  return new CommandError('ERR Invalid stream ID specified as stream command argument');
}

/** @param number The sequence number to use if only milliseconds are given. */
export function readId(bytes: Buffer, number = 0n): bigint {
  const [, ms, own] = /^(\d{1,20})(?:-(\d{1,20}))?$/.exec(bytes.toString('latin1')) ?? [];
  if (ms === undefined) throw invalidId();
  const [high, low] = [BigInt(ms), own === undefined ? number : BigInt(own)];
  if (high > MAX_HALF || low > MAX_HALF) throw invalidId();
  return idOf(high, low);
}

/** Parses an ID range. `-` and `+` are the minimum and maximum, and `(` makes a bound exclusive. */
export function readRange(start: Buffer, end: Buffer): readonly [from: bigint, to: bigint] {
  const isOpen = (bytes: Buffer): boolean => bytes.toString('latin1', 0, 1) === '(';
  const text = (bytes: Buffer): string => bytes.toString('latin1');
  const bound = (bytes: Buffer, number: bigint): bigint => {
    if (text(bytes) === '-') return 0n;
    if (text(bytes) === '+') return MAX_ID;
    return readId(isOpen(bytes) ? bytes.subarray(1) : bytes, number);
  };
  const from = bound(start, 0n) + (isOpen(start) ? 1n : 0n);
  const to = bound(end, MAX_HALF) - (isOpen(end) ? 1n : 0n);
  if (from > MAX_ID) throw new CommandError('ERR invalid start ID for the interval');
  if (to < 0n) throw new CommandError('ERR invalid end ID for the interval');
  return [from, to];
}
