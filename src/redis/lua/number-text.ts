/** Formats numbers as C does: exactly and rounding half to even, which JavaScript does not. */

/** Returns the cost in steps of formatting a number. The smaller a fraction is, the more digits it has. */
export function formattingSteps(value: number): number {
  if (isPlain(value) || !Number.isFinite(value)) return 2;
  return Math.abs(value) < 1 ? FRACTION_STEPS - Math.log2(Math.abs(value)) / 4 : FRACTION_STEPS;
}

const FRACTION_STEPS = 40;

function isPlain(value: number): boolean {
  return Number.isInteger(value) && Math.abs(value) < 1e14;
}

/** Formats a number as `print` and `..` do. */
export function numberToText(value: number): string {
  if (isPlain(value)) return Object.is(value, -0) ? '-0' : String(value);
  return formatGeneral(value, 14);
}

/**
 * Formats a number like "%.*g".
 * @param keepsZeros The # flag.
 */
export function formatGeneral(value: number, precision: number, keepsZeros = false): string {
  if (!Number.isFinite(value)) return formatNonFinite(value);
  const digits = Math.max(1, precision);
  const [mantissa = '0', exponentText = '0'] = formatExponential(value, digits - 1).split('e');
  const exponent = Number(exponentText);
  const isShort = exponent >= -4 && exponent < digits;
  const text = isShort ? fixed(value, digits - 1 - exponent) : mantissa;
  const kept = keepsZeros || !text.includes('.') ? text : text.replace(/\.?0+$/, '');
  return isShort ? kept : `${kept}e${exponentText}`;
}

/** Formats a number like "%.*e". */
export function formatExponential(value: number, precision: number): string {
  if (!Number.isFinite(value)) return formatNonFinite(value);
  const { sign, digits, point } = decimalOf(value);
  let exponent = value === 0 ? 0 : point - 1;
  let rounded = round(digits, precision + 1);
  if (rounded.length > precision + 1) {
    rounded = rounded.slice(0, -1);
    exponent++;
  }
  const fraction = precision === 0 ? '' : `.${rounded.slice(1)}`;
  const size = String(Math.abs(exponent)).padStart(2, '0');
  return `${sign}${rounded.slice(0, 1)}${fraction}e${exponent < 0 ? '-' : '+'}${size}`;
}

/** Formats a number like "%.*f". */
export function fixed(value: number, precision: number): string {
  if (!Number.isFinite(value)) return formatNonFinite(value);
  const { sign, digits, point } = decimalOf(value);
  // A leading zero receives a carry from rounding.
  const integerPart = point > 0 ? `0${digits.slice(0, point).padEnd(point, '0')}` : '0';
  const fraction = point > 0 ? digits.slice(point) : '0'.repeat(-point) + digits;
  const rounded = round(integerPart + fraction, integerPart.length + precision);
  const at = rounded.length - precision;
  const text = rounded.slice(0, at).replace(/^0+(?=\d)/, '');
  return precision === 0 ? sign + text : `${sign}${text}.${rounded.slice(at)}`;
}

function formatNonFinite(value: number): string {
  if (Number.isNaN(value)) return '-nan'; // x86 prints 0/0 with a sign.
  return value < 0 ? '-inf' : 'inf';
}

const BITS = new DataView(new ArrayBuffer(8));

/** Returns all decimal digits of a number, whose value is 0.DIGITS times ten to the power of `point`. */
function decimalOf(value: number): { sign: string; digits: string; point: number } {
  const sign = value < 0 || Object.is(value, -0) ? '-' : '';
  if (value === 0) return { sign, digits: '0', point: 1 };
  BITS.setFloat64(0, Math.abs(value));
  const bits = BITS.getBigUint64(0);
  const power = Number(bits >> 52n);
  const mantissa = power === 0 ? bits : (bits & 0xfffffffffffffn) | 0x10000000000000n;
  const exponent = Math.max(power, 1) - 1075;
  if (exponent >= 0) {
    const digits = (mantissa << BigInt(exponent)).toString();
    return { sign, digits, point: digits.length };
  }
  // m / 2^n is m * 5^n / 10^n.
  const digits = (mantissa * 5n ** BigInt(-exponent)).toString();
  return { sign, digits, point: digits.length + exponent };
}

/** Rounds to the first `count` digits. The result has one more digit if the rounding carries. */
function round(digits: string, count: number): string {
  if (digits.length <= count) return digits.padEnd(count, '0');
  if (count < 0) return '';
  const kept = digits.slice(0, count);
  const rest = digits.slice(count);
  const isHalf = /^50*$/.test(rest);
  const isOdd = Number(kept.at(-1) ?? 0) % 2 === 1;
  if (rest < '5' || (isHalf && !isOdd)) return kept;
  return (BigInt(`0${kept}`) + 1n).toString().padStart(count, '0');
}
