/**
 * Defines the values of Lua 5.1. Strings hold one byte per character (Latin-1), so that keys and values pass through
 * unchanged.
 */
import { numberToText } from './number-text.js';
import { ShardedMap } from './sharded-map.js';

/** The type of `cjson.null`, which represents a missing value where nil would mean no value at all. */
class Userdata {
  readonly text = 'userdata: (nil)';
}
export const NULL = new Userdata();

export type Value = undefined | boolean | number | string | LuaTable | LuaFunction | Userdata;
export type Values = readonly Value[];
export type LuaFunction = (args: Values) => Values;

export const NOTHING: Values = [];

/** The error that `error` throws and `pcall` catches. */
export class LuaError extends Error {
  readonly value: Value;
  /** The script line on which the error occurred. */
  readonly line: number;

  constructor(value: Value, line: number) {
    super(typeof value === 'string' ? value : 'a Lua error');
    this.value = value;
    this.line = line;
  }
}

export function typeOf(value: Value): string {
  if (value === undefined) return 'nil';
  if (value instanceof LuaTable) return 'table';
  return value === NULL ? 'userdata' : typeof value;
}

export function isTruthy(value: Value): boolean {
  return value !== undefined && value !== false;
}

const DIGITS = /^\d+$/;
const NUMBER =
  /^[ \t-\r]*([+-]?)(?:(0[xX][\da-fA-F]+)|((?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?)|(inf(?:inity)?)|nan)[ \t-\r]*$/i;

/** Converts a number or a numeric string to a number. Returns undefined for any other value. */
export function toNumber(value: Value): number | undefined {
  if (typeof value === 'number') return value;
  if (typeof value !== 'string') return undefined;
  if (DIGITS.test(value)) return Number(value);
  const found = NUMBER.exec(value);
  if (found === null) return undefined;
  const [, sign, hex, decimal, infinite] = found;
  const size = hex ?? decimal ?? (infinite === undefined ? NaN : Infinity);
  return sign === '-' ? -Number(size) : Number(size);
}

/** Converts a string or number to a string, as Lua's coercion does. Returns undefined for any other value. */
export function toText(value: Value): string | undefined {
  if (typeof value === 'string') return value;
  return typeof value === 'number' ? numberToText(value) : undefined;
}

interface Field {
  readonly key: Value;
  /** Undefined if the field was removed. It still links to the next field. */
  value: Value;
  next: Field | undefined;
}

/** Removed fields are kept until there are this many and they outnumber the live ones. */
const MAX_REMOVED = 32;
const MAX_UNSHARDED_FIELDS = 16_384;

export class LuaTable {
  /** The array part: the values of keys 1, 2 and so on. Those in the middle may be nil. */
  items: Value[];
  metatable: LuaTable | undefined;
  /** Whether only the host program may modify the table. */
  isReadOnly = false;
  private fields: Map<Value, Field> | ShardedMap<Value, Field> | undefined;
  private first: Field | undefined;
  private last: Field | undefined;
  private removed = 0;
  /** The number of removed fields that the last call of `next` skipped. */
  passed = 0;

  constructor(items: Value[] = []) {
    this.items = items;
  }

  /** @param entries The table's values by name. */
  static of(entries: Readonly<Record<string, Value>>): LuaTable {
    const table = new LuaTable();
    for (const [key, value] of Object.entries(entries)) table.set(key, value);
    return table;
  }

  get(key: Value): Value {
    if (typeof key === 'number' && key >= 1 && key <= this.items.length && Number.isInteger(key)) {
      return this.items[key - 1];
    }
    return this.fields?.get(key)?.value;
  }

  /** @param key Must be neither nil nor NaN. */
  set(key: Value, value: Value): void {
    if (typeof key === 'number' && Number.isInteger(key) && key >= 1) {
      const { items } = this;
      if (key < items.length || (key === items.length && value !== undefined)) {
        items[key - 1] = value;
        return;
      }
      if (key === items.length) return void items.pop();
      if (key === items.length + 1 && value !== undefined) {
        if (this.fields !== undefined) this.setField(key, undefined);
        items.push(value);
        return this.fields === undefined ? undefined : this.migrateToArray();
      }
    }
    this.setField(key, value);
  }

  /** The number of entries, including removed ones that still take space. */
  get capacity(): number {
    return this.items.length + (this.fields?.size ?? 0);
  }

  /** A border of the table: an index followed by nil. With nils in the middle it is one of several, as in Lua. */
  get length(): number {
    const { items } = this;
    if (items.length === 0 || items.at(-1) !== undefined) return items.length;
    let [low, high] = [0, items.length];
    while (high - low > 1) {
      const middle = (low + high) >> 1;
      if (items[middle - 1] === undefined) high = middle;
      else low = middle;
    }
    return low;
  }

  /**
   * Returns the field after `key`, or the first field if `key` is nil. Returns undefined after the last field, and null
   * if the key does not exist.
   */
  next(key: Value): readonly [key: Value, value: Value] | undefined | null {
    const isInArrayPart = typeof key === 'number' && key >= 1 && key <= this.items.length && Number.isInteger(key);
    if (key === undefined || isInArrayPart) {
      for (let at = key === undefined ? 0 : Number(key); at < this.items.length; at++) {
        if (this.items[at] !== undefined) return [at + 1, this.items[at]];
      }
    }
    let field = this.first;
    if (key !== undefined && !isInArrayPart) {
      const found = this.fields?.get(key);
      if (found !== undefined) field = found.next;
      // The end of the array part may have been removed during the iteration.
      else if (typeof key !== 'number') return null;
    }
    this.passed = 0;
    for (; field !== undefined && field.value === undefined; field = field.next) this.passed++;
    return field === undefined ? undefined : [field.key, field.value];
  }

  private setField(key: Value, value: Value): void {
    const found = this.fields?.get(key);
    if (found !== undefined) {
      if (found.value === undefined && value !== undefined) this.removed--;
      if (found.value !== undefined && value === undefined) this.removed++;
      found.value = value;
      return;
    }
    if (value === undefined) return;
    this.fields ??= new Map();
    if (this.removed > MAX_REMOVED && this.removed * 2 > this.fields.size) this.purgeRemoved();
    if (this.fields.size === MAX_UNSHARDED_FIELDS && this.fields instanceof Map)
      this.fields = new ShardedMap(this.fields);
    const field = { key, value, next: undefined };
    if (this.last === undefined) this.first = field;
    else this.last.next = field;
    this.last = field;
    this.fields.set(key, field);
  }

  private purgeRemoved(): void {
    let field = this.first;
    [this.fields, this.first, this.last, this.removed] = [new Map(), undefined, undefined, 0];
    for (; field !== undefined; field = field.next)
      if (field.value !== undefined) this.setField(field.key, field.value);
  }

  /** Moves fields that now continue the array part from the hash part into it. */
  private migrateToArray(): void {
    const { items, fields } = this;
    for (let next = fields?.get(items.length + 1); next?.value !== undefined; next = fields?.get(items.length + 1)) {
      items.push(next.value);
      this.setField(next.key, undefined);
    }
  }
}
