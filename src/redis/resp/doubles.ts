/** Parses and formats doubles as Redis does. */
import { hexToDecimal } from '../../protocol/number-values.js';

/** Matches most scores. */
const SHORT_DECIMAL = /^-?\d{1,20}(?:\.\d{1,30})?$/;
const DECIMAL = /^[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?$/i;
const INFINITE = /^([+-]?)inf(?:inity)?$/i;

/** Parses a double. Returns undefined if the text is not a number, or overflows or underflows. */
export function parseDouble(written: string): number | undefined {
  if (SHORT_DECIMAL.test(written)) return Number(written);
  const [, sign] = INFINITE.exec(written) ?? [];
  if (sign !== undefined) return sign === '-' ? -Infinity : Infinity;
  const text = hexToDecimal(written);
  if (!DECIMAL.test(text)) return undefined;
  const value = Number(text);
  const underflows = value === 0 && /^[^e]*[1-9]/i.test(text);
  return Number.isFinite(value) && !underflows ? value : undefined;
}

/** Integers below this are written in plain notation. */
const MAX_PLAIN = 2 ** 52;
/** The most zeros that are written before switching to an exponent. */
const MAX_ZEROS = 7;

/**
 * Returns the shortest text that parses to the same number. It switches to an exponent at other thresholds than
 * JavaScript does.
 */
export function doubleText(value: number): string {
  if (!Number.isFinite(value)) return value < 0 ? '-inf' : 'inf';
  if (Number.isInteger(value) && Math.abs(value) < MAX_PLAIN) return String(value);
  if (Math.abs(value) >= 0.001 && Math.abs(value) < 10_000) return String(value);
  const [mantissa = '', exponent] = Math.abs(value).toExponential().split('e');
  const digits = mantissa.replace('.', '');
  const power = Number(exponent);
  const sign = value < 0 ? '-' : '';
  /** The number of zeros after the digits or, if negative, the number of digits after the decimal point. */
  const zeros = power - digits.length + 1;
  if (zeros >= 0 && power < digits.length + MAX_ZEROS) return sign + digits + '0'.repeat(zeros);
  if (zeros < 0 && (zeros > -MAX_ZEROS || Math.abs(power) < 4)) {
    const integerPart = power < 0 ? '0' : digits.slice(0, power + 1);
    const fraction = power < 0 ? '0'.repeat(-power - 1) + digits : digits.slice(power + 1);
    return `${sign}${integerPart}.${fraction}`;
  }
  return `${sign}${mantissa}e${power < 0 ? '-' : '+'}${Math.abs(power)}`;
}
