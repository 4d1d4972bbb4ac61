/** This module implements arithmetic: `increment` for 64-bit integers, and `add` for decimal fractions. */
import { fromLatin1, toLatin1 } from '../../../base/bytes.js';
import {
  decodeInteger,
  encodeInteger,
  formatDecimal,
  hexToDecimal,
  isInt64,
  MAX_LENGTH,
  parseDecimal,
} from '../../../protocol/number-values.js';
import { rejected, type Rejection } from '../../../protocol/replies.js';
import type { StoredEntry } from '../segments/stored-entry.js';
import type { HexRule, ValueWriteCommand } from './command.js';

const KIND = { increment: 4, add: 12 } as const;
/** The length of the longest 64-bit integer, including its sign. */
const INTEGER_BYTES = 20;
/**
 * The extra length allowed for a decimal sum, which exceeds its two operands by at most one digit and the zeros between
 * them.
 */
const DECIMAL_BYTES = 330;

const NOT_AN_INTEGER = 'the value is not a 64-bit decimal integer; set the key to one first';
const NOT_A_DECIMAL = 'the value is not a decimal number; set the key to one first';

export const increment = {
  kinds: [KIND.increment],
  writes: 'value',
  writtenBytes: () => INTEGER_BYTES,
  replyBytes: () => 0,
  decide(keys, { key, delta }) {
    const before = keys.findString(key);
    const value = incremented(before === undefined ? undefined : digitsIn(keys.segments.entry), delta);
    if (typeof value !== 'bigint') return value;
    return { type: 'increment', value, version: keys.put(key, encodeInteger(value), before?.expiresAtMs ?? Infinity) };
  },
  encode(writer, { key, delta }) {
    writer.uint8(KIND.increment).lengthAndBytes(key).int64(delta);
  },
  decode: (reader) => ({ type: 'increment', key: reader.lengthAndBytes(), delta: reader.int64() }),
} satisfies ValueWriteCommand<'increment'>;

export const add = {
  kinds: [KIND.add],
  writes: 'value',
  writtenBytes: ({ delta }, before) => before + delta.length + DECIMAL_BYTES,
  replyBytes: () => 0,
  decide(keys, { key, delta }) {
    const before = keys.findString(key);
    const value = added(before === undefined ? undefined : digitsIn(keys.segments.entry), delta, keys);
    if (typeof value !== 'string') return value;
    return { type: 'add', value, version: keys.put(key, fromLatin1(value), before?.expiresAtMs ?? Infinity) };
  },
  encode(writer, { key, delta }) {
    writer.uint8(KIND.add).lengthAndBytes(key).lengthAndBytes(fromLatin1(delta));
  },
  decode: (reader) => ({ type: 'add', key: reader.lengthAndBytes(), delta: toLatin1(reader.lengthAndBytes()) }),
} satisfies ValueWriteCommand<'add'>;

/** Returns the value's bytes or, if it is too long to be a number, just enough of them to show that. */
function digitsIn(entry: Pick<StoredEntry, 'value' | 'valueBytes' | 'part'>): Uint8Array {
  return entry.valueBytes > MAX_LENGTH ? entry.part(0, MAX_LENGTH + 1) : entry.value();
}

/**
 * Returns whether an addition was refused because the stored value is not a number, rather than because of its result.
 */
export function isNotNumberError(message: string): boolean {
  return message === NOT_AN_INTEGER || message === NOT_A_DECIMAL;
}

/** Returns `before` plus `delta`, or a rejection. `before` is undefined for a missing key, which counts as 0. */
export function incremented(before: Uint8Array | undefined, delta: bigint): bigint | Rejection {
  const current = before === undefined ? 0n : decodeInteger(before);
  if (current === undefined) {
    return rejected('INVALID_ARGUMENT', NOT_AN_INTEGER);
  }
  const value = current + delta;
  return isInt64(value) ? value : rejected('INVALID_ARGUMENT', `${current} + ${delta} does not fit 64 bits`);
}

/**
 * Like `incremented`, for decimal numbers.
 * @param delta A valid number (`add.check`).
 */
export function added(before: Uint8Array | undefined, delta: string, rule?: HexRule): string | Rejection {
  const text = before === undefined ? '0' : toLatin1(before);
  const decimal = hexToDecimal(text);
  const current = decimal !== text && rule?.admitHex() === false ? undefined : parseDecimal(decimal);
  if (current === undefined) return rejected('INVALID_ARGUMENT', NOT_A_DECIMAL);
  const sum = formatDecimal(current + (parseDecimal(delta) ?? 0n));
  // The sum must be valid input for the next increment.
  if (parseDecimal(sum) === undefined) return rejected('INVALID_ARGUMENT', 'the sum is too large');
  return sum;
}
