/**
 * Implements `cmsgpack`, which converts values to and from MessagePack as in Redis: strings are `str`, and neither
 * `bin` nor extensions are supported.
 */
import { ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { type Arguments, type Builtin, library, pausable } from './arguments.js';
import type { Machine } from './machine.js';
import { floatAt, floatBytes, integerAt, integerBytes } from './packed-numbers.js';
import { TextBuilder } from './text-builder.js';
import { LuaError, LuaTable, type Value, type Values } from './values.js';

const VALUE_STEPS = 5;
/** Values nested deeper than this are written as nil. */
const MAX_ENCODE_DEPTH = 16;
/** The maximum number of values read in one call, as in Redis. */
const MAX_VALUES = 7_999;
/** The maximum nesting depth when reading. Redis allows 4,000, which would overflow the JavaScript stack. */
const MAX_DECODE_DEPTH = 1_000;
const INT64 = 2 ** 63;

const NIL = '\xc0';

// ------------------------------------------------------------------ writing

/** Returns a table as it is. */
function encodeScalar(machine: Machine, value: Value, level: number): string | LuaTable {
  machine.step(VALUE_STEPS);
  if (typeof value === 'string') {
    machine.make(value.length);
    return head(value.length, [0xa0, 31], [0xd9, 0xda, 0xdb]) + value;
  }
  if (typeof value === 'boolean') return value ? '\xc3' : '\xc2';
  if (typeof value === 'number') return encodeNumber(value);
  return value instanceof LuaTable && level < MAX_ENCODE_DEPTH ? value : NIL;
}

function* encodeAll(machine: Machine, output: TextBuilder, values: Values, level: number): Paced<void> {
  for (const value of values) {
    const encoded = encodeScalar(machine, value, level);
    if (typeof encoded === 'string') output.add(encoded);
    else yield* encodeAll(machine, output, yield* openTable(machine, output, encoded), level + 1);
    if (machine.isPauseDue) yield;
  }
}

/** Writes the header of a table, and returns the values that follow it. A list has exactly the keys 1 to n. */
function* openTable(machine: Machine, output: TextBuilder, table: LuaTable): Paced<Values> {
  let [count, maxKey] = [0, 0];
  for (let entry = table.next(undefined); entry; entry = table.next(entry[0]), count++) {
    const [key] = entry;
    maxKey = Math.max(maxKey, typeof key === 'number' && Number.isInteger(key) && key >= 1 ? key : Infinity);
    machine.step();
    if (machine.isPauseDue) yield;
  }
  const isList = maxKey === count;
  output.add(
    isList ? head(count, [0x90, 15], [undefined, 0xdc, 0xdd]) : head(count, [0x80, 15], [undefined, 0xde, 0xdf]),
  );
  const values: Value[] = [];
  for (let entry = table.next(undefined); entry; entry = table.next(entry[0])) {
    if (isList) values.push(table.get(values.length + 1));
    else values.push(entry[0], entry[1]);
    if (values.length % ITEMS_PER_SLICE === 0) yield;
  }
  return values;
}

/**
 * Encodes a length header. The second argument holds the short form's type byte, to which the length is added, and its
 * maximum length. The third holds the type bytes that precede a length of 1, 2 and 4 bytes.
 */
function head(
  length: number,
  [typeByte, max]: readonly [typeByte: number, max: number],
  [one, two, four]: readonly [number | undefined, number, number],
): string {
  if (length <= max) return String.fromCharCode(typeByte + length);
  if (one !== undefined && length < 2 ** 8) return String.fromCharCode(one) + integerBytes(length, 1);
  return length < 2 ** 16
    ? String.fromCharCode(two) + integerBytes(length, 2)
    : String.fromCharCode(four) + integerBytes(length, 4);
}

function encodeNumber(value: number): string {
  if (!Number.isInteger(value) || value < -INT64 || value >= INT64) {
    return Math.fround(value) === value ? `\xca${floatBytes(value, 4)}` : `\xcb${floatBytes(value, 8)}`;
  }
  if (value >= -32 && value < 128) return integerBytes(value, 1);
  const power =
    value < 0
      ? [7, 15, 31].findIndex((bits) => value >= -(2 ** bits))
      : [8, 16, 32].findIndex((bits) => value < 2 ** bits);
  const size = power < 0 ? 3 : power;
  return String.fromCharCode((value < 0 ? 0xd0 : 0xcc) + size) + integerBytes(value, 2 ** size);
}

// ------------------------------------------------------------------ reading

class MessageReader {
  private readonly machine: Machine;
  private readonly text: string;
  at: number;

  constructor(machine: Machine, text: string, at: number) {
    this.machine = machine;
    this.text = text;
    this.at = at;
  }

  get isAtEnd(): boolean {
    return this.at >= this.text.length;
  }

  /** Returns a scalar, or the work that reads a table. */
  value(level = 1): Value | Paced<LuaTable> {
    this.machine.step(VALUE_STEPS);
    const typeByte = this.integer(1, false);
    if (typeByte < 0x80) return typeByte;
    if (typeByte < 0x90) return this.map(typeByte - 0x80, level);
    if (typeByte < 0xa0) return this.list(typeByte - 0x90, level);
    if (typeByte < 0xc0) return this.string(typeByte - 0xa0);
    if (typeByte >= 0xe0) return typeByte - 0x100;
    switch (typeByte) {
      case 0xc0:
        return undefined;
      case 0xc2:
      case 0xc3:
        return typeByte === 0xc3;
      case 0xca:
        return floatAt(this.text, this.take(4), 4);
      case 0xcb:
        return floatAt(this.text, this.take(8), 8);
      case 0xcc:
      case 0xcd:
      case 0xce:
        return this.integer(2 ** (typeByte - 0xcc), false);
      // Redis reads it as signed.
      case 0xcf:
        return this.integer(8, true);
      case 0xd0:
      case 0xd1:
      case 0xd2:
      case 0xd3:
        return this.integer(2 ** (typeByte - 0xd0), true);
      case 0xd9:
      case 0xda:
      case 0xdb:
        return this.string(this.integer(2 ** (typeByte - 0xd9), false));
      case 0xdc:
      case 0xdd:
        return this.list(this.integer(typeByte === 0xdc ? 2 : 4, false), level);
      case 0xde:
      case 0xdf:
        return this.map(this.integer(typeByte === 0xde ? 2 : 4, false), level);
      default:
        throw this.machine.error('Bad data format in input.');
    }
  }

  private integer(size: number, isSigned: boolean): number {
    return integerAt(this.text, this.take(size), size, isSigned);
  }

  private string(length: number): string {
    const from = this.take(length);
    this.machine.make(length);
    return this.text.slice(from, this.at);
  }

  private *list(length: number, level: number): Paced<LuaTable> {
    if (level > MAX_DECODE_DEPTH) throw overflow(this.machine, 'in function mp_decode_to_lua_array');
    const table = new LuaTable();
    for (let index = 1; index <= length; index++) {
      const item = this.value(level + 1);
      this.machine.setRaw(table, index, isUnread(item) ? yield* item : item);
      if (this.machine.isPauseDue) yield;
    }
    return table;
  }

  private *map(length: number, level: number): Paced<LuaTable> {
    if (level > MAX_DECODE_DEPTH) throw overflow(this.machine, 'in function mp_decode_to_lua_hash');
    const table = new LuaTable();
    for (let left = length; left > 0; left--) {
      let key = this.value(level + 1);
      if (isUnread(key)) key = yield* key;
      let value = this.value(level + 1);
      if (isUnread(value)) value = yield* value;
      if (this.machine.isPauseDue) yield;
      // Errors of C functions have no line number.
      if (key === undefined || key !== key) {
        throw new LuaError(`table index is ${key === undefined ? 'nil' : 'NaN'}`, this.machine.line);
      }
      this.machine.setRaw(table, key, value);
    }
    return table;
  }

  /** Consumes `size` bytes and returns their offset. */
  private take(size: number): number {
    const from = this.at;
    if (from + size > this.text.length) throw this.machine.error('Missing bytes in input.');
    this.at += size;
    return from;
  }
}

function isUnread(item: Value | Paced<LuaTable>): item is Paced<LuaTable> {
  return typeof item === 'object';
}

function overflow(machine: Machine, reason: string): LuaError {
  return machine.error(`stack overflow (${reason})`);
}

/**
 * Returns up to `limit` values from `offset` on, preceded by the offset of the next value, or -1 at the end. If both
 * are 0, returns all values and no offset.
 */
function* unpack(args: Arguments, limit: number, offset: number): Paced<Values> {
  const { machine } = args;
  const text = args.text(0);
  if (offset < 0 || limit < 0) {
    throw machine.error(`Invalid request to unpack with offset of ${offset} and limit of ${text.length}.`);
  }
  if (offset > text.length) {
    throw machine.error(`Start offset ${offset} greater than input length ${text.length}.`);
  }
  const isAll = limit === 0 && offset === 0;
  const reader = new MessageReader(machine, text, offset);
  const values: Value[] = [];
  while (!reader.isAtEnd && (isAll || values.length < limit)) {
    if (values.length === MAX_VALUES) {
      throw overflow(machine, 'too many return values at once; use unpack_one or unpack_limit instead.');
    }
    const item = reader.value();
    values.push(isUnread(item) ? yield* item : item);
  }
  return isAll ? values : [reader.isAtEnd ? -1 : reader.at, ...values];
}

const FUNCTIONS: Readonly<Record<string, Builtin>> = {
  pack: pausable(function* (args) {
    if (args.count === 0) throw args.argumentError(-1, 'MessagePack pack needs input.');
    const output = new TextBuilder(args.machine);
    yield* encodeAll(args.machine, output, args.values, 0);
    return [output.finish()];
  }),
  unpack: pausable((args) => unpack(args, 0, 0)),
  unpack_one: pausable((args) => unpack(args, 1, args.integer(1, 0))),
  unpack_limit: pausable((args) => unpack(args, args.integer(1), args.integer(2, 0))),
};

export function messagePackLibrary(machine: Machine): LuaTable {
  return library(machine, FUNCTIONS, { _NAME: 'cmsgpack', _VERSION: 'lua-cmsgpack 0.4.0' });
}
