/** Parses the numbers of `estimate` as people type them. Each function throws INVALID_ARGUMENT for its flag. */
import { AMBIGUOUS, formatBytes, NUMBER, numberOf, parseBytes, powerOf } from '../../base/amounts.js';
import { invalid } from '../../base/errors.js';

const RATE = new RegExp(String.raw`^\s*${NUMBER} ?([km]?)(?: ?(?:/s|/sec|rps|qps|ops))?\s*$`, 'i');
const PERCENTAGE = /^\s*(0|[1-9]\d*(?:\.\d+)?) ?%?\s*$/;
const PRICE = new RegExp(String.raw`^\s*\$?${NUMBER}\s*$`);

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

export function parseSize(flag: string, text: string, example: string, min: number, max: number): number {
  const bytes = parseBytes(text) ?? NaN;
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
