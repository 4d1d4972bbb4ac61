/** Values that are numbers: decimal fractions, and 64-bit integers behind them. */
import { fromLatin1, toLatin1 } from '../base/bytes.js';

/** Sums of decimal fractions as people write them, exact to 17 places: 1 - 1.1 is -0.1, not -0.10000000000000009. */
const PLACES = 17;
const UNIT = 10n ** BigInt(PLACES);
/** As far as the numbers of other systems reach. */
const MAX_EXPONENT = 308;
/** As Redis has it; time to read a number grows faster than its length. */
export const MAX_LENGTH = 5 * 1024;
/** Behind all numbers, in units. */
const END = 10n ** BigInt(MAX_EXPONENT + 1 + PLACES);
const DECIMAL = /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d{1,4}))?$/i;

/** In units of 10^-17, the rest rounded; undefined for what is not a number. */
export function parseDecimal(text: string): bigint | undefined {
  if (text.length > MAX_LENGTH) return undefined;
  const [, sign, whole = '', fraction = '', exponentText = '0'] = DECIMAL.exec(text) ?? [];
  const exponent = Number(exponentText);
  if (sign === undefined || whole + fraction === '' || Math.abs(exponent) > MAX_EXPONENT) return undefined;
  const shift = PLACES + exponent - fraction.length;
  const digits = BigInt(whole + fraction);
  const units = shift >= 0 ? digits * 10n ** BigInt(shift) : divideRounded(digits, 10n ** BigInt(-shift));
  if (units >= END) return undefined;
  return sign === '-' ? -units : units;
}

export function formatDecimal(units: bigint): string {
  const size = units < 0n ? -units : units;
  const fraction = (size % UNIT).toString().padStart(PLACES, '0').replace(/0+$/, '');
  const text = `${size / UNIT}${fraction === '' ? '' : `.${fraction}`}`;
  return units < 0n ? `-${text}` : text;
}

function divideRounded(value: bigint, by: bigint): bigint {
  return (value + by / 2n) / by;
}

const MIN = -(2n ** 63n);
const MAX = 2n ** 63n - 1n;
const LONGEST = 20;
const CANONICAL = /^(0|-?[1-9][0-9]*)$/;

/**
 * Values that increment works on: decimal text of a 64-bit signed integer, written exactly as we would write it.
 *
 * The integer, or undefined when `value` is not one, has leading zeros or signs, or is beyond 64 bits.
 */
export function decodeInteger(value: Uint8Array): bigint | undefined {
  if (value.length === 0 || value.length > LONGEST) return undefined;
  const text = toLatin1(value);
  if (!CANONICAL.test(text)) return undefined;
  const integer = BigInt(text);
  return isInt64(integer) ? integer : undefined;
}

export function encodeInteger(integer: bigint): Uint8Array {
  return fromLatin1(integer.toString());
}

export function isInt64(integer: bigint): boolean {
  return integer >= MIN && integer <= MAX;
}
