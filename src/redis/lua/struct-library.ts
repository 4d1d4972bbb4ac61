/**
 * Implements `struct`, which packs numbers and strings in C's memory layout according to a format with one letter per
 * value:
 *
 *   b h l i   integers of 1, 2, 8 and 4 bytes, or of the size that follows `i`; capitals are unsigned
 *   f d       floats of 4 and 8 bytes
 *   x c s     a padding byte; as many bytes as follow `c` (0: given by the preceding number); a zero-terminated string
 *   < > !     little-endian (the default); big-endian; align values to their size, up to the number that follows `!`
 */
import { Arguments, type Builtin } from './arguments.js';
import type { Machine } from './machine.js';
import { floatAt, floatBytes, integerAt, integerBytes } from './packed-numbers.js';
import { toNumber, type Value } from './values.js';

const OPTION_STEPS = 10;
const MAX_INTEGER_BYTES = 32;
const MAX_SIZE = 2 ** 31 - 1;
const MAX_RESULTS = 7_996;
const WORD_BYTES = 8;
const SIZES: Readonly<Partial<Record<string, number>>> = {
  b: 1,
  B: 1,
  h: 2,
  H: 2,
  l: 8,
  L: 8,
  f: 4,
  d: 8,
  x: 1,
  s: 0,
  ' ': 0,
  '<': 0,
  '>': 0,
  '!': 0,
};

interface Option {
  readonly letter: string;
  readonly size: number;
  /** The number of padding bytes before the value. */
  readonly padding: number;
  readonly isLittleEndian: boolean;
}

/** Parses a format one letter at a time. */
class Format {
  private readonly machine: Machine;
  private readonly text: string;
  private at = 0;
  private isLittleEndian = true;
  private alignment = 1;

  constructor(machine: Machine, text: string) {
    this.machine = machine;
    // As in C, a zero byte ends the format.
    [this.text = ''] = text.split('\0', 1);
  }

  /**
   * Returns the next option, or undefined at the end of the format.
   * @param index The offset at which the value would start.
   */
  next(index: number, unknown: (letter: string) => number): Option | undefined {
    const letter = this.text[this.at++];
    if (letter === undefined) return undefined;
    this.machine.step(OPTION_STEPS);
    const size = this.sizeOf(letter) ?? unknown(letter);
    const unit = Math.min(size, this.alignment);
    const padding = size === 0 || letter === 'c' ? 0 : (unit - (index & (unit - 1))) & (unit - 1);
    if (letter === '<' || letter === '>') this.isLittleEndian = letter === '<';
    if (letter === '!') this.alignment = this.powerOfTwo();
    return { letter, size, padding, isLittleEndian: this.isLittleEndian };
  }

  private sizeOf(letter: string): number | undefined {
    if (letter === 'c') return this.number(1);
    if (letter !== 'i' && letter !== 'I') return SIZES[letter];
    const size = this.number(4);
    if (size <= MAX_INTEGER_BYTES) return size;
    throw this.machine.error(`integral size ${size} is larger than limit of ${MAX_INTEGER_BYTES}`);
  }

  private powerOfTwo(): number {
    const alignment = this.number(WORD_BYTES);
    if (alignment > 0 && (alignment & (alignment - 1)) === 0) return alignment;
    throw this.machine.error(`alignment ${alignment} is not a power of 2`);
  }

  private number(defaultValue: number): number {
    const digits = /^\d*/.exec(this.text.slice(this.at, this.at + 20))?.[0] ?? '';
    this.at += digits.length;
    const number = digits === '' ? defaultValue : Number(digits);
    if (number > MAX_SIZE) throw this.machine.error('integral size overflow');
    return number;
  }
}

function unknownOptionHandler(args: Arguments) {
  return (letter: string): never => {
    throw args.argumentError(0, `invalid format option '${letter}'`);
  };
}

function withEndianness(bytes: string, isLittleEndian: boolean): string {
  return isLittleEndian ? [...bytes].reverse().join('') : bytes;
}

/** Converts a number to a 64-bit integer as C does, including out-of-range numbers. */
function toInt64(value: number): number {
  if (value >= 2 ** 64) return 0;
  return value >= -(2 ** 63) ? Math.trunc(value) : -(2 ** 63);
}

