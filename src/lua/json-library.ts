/** Implements `cjson`, which converts tables to and from JSON, with the rules and settings that it has in Redis. */
import { library, type Arguments, type Builtin } from './arguments.js';
import { jsonSettingFunctions, usualSettings, type JsonSettings } from './json-settings.js';
import type { Machine } from './machine.js';
import { general, numberToText, stepsToWrite } from './number-text.js';
import { LuaTable, NULL, typeOf, type Value } from './values.js';

const VALUE_STEPS = 12;
/** The number of characters written per step. */
const LETTERS_A_STEP = 8;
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

function encode(machine: Machine, settings: JsonSettings, value: Value, level = 1): string {
  machine.step(VALUE_STEPS);
  if (value === undefined || value === NULL) return 'null';
  if (typeof value === 'boolean') return String(value);
  if (typeof value === 'number') return numberText(machine, settings, value);
  if (typeof value === 'string') return quoted(machine, value);
  if (!(value instanceof LuaTable)) throw machine.error(`Cannot serialise ${typeOf(value)}: type not supported`);
  if (level > settings.encodeDepth) throw machine.error(`Cannot serialise, excessive nesting (${level})`);
  const length = listLength(machine, settings, value);
  if (length > 0) {
    const items = Array.from({ length }, (_, i) => encode(machine, settings, value.get(i + 1), level + 1));
    return `[${items.join(',')}]`;
  }
  const fields: string[] = [];
  for (let entry = value.next(undefined); entry; entry = value.next(entry[0])) {
    const [key, field] = entry;
    if (typeof key !== 'string' && typeof key !== 'number') {
      throw machine.error(`Cannot serialise ${typeOf(key)}: table key must be a number or string`);
    }
    const name = typeof key === 'number' ? `"${numberText(machine, settings, key)}"` : quoted(machine, key);
    fields.push(`${name}:${encode(machine, settings, field, level + 1)}`);
  }
  return `{${fields.join(',')}}`;
}

function numberText(machine: Machine, { encodesInvalid, precision }: JsonSettings, value: number): string {
  machine.step(stepsToWrite(value));
  if (Number.isFinite(value)) return precision === 14 ? numberToText(value) : general(value, precision);
  if (encodesInvalid === false) throw machine.error('Cannot serialise number: must not be NaN or Inf');
  if (encodesInvalid === 'null') return 'null';
  return Number.isNaN(value) ? 'nan' : general(value, precision);
}

