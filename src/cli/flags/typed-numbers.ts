/** Parses the numbers of `estimate` as people type them. Each function throws INVALID_ARGUMENT for its flag. */
import { formatBytes } from '../../base/amounts.js';
import { invalid } from '../../base/errors.js';

/** Digits, which may be grouped in threes, with a fraction and an exponent. */
const NUMBER = String.raw`((?:[1-9]\d{0,2}(?:[,_ ']\d{3})+|\d+)(?:\.\d+)?(?:e\+?\d+)?|\.\d+)`;
const RATE = new RegExp(String.raw`^\s*${NUMBER} ?([km]?)(?: ?(?:/s|/sec|rps|qps|ops))?\s*$`, 'i');
const SIZE = new RegExp(String.raw`^\s*${NUMBER} ?(?:([kmgt])(?:i?b|i)?|b|bytes?)?\s*$`, 'i');
const PERCENTAGE = /^\s*(0|[1-9]\d*(?:\.\d+)?) ?%?\s*$/;
const PRICE = new RegExp(String.raw`^\s*\$?${NUMBER}\s*$`);
/** In many countries, 20.000 is twenty thousand. */
const AMBIGUOUS = /^[1-9]\d{0,2}\.\d{3}$/;

const numberOf = (digits: string | undefined): number => Number(digits?.replaceAll(/[,_ ']/g, ''));
const powerOf = (prefix: string | undefined): number => (prefix ? 'kmgt'.indexOf(prefix.toLowerCase()) + 1 : 0);

function checked(flag: string, text: string, value: number, expected: string, max = Number.MAX_SAFE_INTEGER): number {
  if (value <= max) return value;
  throw invalid(`--${flag} is "${text}"; it must be ${expected}`);
}

export function parseRate(flag: string, text: string): number {
  const [, digits = '', prefix] = RATE.exec(text) ?? [];
  const isClear = digits !== '' && (prefix !== '' || !AMBIGUOUS.test(digits));
  const rate = isClear ? numberOf(digits) * 1000 ** powerOf(prefix) : NaN;
  return checked(flag, text, Number(rate.toPrecision(15)), 'requests per second, like 20000, 20,000 or 20k');
}

/** As in all of dcache's settings, a kb is 1,024 bytes. Returns undefined unless the text is clearly a size. */
export function sizeIn(text: string): number | undefined {
  const [, digits, prefix] = SIZE.exec(text) ?? [];
  if (digits === undefined) return undefined;
  const amount = numberOf(digits);
  if (prefix !== undefined) return Math.floor(amount * 1024 ** powerOf(prefix));
  return Number.isInteger(amount) && !AMBIGUOUS.test(digits) ? amount : undefined;
}

export function parseSize(flag: string, text: string, example: string, min: number, max: number): number {
  const bytes = sizeIn(text) ?? NaN;
  return checked(
    flag,
    text,
    bytes < min ? NaN : bytes,
    `a size like ${example}, from ${formatBytes(min)} to ${formatBytes(max)}`,
    max,
  );
}

export function parsePercentage(flag: string, text: string, max: number): number {
  return checked(flag, text, numberOf(PERCENTAGE.exec(text)?.[1]), `a percentage like 25%, of at most ${max}`, max);
}

export function parsePrice(flag: string, text: string): number {
  return checked(flag, text, numberOf(PRICE.exec(text)?.[1]), 'a number of dollars, like 2.30 or 0');
}
