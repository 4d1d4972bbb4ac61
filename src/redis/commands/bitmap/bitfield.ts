/** Implements BITFIELD, which treats a string as big-endian integers of any width at any bit offset. */
import { ITEMS_PER_SLICE, type Paced } from '../../../base/paced.js';
import { arg, CommandError, int64, tryParseSmallInt, syntaxError, word } from '../../definition/command.js';
import { textOf } from '../../program/program.js';
import type { Reply } from '../../resp/replies.js';
import { type CommandContext, mapRequests } from '../../spec/handler.js';
import { lengthOf, maxStringBytes, readRange } from '../string/string-access.js';

const OVERFLOWS = ['wrap', 'sat', 'fail'] as const;

interface Operation {
  readonly type: 'get' | 'set' | 'incrby';
  readonly isSigned: boolean;
  readonly width: number;
  readonly offset: number;
  readonly operand: bigint;
  readonly overflow: (typeof OVERFLOWS)[number];
}

/**
 * Parses a bit offset.
 * @param width If given, `#n` is accepted for the offset of the nth integer of this width.
 */
export function bitOffset(bytes: Buffer, width?: number): number {
  const small = tryParseSmallInt(bytes);
  if (small !== undefined) return small;
  const [, mark, digits] = /^(#?)(0|[1-9]\d{0,9})$/.exec(textOf(bytes)) ?? [];
  const offset = Number(digits) * (mark === '#' ? (width ?? NaN) : 1);
  if (offset < 2 ** 32) return offset;
  throw new CommandError('ERR bit offset is not an integer or out of range');
}

/** @throws CommandError unless a string may contain the bit. */
export function checkWritable(context: CommandContext, offset: number): void {
  const bits = 8 * maxStringBytes(context);
  if (offset >= bits) throw new CommandError(`ERR bit offset is out of range: a string has at most ${bits} bits`);
}

function* parseOperations(args: readonly Buffer[]): Paced<readonly Operation[]> {
  const operations: Operation[] = [];
  let overflow: Operation['overflow'] = 'wrap';
  for (let at = 1; at < args.length;) {
    const type = word(args, at++);
    if (type === 'overflow') {
      const name = word(args, at++);
      const known = OVERFLOWS.find((each) => each === name);
      if (known === undefined) throw new CommandError('ERR Invalid OVERFLOW type specified');
      overflow = known;
      continue;
    }
    if (type !== 'get' && type !== 'set' && type !== 'incrby') throw syntaxError();
    if (at + (type === 'get' ? 2 : 3) > args.length) throw syntaxError();
    const [, sign, digits] = /^([iu])([1-9]\d?)$/.exec(textOf(arg(args, at++))) ?? [];
    const [isSigned, width] = [sign === 'i', Number(digits)];
    if (!(width <= (isSigned ? 64 : 63)))
      throw new CommandError('ERR Invalid bitfield type. Use i1 to i64, or u1 to u63');
    const offset = bitOffset(arg(args, at++), width);
    operations.push({ type, isSigned, width, offset, overflow, operand: type === 'get' ? 0n : int64(arg(args, at++)) });
    if (operations.length % ITEMS_PER_SLICE === 0) yield;
  }
  return operations;
}

function wrapped({ isSigned, width }: Operation, value: bigint): bigint {
  return isSigned ? BigInt.asIntN(width, value) : BigInt.asUintN(width, value);
}

/** Returns the value to store, or undefined if it overflows and the operation must fail. */
function resultOf(operation: Operation, old: bigint): bigint | undefined {
  const { type, isSigned, width, operand, overflow } = operation;
  // A negative value for an unsigned field counts as a very large one.
  const exact = type === 'incrby' ? old + operand : isSigned ? operand : BigInt.asUintN(64, operand);
  const result = wrapped(operation, exact);
  if (result === exact || overflow === 'wrap') return result;
  if (overflow === 'fail') return undefined;
  const bound = 1n << BigInt(isSigned ? width - 1 : width);
  if (exact > 0n) return bound - 1n;
  return isSigned ? -bound : 0n;
}

export function* bitfield(context: CommandContext, args: readonly Buffer[], isReadOnly = false): Paced<Reply> {
  const { keyspace, notify } = context;
  const key = arg(args, 0);
  const operations = yield* parseOperations(args);
  let lastBit = -1;
  for (const { type, offset, width } of operations) if (type !== 'get') lastBit = Math.max(lastBit, offset + width - 1);
  if (isReadOnly && lastBit >= 0) throw new CommandError('ERR BITFIELD_RO only supports the GET subcommand');
  checkWritable(context, lastBit);
  // The string grows even if every operation fails.
  const grows = lastBit >= 8 * (lengthOf(keyspace, key) ?? 0);
  if (grows) keyspace.ask({ type: 'overwrite', key, offset: lastBit >>> 3, value: new Uint8Array(1) });
  let hasChanged = false;
  const replies = yield* mapRequests(context, operations, (operation) => {
    const { type, offset, width } = operation;
    const first = offset >>> 3;
    const bytes = new Uint8Array(((offset & 7) + width + 7) >>> 3);
    bytes.set(readRange(keyspace, key, first, first + bytes.length - 1));
    const shift = BigInt(8 * bytes.length - (offset & 7) - width);
    let bits = bytes.reduce((all, byte) => (all << 8n) | BigInt(byte), 0n);
    const old = wrapped(operation, bits >> shift);
    if (type === 'get') return old;
    const result = resultOf(operation, old);
    if (result === undefined) return null;
    hasChanged ||= grows || result !== old;
    if (result === old) return old;
    bits ^= BigInt.asUintN(width, old ^ result) << shift;
    for (let i = bytes.length - 1; i >= 0; i--, bits >>= 8n) bytes[i] = Number(bits & 0xffn);
    keyspace.ask({ type: 'overwrite', key, offset: first, value: bytes });
    return type === 'set' ? old : result;
  });
  if (hasChanged) notify('$', 'setbit', key);
  return replies;
}