function quoted(machine: Machine, text: string): string {
  machine.make(text.length);
  machine.step(text.length / LETTERS_A_STEP);
  const escaped = text.replace(
    // eslint-disable-next-line no-control-regex -- they are what is escaped
    /["\\/\x00-\x1f\x7f]/g,
    (sign) => ESCAPES[sign] ?? `\\u${sign.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
  return `"${escaped}"`;
}

/** Returns the array length of a table with only integer keys, and otherwise 0. */
function listLength(machine: Machine, settings: JsonSettings, table: LuaTable): number {
  let [most, count] = [0, 0];
  for (let entry = table.next(undefined); entry; entry = table.next(entry[0])) {
    machine.step();
    const [key] = entry;
    if (typeof key !== 'number' || !Number.isInteger(key) || key < 1) return 0;
    most = Math.max(most, key);
    count++;
  }
  const { convertsSparse, sparseRatio, sparseSafe } = settings;
  if (sparseRatio === 0 || most <= count * sparseRatio || most <= sparseSafe) return most;
  if (convertsSparse) return 0;
  throw machine.error('Cannot serialise table: excessively sparse array');
}

// ------------------------------------------------------------------ reading

const BLANK = /[ \t\n\r]*/y;
const NUMBER = /-?(?:0[xX][\da-fA-F]+|\d+(?:\.\d*)?(?:[eE][-+]?\d+)?|\.\d+(?:[eE][-+]?\d+)?|inf(?:inity)?|nan)/iy;
/** Matches those numbers that are valid in JSON. */
const VALID_NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d*)?(?:[eE][-+]?\d+)?$/;
const PLAIN = /[^"\\]*/y;
const SIGNS: Readonly<Record<string, string>> = {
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

  whole(): Value {
    const value = this.value(this.next(), 1);
    const rest = this.next();
    if (rest.type !== 'T_END') throw this.expected('the end', rest);
    return value;
  }

  private value(token: JsonToken, level: number): Value {
    const isNested = token.type === 'T_OBJ_BEGIN' || token.type === 'T_ARR_BEGIN';
    if (isNested && level > this.settings.decodeDepth) {
      throw this.machine.error(`Found too many nested data structures (${level}) at character ${token.at}`);
    }
    if (token.type === 'T_OBJ_BEGIN') return this.object(level);
    if (token.type === 'T_ARR_BEGIN') return this.list(level);
    if (!('value' in token)) throw this.expected('value', token);
    return token.value;
  }

  private object(level: number): Value {
    const table = new LuaTable();
    let token = this.next();
    if (token.type === 'T_OBJ_END') return table;
    for (;;) {
      if (token.type !== 'T_STRING') throw this.expected('object key string', token);
      const colon = this.next();
      if (colon.type !== 'T_COLON') throw this.expected('colon', colon);
      this.machine.setRaw(table, token.value, this.value(this.next(), level + 1));
      const end = this.next();
      if (end.type === 'T_OBJ_END') return table;
      if (end.type !== 'T_COMMA') throw this.expected('comma or object end', end);
      token = this.next();
    }
  }

  private list(level: number): Value {
    const table = new LuaTable();
    let token = this.next();
    if (token.type === 'T_ARR_END') return table;
    for (let index = 1; ; index++) {
      this.machine.setRaw(table, index, this.value(token, level + 1));
      const end = this.next();
      if (end.type === 'T_ARR_END') return table;
      if (end.type !== 'T_COMMA') throw this.expected('comma or array end', end);
      token = this.next();
    }
  }

  private next(): JsonToken {
    this.machine.step(VALUE_STEPS);
    this.take(BLANK);
    const { text } = this;
    const at = this.at + 1;
    const sign = text[this.at];
    if (sign === undefined) return { type: 'T_END', at };
    const type = SIGNS[sign];
    if (type !== undefined) {
      this.at++;
      return { type, at };
    }
    if (sign === '"') {
      const value = this.string();
      return typeof value === 'string' ? { type: 'T_STRING', value, at } : value;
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
    const isHuge = /inf/i.test(number);
    const size = isHuge ? Infinity : Number(number.replace(/^-/, ''));
    return { type: 'T_NUMBER', value: number.startsWith('-') ? -size : size, at };
  }

  private take(pattern: RegExp): string {
    pattern.lastIndex = this.at;
    const found = pattern.exec(this.text)?.[0] ?? '';
    this.at += found.length;
    return found;
  }

  /** Returns the string, or an error token if it is malformed. */
  private string(): string | JsonToken {
    const parts: string[] = [];
    this.at++;
    for (;;) {
      parts.push(this.take(PLAIN));
      const sign = this.text[this.at];
      if (sign === undefined) return { type: 'unexpected end of string', at: this.at + 1 };
      this.at++;
      if (sign === '"') return parts.join('');
      const escaped = this.text[this.at++] ?? '';
      const plain = UNESCAPED[escaped];
      if (plain !== undefined) parts.push(plain);
      else {
        const character = escaped === 'u' ? this.character() : undefined;
        if (character === undefined) {
          return { type: `invalid ${escaped === 'u' ? 'unicode ' : ''}escape code`, at: this.at - 1 };
        }
        parts.push(character);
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
    const isHigh = first >= 0xd800 && first < 0xdc00;
    if (!isHigh || !this.text.startsWith('\\u', this.at)) return utf8(first);
    const second = unit(this.at + 2);
    if (Number.isNaN(second)) return undefined;
    this.at += 6;
    return utf8(0x10000 + ((first & 0x3ff) << 10) + (second & 0x3ff));
  }

  private expected(what: string, { type, at }: JsonToken): Error {
    return this.machine.error(`Expected ${what} but found ${type} at character ${at}`);
  }
}

function utf8(code: number): string {
  return Buffer.from(String.fromCodePoint(code)).toString('latin1');
}

function only(args: Arguments): Value {
  if (args.count !== 1) throw args.fault(0, 'expected 1 argument');
  return args.values[0];
}

function textIn(args: Arguments): string {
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
  let [settings, script] = [usualSettings(), machine.script];
  const settingsOf = (): JsonSettings => {
    if (own !== undefined) return own;
    if (script !== machine.script) [settings, script] = [usualSettings(), machine.script];
    return settings;
  };
  const functions: Readonly<Record<string, Builtin>> = {
    decode: (args) => [new JsonReader(machine, settingsOf(), textIn(args)).whole()],
    encode: (args) => [encode(machine, settingsOf(), only(args))],
    new() {
      machine.make(LIBRARY_BYTES);
      return [jsonLibrary(machine, usualSettings())];
    },
    ...jsonSettingFunctions(settingsOf),
  };
  return library(machine, functions, CONSTANTS);
}