const pack: Builtin = ({ machine, values }) => {
  // As in Redis, a missing value is nil.
  const args = new Arguments(machine, 'pack', values.length === 0 ? values : [...values, undefined]);
  const format = new Format(machine, args.text(0));
  const unknown = unknownOptionHandler(args);
  const parts: string[] = [];
  let index = 0;
  let at = 1;
  for (let option = format.next(index, unknown); option; option = format.next(index, unknown)) {
    const { letter, size, padding, isLittleEndian } = option;
    let bytes = '';
    if (/[bhli]/i.test(letter)) {
      const encoded = integerBytes(toInt64(args.number(at++)), Math.min(size, WORD_BYTES));
      bytes = withEndianness(encoded.padStart(size, '\0'), isLittleEndian);
    } else if (letter === 'f' || letter === 'd') {
      bytes = withEndianness(floatBytes(args.number(at++), letter === 'f' ? 4 : 8), isLittleEndian);
    } else if (letter === 'x') bytes = '\0';
    else if (letter === 'c' || letter === 's') {
      const text = args.text(at++);
      if (text.length < size) throw args.argumentError(at, 'string too short');
      bytes = letter === 's' ? `${text}\0` : size === 0 ? text : text.slice(0, size);
    }
    machine.make(padding + bytes.length);
    parts.push('\0'.repeat(padding), bytes);
    index += padding + bytes.length;
  }
  return [parts.join('')];
};

/** Returns the values, followed by the position at which the next one would begin. */
const unpack: Builtin = (args) => {
  const { machine } = args;
  const format = new Format(machine, args.text(0));
  const text = args.text(1);
  const start = args.integer(2, 1);
  if (start === 0) throw args.argumentError(2, 'offset must be 1 or greater');
  const unknown = unknownOptionHandler(args);
  const values: Value[] = [];
  let index = start - 1;
  const requireBytes = (size: number): void => {
    if (index < 0 || size < 0 || index + size > text.length) throw args.argumentError(1, 'data string too short');
  };
  for (let option = format.next(index, unknown); option; option = format.next(index, unknown)) {
    const { letter, padding, isLittleEndian } = option;
    let { size } = option;
    index += padding;
    requireBytes(size);
    if (values.length > MAX_RESULTS) throw machine.error('stack overflow (too many results)');
    if (/[bhli]/i.test(letter)) {
      const bytes = withEndianness(text.slice(index, index + size), isLittleEndian).slice(-WORD_BYTES);
      values.push(integerAt(bytes, 0, bytes.length, letter === letter.toLowerCase()));
    } else if (letter === 'f' || letter === 'd') {
      values.push(floatAt(withEndianness(text.slice(index, index + size), isLittleEndian), 0, letter === 'f' ? 4 : 8));
    } else if (letter === 'c') {
      if (size === 0) {
        const given = values.length === 0 ? undefined : toNumber(values.pop());
        if (given === undefined) throw machine.error("format 'c0' needs a previous size");
        size = toInt64(given);
        requireBytes(size);
      }
      machine.make(size);
      values.push(text.slice(index, index + size));
    } else if (letter === 's') {
      const end = text.indexOf('\0', index);
      if (end < 0) throw machine.error('unfinished string in data');
      size = end - index + 1;
      machine.make(size);
      values.push(text.slice(index, end));
    }
    index += size;
  }
  return [...values, index + 1];
};

/** Returns the size of a format. Unknown letters have size 0, as in Redis. */
const size: Builtin = (args) => {
  const format = new Format(args.machine, args.text(0));
  let index = 0;
  for (let option = format.next(index, () => 0); option; option = format.next(index, () => 0)) {
    const { letter } = option;
    if (letter === 's' || (letter === 'c' && option.size === 0)) {
      throw args.argumentError(0, `option '${letter === 's' ? 's' : 'c0'}' has no fixed size`);
    }
    index += option.padding + option.size;
  }
  return [index];
};

export const STRUCT_LIBRARY: Readonly<Record<string, Builtin>> = { pack, unpack, size };
