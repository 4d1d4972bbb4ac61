/** This module handles numeric values: first decimal fractions, then 64-bit integers. */
import { ByteSlab, toLatin1 } from '../base/bytes.js';

/** The number of decimal places to which sums are exact, so that 1 - 1.1 is -0.1 and not -0.10000000000000009. */
const DECIMAL_PLACES = 17;
const UNIT = 10n ** BigInt(DECIMAL_PLACES);
/** The maximum exponent, which matches the range of numbers in other systems. */
const MAX_EXPONENT = 308;
/** The maximum length of a number, as in Redis. Parsing time grows faster than linearly with the length. */
export const MAX_LENGTH = 5 * 1024;
/** The exclusive upper bound of all numbers, in units. */
const UPPER_BOUND = 10n ** BigInt(MAX_EXPONENT + 1 + DECIMAL_PLACES);
const DECIMAL = /^([+-]?)(\d*)(?:\.(\d*))?(?:e([+-]?\d{1,4}))?$/i;

/** Parses a decimal into units of 10^-17, rounding the rest. Returns undefined if the text is not a number. */
export function parseDecimal(text: string): bigint | undefined {
  if (text.length > MAX_LENGTH) return undefined;
  const [, sign, integerPart = '', fraction = '', exponentText = '0'] = DECIMAL.exec(text) ?? [];
  const exponent = Number(exponentText);
  if (sign === undefined || integerPart + fraction === '' || Math.abs(exponent) > MAX_EXPONENT) return undefined;
  const shift = DECIMAL_PLACES + exponent - fraction.length;
  const digits = BigInt(integerPart + fraction);
  const units = shift >= 0 ? digits * 10n ** BigInt(shift) : divideRounded(digits, 10n ** BigInt(-shift));
  if (units >= UPPER_BOUND) return undefined;
  return sign === '-' ? -units : units;
}

const HEXADECIMAL = /^([+-]?)0x([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d{1,4}))?$/i;

/** Converts a hexadecimal number of C, such as `0x1.8p3`, to the same number in decimal. Other text is returned as it is. */
export function hexToDecimal(text: string): string {
  const match = text.length > MAX_LENGTH ? null : HEXADECIMAL.exec(text);
  const [, sign, integerPart = '', fraction = '', exponent = '0'] = match ?? [];
  if (sign === undefined || integerPart + fraction === '') return text;
  const digits = BigInt(`0x${integerPart}${fraction}`);
  const shift = BigInt(Number(exponent) - 4 * fraction.length);
  return shift >= 0n ? `${sign}${digits << shift}` : `${sign}${digits * 5n ** -shift}e${shift}`;
}

export function formatDecimal(units: bigint): string {
  const size = units < 0n ? -units : units;
  const fraction = (size % UNIT).toString().padStart(DECIMAL_PLACES, '0').replace(/0+$/, '');
  const text = `${size / UNIT}${fraction === '' ? '' : `.${fraction}`}`;
  return units < 0n ? `-${text}` : text;
}

function divideRounded(value: bigint, by: bigint): bigint {
  return (value + by / 2n) / by;
}

const MIN = -(2n ** 63n);
const MAX = 2n ** 63n - 1n;
const SLAB = new ByteSlab();
const MAX_INTEGER_LENGTH = 20;
const CANONICAL = /^(0|-?[1-9][0-9]*)$/;

/**
 * Decodes a value that increment works on: the canonical decimal text of a signed 64-bit integer.
 *
 * Returns undefined if `value` is not an integer, has leading zeros or a redundant sign, or exceeds 64 bits.
 */
export function decodeInteger(value: Uint8Array): bigint | undefined {
  if (value.length === 0 || value.length > MAX_INTEGER_LENGTH) return undefined;
  const text = toLatin1(value);
  if (!CANONICAL.test(text)) return undefined;
  const integer = BigInt(text);
  return isInt64(integer) ? integer : undefined;
}

export function encodeInteger(integer: bigint): Uint8Array {
  return SLAB.fromLatin1(integer.toString());
}

export function isInt64(integer: bigint): boolean {
  return integer >= MIN && integer <= MAX;
}
