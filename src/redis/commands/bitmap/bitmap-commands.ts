/**
 * Implements the bitmap commands. Bit 0 is the highest bit of a string's first byte. The commands access byte ranges, so
 * their cost does not depend on the rest of the string (store/segments/patches.ts).
 */
import { bytesEqual, copyBytes, EMPTY_BYTES } from '../../../base/bytes.js';
import { KERNELS } from '../../../base/kernels.js';
import { yieldUpFront, ITEMS_PER_SLICE, type Paced } from '../../../base/paced.js';
import { NO_EXPIRY } from '../../../protocol/requests.js';
import {
  arg,
  type Command,
  CommandError,
  type CommandRow,
  integer,
  tryParseSmallInt,
  syntaxError,
  toCommand,
  word,
} from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';
import { clearDestination, type CommandContext, type Handler, mapRequests } from '../../spec/handler.js';
import { lengthOf, readRange, writeString } from '../string/string-access.js';
import { bitfield, bitOffset, checkWritable } from './bitfield.js';

/** The bytes that a command processes between two pauses. */
const PIECE_BYTES = 512 * 1024;
/** A source of BITOP costs as much as this many of its bytes. */
const SOURCE_BYTES = 64;
/** Fewer bytes are combined faster than views of their words are created. */
const MIN_WORDWISE_BYTES = 128;

const getBit: Handler = ({ keyspace }, args) => {
  const offset = bitOffset(arg(args, 1));
  const byte = readRange(keyspace, arg(args, 0), offset >>> 3, offset >>> 3)[0] ?? 0;
  return (byte >> (7 - (offset & 7))) & 1;
};

const setBit: Handler = (context, args) => {
  const { keyspace, notify } = context;
  const [key, offset, bit] = [arg(args, 0), bitOffset(arg(args, 1)), tryParseSmallInt(arg(args, 2))];
  if (bit !== 0 && bit !== 1) throw new CommandError('ERR bit is not an integer or out of range');
  checkWritable(context, offset);
  const [at, mask] = [offset >>> 3, 0x80 >> (offset & 7)];
  const stored = readRange(keyspace, key, at, at)[0];
  const before = stored ?? 0;
  const after = bit === 1 ? before | mask : before & ~mask;
  if (after !== stored) {
    keyspace.ask({ type: 'overwrite', key, offset: at, value: Uint8Array.of(after) });
    notify('$', 'setbit', key);
  }
  return Number((before & mask) !== 0);
};

/** An inclusive range, whose negative indexes count from the end. */
interface Range {
  readonly start: number;
  readonly end: number;
  readonly unitBits: number;
}

/** Parses `[start [end [BYTE | BIT]]]`. */
function parseRange(args: readonly Buffer[]): Range {
  if (args.length > 3) throw syntaxError();
  const unit = args.length === 3 ? word(args, 2) : 'byte';
  if (unit !== 'byte' && unit !== 'bit') throw syntaxError();
  const [start = 0, end = -1] = args.slice(0, 2).map(integer);
  return { start, end, unitBits: unit === 'bit' ? 1 : 8 };
}

/** Returns the first and last bit of a range within a string. The range is empty if the first is larger. */
function bitsOf({ start, end, unitBits }: Range, bytes: number): readonly [first: number, last: number] {
  const units = (8 * bytes) / unitBits;
  const resolve = (index: number): number => (index < 0 ? Math.max(0, units + index) : index);
  return [resolve(start) * unitBits, Math.min(resolve(end) + 1, units) * unitBits - 1];
}

