/** Doubles as Redis reads and writes them. */

/** Most scores. */
const SHORT_INTEGER = /^\d{1,20}$/;
const DECIMAL = /^[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?$/i;
const HEXADECIMAL = /^([+-]?)(0x[\da-f]+)$/i;
const INFINITE = /^([+-]?)inf(?:inity)?$/i;

/** Undefined: it is no number, or too large or too small for one. */
export function parseDouble(text: string): number | undefined {
  if (SHORT_INTEGER.test(text)) return Number(text);
  const [, sign, digits] = INFINITE.exec(text) ?? HEXADECIMAL.exec(text) ?? [];
  if (sign !== undefined) return (sign === '-' ? -1 : 1) * (digits === undefined ? Infinity : Number(digits));
  if (!DECIMAL.test(text)) return undefined;
  const value = Number(text);
  const isTooSmall = value === 0 && /^[^e]*[1-9]/i.test(text);
  return Number.isFinite(value) && !isTooSmall ? value : undefined;
}

/** Integers below it are written as such. */
const LARGEST_PLAIN = 2 ** 52;
/** So many zeros are written before there is an exponent. */
const MOST_ZEROS = 7;

/** The shortest text that is read as the same number. Where it has an exponent differs from what JavaScript does. */
export function doubleText(value: number): string {
  if (!Number.isFinite(value)) return value < 0 ? '-inf' : 'inf';
  if (Number.isInteger(value) && Math.abs(value) < LARGEST_PLAIN) return String(value);
  const [mantissa = '', exponent] = Math.abs(value).toExponential().split('e');
  const digits = mantissa.replace('.', '');
  const power = Number(exponent);
  const sign = value < 0 ? '-' : '';
  /** Zeros behind the digits; negative: so many digits are behind the point. */
  const zeros = power - digits.length + 1;
  if (zeros >= 0 && power < digits.length + MOST_ZEROS) return sign + digits + '0'.repeat(zeros);
  if (zeros < 0 && (zeros > -MOST_ZEROS || Math.abs(power) < 4)) {
    const whole = power < 0 ? '0' : digits.slice(0, power + 1);
    const fraction = power < 0 ? '0'.repeat(-power - 1) + digits : digits.slice(power + 1);
    return `${sign}${whole}.${fraction}`;
  }
  return `${sign}${mantissa}e${power < 0 ? '-' : '+'}${Math.abs(power)}`;
}
