/** This module formats and parses human-readable amounts and durations. */

export function formatBytes(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let amount = bytes;
  let unit = 0;
  while (amount >= 1024 && unit < units.length - 1) {
    amount /= 1024;
    unit++;
  }
  return `${unit === 0 ? amount : amount.toFixed(1)} ${units[unit]}`;
}

/** A pattern for digits, which may be grouped in threes, with a fraction and an exponent. */
export const NUMBER = String.raw`((?:[1-9]\d{0,2}(?:[,_ ']\d{3})+|\d+)(?:\.\d+)?(?:e\+?\d+)?|\.\d+)`;
/** In many countries, 20.000 is twenty thousand. */
export const AMBIGUOUS = /^[1-9]\d{0,2}\.\d{3}$/;
const SIZE = new RegExp(String.raw`^\s*${NUMBER} ?(?:([kmgt])(?:i?b|i)?|b|bytes?)?\s*$`, 'i');

export const numberOf = (digits: string | undefined): number => Number(digits?.replaceAll(/[,_ ']/g, ''));
export const powerOf = (prefix: string | undefined): number => (prefix ? 'kmgt'.indexOf(prefix.toLowerCase()) + 1 : 0);

/**
 * Parses a size such as 1048576, 512mb, 8GiB or 2G. Every unit is a power of 1,024. Returns undefined unless the text is
 * clearly a size within the safe integers.
 */
export function parseBytes(text: string): number | undefined {
  const [, digits, prefix] = SIZE.exec(text) ?? [];
  if (digits === undefined || (prefix === undefined && AMBIGUOUS.test(digits))) return undefined;
  const bytes = prefix === undefined ? numberOf(digits) : Math.floor(numberOf(digits) * 1024 ** powerOf(prefix));
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}

export function formatDuration(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 2 * 86_400) return `${Math.floor(seconds / 3600)} h`;
  return `${Math.floor(seconds / 86_400)} d`;
}

/** Formats a number for display, such as "0.5", "12" or "1,200". */
export function amount(value: number): string {
  return value.toLocaleString('en-US', value >= 100 ? { maximumFractionDigits: 0 } : { maximumSignificantDigits: 3 });
}

/** Formats a sum of money, such as "$0.02" or "$1,200". */
export function dollars(value: number): string {
  const digits = Number.isInteger(value) || value >= 10 ? 0 : 2;
  return `$${value.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits })}`;
}

/** The duration units, longest first, which is the order in which they must be written. */
const UNITS: readonly (readonly [RegExp, number])[] = [
  [/^(?:w|weeks?)$/, 7 * 86_400_000],
  [/^(?:d|days?)$/, 86_400_000],
  [/^(?:h|hrs?|hours?)$/, 3_600_000],
  [/^(?:m|mins?|minutes?)$/, 60_000],
  [/^(?:s|secs?|seconds?)$/, 1_000],
  [/^(?:ms|msecs?|milliseconds?)$/, 1],
];

const DURATION = /^(?:\d+(?:\.\d+)? ?[a-z]+ ?)+$/;

/**
 * Parses a duration written as numbers with units, such as 500ms, 5s, 1.5h, 1h30m or 2 hours.
 *
 * Returns whole milliseconds, or undefined if the text is not a duration or exceeds the safe integers.
 */
export function durationMs(text: string): number | undefined {
  const typed = text.trim();
  if (!DURATION.test(typed)) return undefined;
  let ms = 0;
  let last = -1;
  for (const [, number, name = ''] of typed.matchAll(/(\d+(?:\.\d+)?) ?([a-z]+)/g)) {
    const index = UNITS.findIndex(([names]) => names.test(name));
    if (index <= last) return undefined; // The unit is unknown or repeated.
    last = index;
    ms += Number(number) * (UNITS[index]?.[1] ?? 0);
  }
  return Number.isSafeInteger(Math.round(ms)) ? Math.round(ms) : undefined;
}
