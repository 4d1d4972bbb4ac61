/** Implements `string.format`, which formats numbers and strings like C's printf. */
import type { Arguments } from './arguments.js';
import { formatExponential, fixed, formatGeneral, formattingSteps } from './number-text.js';

const DIRECTIVE = /%([-+ #0]*)(\d*)(?:\.(\d*))?(.?)/gs;
const MAX_DIGITS = 99;
const INT64 = 64;
const DIRECTIVE_STEPS = 8;
/** The number of digits written per step. */
const DIGITS_PER_STEP = 2;

interface Directive {
  readonly flags: string;
  readonly precision: number | undefined;
}

export function format(args: Arguments): string {
  const pattern = args.text(0);
  let at = 0;
  const text = pattern.replace(
    DIRECTIVE,
    (match: string, flags: string, width: string, digits: string | undefined, kind: string) => {
      if (match === '%%') return '%';
      if (width.length > 2 || (digits?.length ?? 0) > 2)
        throw args.machine.error('invalid format (width or precision too long)');
      if (flags.length > 5) throw args.machine.error('invalid format (repeated flags)');
      at++;
      args.machine.step(DIRECTIVE_STEPS);
      const precision = digits === undefined ? undefined : Math.min(Number(digits), MAX_DIGITS);
      const value = valueOf(args, at, kind, { flags, precision });
      args.machine.make(value.length);
      return padded(value, kind, flags, Number(width), precision);
    },
  );
  args.machine.make(text.length);
  return text;
}

function valueOf(args: Arguments, at: number, kind: string, { flags, precision }: Directive): string {
  const isAlternate = flags.includes('#');
  if (at >= args.count && /[ciduoxXeEfgGqs]/.test(kind)) throw args.argumentError(at, 'no value');
  switch (kind) {
    case 'c':
      return String.fromCharCode(args.integer(at) & 255);
    case 'd':
    case 'i':
      return signed(integerOf(args.number(at)), flags, precision);
    case 'u':
      return padDigits(unsignedOf(args.number(at)).toString(), precision);
    case 'o':
    case 'x':
    case 'X': {
      const value = unsignedOf(args.number(at));
      const text = padDigits(value.toString(kind === 'o' ? 8 : 16), precision);
      const prefixed = isAlternate && value !== 0n ? (kind === 'o' ? '0' : '0x') + text : text;
      return kind === 'X' ? prefixed.toUpperCase() : prefixed;
    }
    case 'e':
    case 'E':
    case 'f':
    case 'g':
    case 'G': {
      const number = args.number(at);
      args.machine.step(formattingSteps(number) + (precision ?? 0) / DIGITS_PER_STEP);
      const write = { e: formatExponential, f: fixed, g: formatGeneral }[kind.toLowerCase() as 'e' | 'f' | 'g'];
      const written = write(number, precision ?? 6, isAlternate);
      // With the flag # there is always a point.
      const hasPoint = !isAlternate || written.includes('.') || !Number.isFinite(number);
      const text = withSign(hasPoint ? written : written.replace(/(?=e|$)/, '.'), flags);
      return kind === 'E' || kind === 'G' ? text.toUpperCase() : text;
    }
    case 'q':
      return quoted(args.text(at));
    case 's':
      return args.text(at).slice(0, precision);
    default:
      throw args.machine.error(`invalid option '%${kind}' to 'format'`);
  }
}

function padded(value: string, kind: string, flags: string, width: number, precision: number | undefined): string {
  if (value.length >= width) return value;
  if (flags.includes('-')) return value.padEnd(width);
  const isInteger = 'diuoxX'.includes(kind);
  // Infinity is not padded with zeros.
  const isNumber = isInteger || (!'cqs'.includes(kind) && /\d/.test(value));
  if (!flags.includes('0') || !isNumber || (isInteger && precision !== undefined)) return value.padStart(width);
  const [lead = ''] = /^[-+ ]?(?:0[xX])?/.exec(value) ?? [];
  return lead + value.slice(lead.length).padStart(width - lead.length, '0');
}

/** Converts a number to a signed 64-bit integer as C does, including out-of-range numbers. */
export function integerOf(value: number): bigint {
  const isInRange = value >= -(2 ** 63) && value < 2 ** 63;
  return isInRange ? BigInt(Math.trunc(value)) : -(2n ** 63n);
}

/** Converts a number to an unsigned 64-bit integer as C does. Negative numbers wrap around. */
function unsignedOf(value: number): bigint {
  if (!(value >= 2 ** 63)) return BigInt.asUintN(INT64, integerOf(value));
  return value < 2 ** 64 ? BigInt(value) : 0n;
}

function signed(value: bigint, flags: string, precision: number | undefined): string {
  const digits = padDigits((value < 0n ? -value : value).toString(), precision);
  return withSign(value < 0n ? `-${digits}` : digits, flags);
}

function padDigits(digits: string, precision: number | undefined): string {
  return precision === 0 && digits === '0' ? '' : digits.padStart(precision ?? 0, '0');
}

function withSign(text: string, flags: string): string {
  if (text.startsWith('-')) return text;
  return (flags.includes('+') ? '+' : flags.includes(' ') ? ' ' : '') + text;
}

/** Quotes a string so that Lua reads it back unchanged. */
function quoted(text: string): string {
  const safe = text
    .replace(/["\\\n]/g, '\\$&')
    .replaceAll('\r', '\\r')
    .replaceAll('\0', '\\000');
  return `"${safe}"`;
}
