/** Implements `cjson`, which converts tables to and from JSON, with the rules and settings that it has in Redis. */
import { finished, type Paced } from '../../base/paced.js';
import { type Arguments, type Builtin, library, pausable } from './arguments.js';
import { jsonSettingFunctions, defaultSettings, type JsonSettings } from './json-settings.js';
import type { Machine } from './machine.js';
import { formatGeneral, numberToText, formattingSteps } from './number-text.js';
import { PIECE_LENGTH, TextBuilder } from './text-builder.js';
import { LuaTable, NULL, typeOf, type Value } from './values.js';

const VALUE_STEPS = 12;
/** The number of characters written per step. */
const CHARS_PER_STEP = 8;
const ESCAPES: Readonly<Record<string, string>> = {
  '"': '\\"',
  '\\': '\\\\',
  '/': '\\/',
  '\b': '\\b',
  '\t': '\\t',
  '\n': '\\n',
  '\f': '\\f',
  '\r': '\\r',
};

// ------------------------------------------------------------------ writing

/** Encodes a value that needs no pause. Returns undefined for a table or a long string. */
function tryEncode(machine: Machine, settings: JsonSettings, value: Value): string | undefined {
  machine.step(VALUE_STEPS);
  if (value === undefined || value === NULL) return 'null';
  if (typeof value === 'boolean') return String(value);
  if (typeof value === 'number') return numberText(machine, settings, value);
  if (typeof value === 'string') return value.length > PIECE_LENGTH ? undefined : `"${escaped(machine, value)}"`;
  if (value instanceof LuaTable) return undefined;
  throw machine.error(`Cannot serialise ${typeOf(value)}: type not supported`);
}

/** Encodes a value that `tryEncode` has left. */
function* encode(
  machine: Machine,
  settings: JsonSettings,
  output: TextBuilder,
  value: Value,
  level: number,
): Paced<void> {
  if (!(value instanceof LuaTable)) {
    output.add('"');
    yield* output.addMapped(machine.toText(value) ?? '', (piece) => escaped(machine, piece));
    return output.add('"');
  }
  if (level > settings.encodeDepth) throw machine.error(`Cannot serialise, excessive nesting (${level})`);
  const length = yield* listLength(machine, settings, value);
  const isList = length > 0;
  output.add(isList ? '[' : '{');
  let entry = isList ? undefined : value.next(undefined);
  for (let at = 1; at <= length || entry; at++, entry &&= value.next(entry[0])) {
    if (at > 1) output.add(',');
    if (entry) output.add(`"${keyText(machine, settings, entry[0])}":`);
    const item = entry ? entry[1] : value.get(at);
    const text = tryEncode(machine, settings, item);
    if (text === undefined) yield* encode(machine, settings, output, item, level + 1);
    else output.add(text);
    if (machine.isPauseDue) yield;
  }
  output.add(isList ? ']' : '}');
}

function keyText(machine: Machine, settings: JsonSettings, key: Value): string {
  if (typeof key === 'string') return escaped(machine, key);
  if (typeof key === 'number') return numberText(machine, settings, key);
  throw machine.error(`Cannot serialise ${typeOf(key)}: table key must be a number or string`);
}

function numberText(machine: Machine, { encodesInvalid, precision }: JsonSettings, value: number): string {
  machine.step(formattingSteps(value));
  if (Number.isFinite(value)) return precision === 14 ? numberToText(value) : formatGeneral(value, precision);
  if (encodesInvalid === false) throw machine.error('Cannot serialise number: must not be NaN or Inf');
  if (encodesInvalid === 'null') return 'null';
  return Number.isNaN(value) ? 'nan' : formatGeneral(value, precision);
}