function popCount(bits: number): number {
  const pairs = bits - ((bits >>> 1) & 0x55555555);
  const nibbles = (pairs & 0x33333333) + ((pairs >>> 2) & 0x33333333);
  return Math.imul((nibbles + (nibbles >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24;
}

/** Returns the whole words of some bytes. They are a view if the bytes are aligned, and otherwise a copy. */
function wordsOf(bytes: Uint8Array): Int32Array {
  const { buffer, byteOffset } = bytes.byteOffset % 4 === 0 ? bytes : copyBytes(bytes);
  return new Int32Array(buffer, byteOffset, bytes.length >>> 2);
}

/** Adds three words bitwise before it counts (a carry-save adder), and skips the zeros of a sparse bitmap. */
function countInTriples(words: Int32Array): number {
  let count = 0;
  for (let at = 0; at < words.length; at += 3) {
    const a = words[at] ?? 0;
    const b = words[at + 1] ?? 0;
    const c = words[at + 2] ?? 0;
    if ((a | b | c) !== 0) count += popCount(a ^ b ^ c) + 2 * popCount((a & b) | ((a ^ b) & c));
  }
  return count;
}

/** A native comparison with these blocks skips the uniform ranges of a bitmap. */
const ZEROS = new Uint8Array(12 * 1024);
const ONES = new Uint8Array(ZEROS.length).fill(0xff);

function countOnes(bytes: Uint8Array): number {
  const simd = KERNELS.simd(bytes.length);
  let count = 0;
  if (simd !== undefined) {
    for (let at = 0; at < bytes.length; at += ZEROS.length) {
      const block = bytes.subarray(at, at + ZEROS.length);
      if (!bytesEqual(block, ZEROS)) count += simd.countOnes(block);
    }
    return count;
  }
  const words = wordsOf(bytes).subarray(0, 3 * Math.floor(bytes.length / 12));
  for (let at = 0; at < words.byteLength; at += ZEROS.length) {
    if (!bytesEqual(bytes.subarray(at, at + ZEROS.length), ZEROS))
      count += countInTriples(words.subarray(at / 4, (at + ZEROS.length) / 4));
  }
  for (let at = words.byteLength; at < bytes.length; at++) count += popCount(bytes[at] ?? 0);
  return count;
}

function* bitCount({ keyspace, canBeStaged, isStaged }: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const [key, range] = [arg(args, 0), parseRange(args.slice(1))];
  const [first, last] = bitsOf(range, lengthOf(keyspace, key) ?? 0);
  if (first > last || (range.start < 0 && range.start > range.end)) return 0;
  // A range that is too long for one step is staged before a part of it has been counted in vain.
  if (canBeStaged && isStaged !== true) yield* yieldUpFront((ITEMS_PER_SLICE * (last - first)) / (8 * PIECE_BYTES));
  let count = 0;
  for (let at = first >>> 3; ; at += PIECE_BYTES) {
    const bytes = readRange(keyspace, key, at, Math.min(at + PIECE_BYTES - 1, last >>> 3));
    count += countOnes(bytes);
    if (at === first >>> 3) count -= popCount((bytes[0] ?? 0) >> (8 - (first & 7)));
    if (at + PIECE_BYTES > last >>> 3) return count - popCount((bytes.at(-1) ?? 0) & (0x7f >> (last & 7)));
    yield;
  }
}

/** Returns the offset of the first bit with this value, or -1. It ignores the first `skipped` bits, at most seven. */
function findBit(bytes: Uint8Array, bit: number, skipped: number): number {
  const flip = bit === 1 ? 0 : 0xff;
  const uniform = bit === 1 ? ZEROS : ONES;
  let at = 0;
  while (
    at < bytes.length &&
    bytesEqual(bytes.subarray(at, at + uniform.length), uniform.subarray(0, bytes.length - at))
  )
    at += uniform.length;
  for (let mask = at === 0 ? 0xff >> skipped : 0xff; at < bytes.length; at++, mask = 0xff) {
    const matches = ((bytes[at] ?? 0) ^ flip) & mask;
    if (matches !== 0) return 8 * at + Math.clz32(matches) - 24;
  }
  return -1;
}

function* bitPosition({ keyspace }: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const [key, bit] = [arg(args, 0), integer(arg(args, 1))];
  if (bit !== 0 && bit !== 1) throw new CommandError('ERR The bit argument must be 1 or 0.');
  const range = parseRange(args.slice(2));
  const length = lengthOf(keyspace, key);
  if (length === undefined) return bit === 1 ? -1 : 0;
  const [first, last] = bitsOf(range, length);
  if (first > last) return -1;
  // The bit is often near the start, so the pieces begin small.
  for (let at = first >>> 3, size = 4096; at <= last >>> 3; at += size, size = Math.min(4 * size, PIECE_BYTES)) {
    const bytes = readRange(keyspace, key, at, Math.min(at + size - 1, last >>> 3));
    const found = findBit(bytes, bit, Math.max(0, first - 8 * at));
    if (found >= 0) return 8 * at + found <= last ? 8 * at + found : -1;
    if (size === PIECE_BYTES) yield;
  }
  // Without an explicit end, the string continues with zeros.
  return bit === 0 && args.length < 4 ? last + 1 : -1;
}

const OPERATORS = ['and', 'or', 'xor', 'not'] as const;
type Operator = (typeof OPERATORS)[number];

function apply(operator: Operator, a: number, b: number): number {
  if (operator === 'and') return a & b;
  if (operator === 'or') return a | b;
  return operator === 'xor' ? a ^ b : ~b;
}

/** @param target Its bytes must be aligned. */
function combineInto(target: Uint8Array, source: Uint8Array, operator: Operator): void {
  const wordBytes = source.length < MIN_WORDWISE_BYTES ? 0 : source.length & ~3;
  if (wordBytes > 0) combineWords(wordsOf(target), wordsOf(source), operator);
  for (let at = wordBytes; at < source.length; at++) target[at] = apply(operator, target[at] ?? 0, source[at] ?? 0);
}

function combineWords(to: Int32Array, from: Int32Array, operator: Operator): void {
  for (let i = 0; i < from.length; i++) to[i] = apply(operator, to[i] ?? 0, from[i] ?? 0);
}

function* bitOperation(context: CommandContext, args: readonly Buffer[]): Paced<Reply> {
  const { keyspace } = context;
  const [name, destination] = [word(args, 0), arg(args, 1)];
  const operator = OPERATORS.find((each) => each === name);
  if (operator === undefined) throw syntaxError();
  if (operator === 'not' && args.length > 3)
    throw new CommandError('ERR BITOP NOT must be called with a single source key.');
  const sources = yield* mapRequests(
    context,
    args.slice(2),
    (key) => keyspace.ask({ type: 'get', key }).value ?? EMPTY_BYTES,
  );
  const lengths = sources.map(({ length }) => length);
  const result = new Uint8Array(lengths.reduce((a, b) => Math.max(a, b)));
  if (result.length === 0) {
    clearDestination(context, '$', 'set', destination, 0);
    return 0;
  }
  if (operator === 'and')
    result.fill(
      0xff,
      0,
      lengths.reduce((a, b) => Math.min(a, b)),
    );
  let sincePause = 0;
  for (const source of sources) {
    for (let at = 0; at < source.length; at += PIECE_BYTES) {
      const piece = source.subarray(at, at + PIECE_BYTES);
      combineInto(result.subarray(at), piece, operator);
      for (sincePause += piece.length + SOURCE_BYTES; sincePause >= PIECE_BYTES; sincePause = 0) yield;
    }
  }
  writeString(keyspace, destination, result, NO_EXPIRY);
  context.notify('$', 'set', destination);
  return result.length;
}

const ROWS: readonly CommandRow[] = [
  {
    name: 'getbit',
    arity: 3,
    flags: ['readonly', 'fast'],
    since: '2.2.0',
    usage: 'key offset',
    summary: 'Returns one bit of a string',
    isDirect: true,
    handler: getBit,
  },
  {
    name: 'setbit',
    arity: 4,
    flags: ['write', 'denyoom'],
    since: '2.2.0',
    usage: 'key offset value',
    summary: 'Sets one bit of a string, and returns its previous value',
    handler: setBit,
  },
  {
    name: 'bitcount',
    arity: -2,
    flags: ['readonly'],
    since: '2.6.0',
    usage: 'key [start [end [BYTE | BIT]]]',
    summary: 'Counts the bits that are 1',
    handler: bitCount,
  },
  {
    name: 'bitpos',
    arity: -3,
    flags: ['readonly'],
    since: '2.8.7',
    usage: 'key bit [start [end [BYTE | BIT]]]',
    summary: 'Returns the offset of the first bit with a given value',
    handler: bitPosition,
  },
  {
    name: 'bitop',
    arity: -4,
    flags: ['write', 'denyoom'],
    keys: [2, -1, 1],
    since: '2.6.0',
    usage: '(AND | OR | XOR | NOT) destination key [key ...]',
    summary: 'Stores a bitwise combination of strings, and returns its length',
    storesResult: true,
    handler: bitOperation,
  },
  {
    name: 'bitfield',
    arity: -2,
    flags: ['write', 'denyoom'],
    since: '3.2.0',
    usage:
      'key [GET type offset | SET type offset value | INCRBY type offset increment | OVERFLOW (WRAP | SAT | FAIL)] ...',
    summary: 'Reads, sets and increments integers within a string; a type is like `u8` or `i16`',
    handler: bitfield,
  },
  {
    name: 'bitfield_ro',
    arity: -2,
    flags: ['readonly', 'fast'],
    since: '6.0.0',
    usage: 'key [GET type offset ...]',
    summary: 'BITFIELD with GET only',
    handler: (context, args) => bitfield(context, args, true),
  },
];

export const BITMAP_COMMANDS: readonly Command[] = ROWS.map((row) => toCommand('bitmap', row));
