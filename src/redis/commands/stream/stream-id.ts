/** Parses stream IDs and ranges of them. */
import { idOf, MAX_HALF, MAX_ID } from '../../../core/types/stream-id.js';
import { CommandError } from '../../definition/command.js';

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