function escaped(machine: Machine, text: string): string {
  machine.make(text.length);
  machine.step(text.length / CHARS_PER_STEP);
  return text.replace(
    // eslint-disable-next-line no-control-regex -- they are what is escaped
    /["\\/\x00-\x1f\x7f]/g,
    (sign) => ESCAPES[sign] ?? `\\u${sign.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** Returns the array length of a table with only integer keys, and otherwise 0. */
function* listLength(machine: Machine, settings: JsonSettings, table: LuaTable): Paced<number> {
  let [max, count] = [0, 0];
  for (let entry = table.next(undefined); entry; entry = table.next(entry[0])) {
    machine.step();
    const [key] = entry;
    if (typeof key !== 'number' || !Number.isInteger(key) || key < 1) return 0;
    max = Math.max(max, key);
    count++;
    if (machine.isPauseDue) yield;
  }
  const { convertsSparse, sparseRatio, sparseSafe } = settings;
  if (sparseRatio === 0 || max <= count * sparseRatio || max <= sparseSafe) return max;
  if (convertsSparse) return 0;
  throw machine.error('Cannot serialise table: excessively sparse array');
}

// ------------------------------------------------------------------ reading

const WHITESPACE = /[ \t\n\r]*/y;
const NUMBER = /-?(?:0[xX][\da-fA-F]+|\d+(?:\.\d*)?(?:[eE][-+]?\d+)?|\.\d+(?:[eE][-+]?\d+)?|inf(?:inity)?|nan)/iy;
/** Matches those numbers that are valid in JSON. */
const VALID_NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d*)?(?:[eE][-+]?\d+)?$/;
const PLAIN = /[^"\\]*/y;
const PUNCTUATION: Readonly<Record<string, string>> = {
  '{': 'T_OBJ_BEGIN',
  '}': 'T_OBJ_END',
  '[': 'T_ARR_BEGIN',
  ']': 'T_ARR_END',
  ',': 'T_COMMA',
  ':': 'T_COLON',
};
const UNESCAPED: Readonly<Record<string, string>> = {
  '"': '"',
  '\\': '\\',
  '/': '/',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
};

interface JsonToken {
  readonly type: string;
  readonly value?: Value;
  /** The position in the text, counted from 1. */
  readonly at: number;
}

class JsonReader {
  private readonly machine: Machine;
  private readonly settings: JsonSettings;
  private readonly text: string;
  private at = 0;

  constructor(machine: Machine, settings: JsonSettings, text: string) {
    this.machine = machine;
    this.settings = settings;
    this.text = text;
  }

  *readDocument(): Paced<Value> {
    const value = yield* this.value(this.next(), 1);
    const rest = this.next();
    if (rest.type !== 'T_END') throw this.expected('the end', rest);
    return value;
  }

  private *value(token: JsonToken, level: number): Paced<Value> {
    const isNested = token.type === 'T_OBJ_BEGIN' || token.type === 'T_ARR_BEGIN';
    if (isNested && level > this.settings.decodeDepth) {
      throw this.machine.error(`Found too many nested data structures (${level}) at character ${token.at}`);
    }
    if (token.type === 'T_OBJ_BEGIN') return yield* this.object(level);
    if (token.type === 'T_ARR_BEGIN') return yield* this.list(level);
    if (isUnread(token)) return yield* this.escapedString('value');
    if (!('value' in token)) throw this.expected('value', token);
    return token.value;
  }

  private *object(level: number): Paced<Value> {
    const table = new LuaTable();
    let token = this.next();
    if (token.type === 'T_OBJ_END') return table;
    for (;;) {
      if (token.type !== 'T_STRING') throw this.expected('object key string', token);
      const key = token.value ?? (yield* this.escapedString('object key string'));
      const colon = this.next();
      if (colon.type !== 'T_COLON') throw this.expected('colon', colon);
      const first = this.next();
      this.machine.setRaw(table, key, first.value ?? (yield* this.value(first, level + 1)));
      if (this.machine.isPauseDue) yield;
      const end = this.next();
      if (end.type === 'T_OBJ_END') return table;
      if (end.type !== 'T_COMMA') throw this.expected('comma or object end', end);
      token = this.next();
    }
  }

  private *list(level: number): Paced<Value> {
    const table = new LuaTable();
    let token = this.next();
    if (token.type === 'T_ARR_END') return table;
    for (let index = 1; ; index++) {
      this.machine.setRaw(table, index, token.value ?? (yield* this.value(token, level + 1)));
      if (this.machine.isPauseDue) yield;
      const end = this.next();
      if (end.type === 'T_ARR_END') return table;
      if (end.type !== 'T_COMMA') throw this.expected('comma or array end', end);
      token = this.next();
    }
  }

  private next(): JsonToken {
    this.machine.step(VALUE_STEPS);
    this.take(WHITESPACE);
    const { text } = this;
    const at = this.at + 1;
    const sign = text[this.at];
    if (sign === undefined) return { type: 'T_END', at };
    const type = PUNCTUATION[sign];
    if (type !== undefined) {
      this.at++;
      return { type, at };
    }
    if (sign === '"') {
      this.at++;
      const value = this.take(PLAIN);
      this.machine.scan(value.length);
      if (text[this.at++] === '"') return { type: 'T_STRING', value, at };
      // A string with escapes may take long, and is read by `escapedString`.
      this.at = at - 1;
      return { type: 'T_STRING', at };
    }
    for (const [word, value] of [
      ['true', true],
      ['false', false],
      ['null', NULL],
    ] as const) {
      if (!text.startsWith(word, this.at)) continue;
      this.at += word.length;
      return { type: value === NULL ? 'T_NULL' : 'T_BOOLEAN', value, at };
    }
    const number = this.take(NUMBER);
    if (number === '') return { type: 'invalid token', at };
    if (!this.settings.decodesInvalid && !VALID_NUMBER.test(number)) {
      return { type: /^[-\d]/.test(number) ? 'invalid number' : 'invalid token', at };
    }
    const isInfinite = /inf/i.test(number);
    const size = isInfinite ? Infinity : Number(number.replace(/^-/, ''));
    return { type: 'T_NUMBER', value: number.startsWith('-') ? -size : size, at };
  }

  private take(pattern: RegExp): string {
    pattern.lastIndex = this.at;
    const found = pattern.exec(this.text)?.[0] ?? '';
    this.at += found.length;
    return found;
  }

  private *escapedString(what: string): Paced<string> {
    const found = yield* this.string();
    if (typeof found !== 'string') throw this.expected(what, found);
    return found;
  }

  /** Returns the string, or an error token if it is malformed. */
  private *string(): Paced<string | JsonToken> {
    const output = new TextBuilder(this.machine);
    this.at++;
    for (;;) {
      this.machine.step();
      if (this.machine.isPauseDue) yield;
      output.add(this.take(PLAIN));
      const sign = this.text[this.at];
      if (sign === undefined) return { type: 'unexpected end of string', at: this.at + 1 };
      this.at++;
      if (sign === '"') return output.finish();
      const letter = this.text[this.at++] ?? '';
      const plain = UNESCAPED[letter];
      if (plain !== undefined) output.add(plain);
      else {
        const character = letter === 'u' ? this.character() : undefined;
        if (character === undefined) {
          return { type: `invalid ${letter === 'u' ? 'unicode ' : ''}escape code`, at: this.at - 1 };
        }
        output.add(character);
      }
    }
  }

  /** Decodes the escape after `\u` as UTF-8. A surrogate pair yields one character. */
  private character(): string | undefined {
    const unit = (at: number): number => {
      const digits = this.text.slice(at, at + 4);
      return /^[\da-fA-F]{4}$/.test(digits) ? parseInt(digits, 16) : NaN;
    };
    const first = unit(this.at);
    if (Number.isNaN(first)) return undefined;
    this.at += 4;
    const isHighSurrogate = first >= 0xd800 && first < 0xdc00;
    if (!isHighSurrogate || !this.text.startsWith('\\u', this.at)) return utf8(first);
    const second = unit(this.at + 2);
    if (Number.isNaN(second)) return undefined;
    this.at += 6;
    return utf8(0x10000 + ((first & 0x3ff) << 10) + (second & 0x3ff));
  }

  private expected(what: string, token: JsonToken): Error {
    const found = isUnread(token) ? finished(this.string()) : token;
    const { type, at } = typeof found === 'string' ? token : found;
    return this.machine.error(`Expected ${what} but found ${type} at character ${at}`);
  }
}

function isUnread({ type, value }: JsonToken): boolean {
  return type === 'T_STRING' && value === undefined;
}

function utf8(code: number): string {
  return Buffer.from(String.fromCodePoint(code)).toString('latin1');
}

function only(args: Arguments): Value {
  if (args.count !== 1) throw args.argumentError(0, 'expected 1 argument');
  return args.values[0];
}

function textArgument(args: Arguments): string {
  only(args);
  return args.text(0);
}

/** The memory used by one table of these functions. */
const LIBRARY_BYTES = 4_096;
const CONSTANTS = { null: NULL, _NAME: 'cjson', _VERSION: '2.1.0' } as const;

/**
 * Builds the `cjson` table. A script's settings last until it finishes. Settings made on a table created by `new` apply
 * only to that table.
 */
export function jsonLibrary(machine: Machine, own?: JsonSettings): LuaTable {
  let [settings, script] = [defaultSettings(), machine.script];
  const settingsOf = (): JsonSettings => {
    if (own !== undefined) return own;
    if (script !== machine.script) [settings, script] = [defaultSettings(), machine.script];
    return settings;
  };
  const functions: Readonly<Record<string, Builtin>> = {
    decode: pausable(function* (args) {
      return [yield* new JsonReader(machine, settingsOf(), textArgument(args)).readDocument()];
    }),
    encode: pausable(function* (args) {
      const text = tryEncode(machine, settingsOf(), only(args));
      if (text !== undefined) return [text];
      const output = new TextBuilder(machine);
      yield* encode(machine, settingsOf(), output, only(args), 1);
      return [output.finish()];
    }),
    new() {
      machine.make(LIBRARY_BYTES);
      return [jsonLibrary(machine, defaultSettings())];
    },
    ...jsonSettingFunctions(settingsOf),
  };
  return library(machine, functions, CONSTANTS);
}
