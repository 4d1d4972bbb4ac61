/** Values of Lua 5.1. Strings hold a byte in each character (Latin-1), so that keys and values pass through as they are. */
import { numberToText } from './number-text.js';

/** `cjson.null`: what stands for a missing value where nil would be no value at all. */
class Userdata {
  readonly text = 'userdata: (nil)';
}
export const NULL = new Userdata();

export type Value = undefined | boolean | number | string | LuaTable | LuaFunction | Userdata;
export type Values = readonly Value[];
export type LuaFunction = (args: Values) => Values;

export const NOTHING: Values = [];

/** What `error` throws and `pcall` catches. */
export class LuaError extends Error {
  readonly value: Value;
  /** Of the script, where it happened. */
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

/** A number, or the one that a string says; undefined for anything else. */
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

/** As where a number stands for a string: undefined for anything but those two. */
export function toText(value: Value): string | undefined {
  if (typeof value === 'string') return value;
  return typeof value === 'number' ? numberToText(value) : undefined;
}

interface Field {
  readonly key: Value;
  /** Undefined: removed; it still says where the next one is. */
  value: Value;
  next: Field | undefined;
}

/** Removed fields are kept until there are so many, and more than others. */
const MOST_REMOVED = 32;

export class LuaTable {
  /** Values of 1, 2 and so on; those in the middle may be nil. */
  items: Value[];
  metatable: LuaTable | undefined;
  /** Only the program around may change it. */
  isReadOnly = false;
  private fields: Map<Value, Field> | undefined;
  private first: Field | undefined;
  private last: Field | undefined;
  private removed = 0;
  /** Removed fields that the last call of `next` has passed. */
  passed = 0;

  constructor(items: Value[] = []) {
    this.items = items;
  }

  /** @param entries by name */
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

  /** @param key neither nil nor NaN */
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
        return this.fields === undefined ? undefined : this.takeFollowing();
      }
    }
    this.setField(key, value);
  }

  /** A place behind which there is nothing; with nil in the middle one of several, as in Lua. */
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

  /** The field behind that of `key`, the first one for nil; undefined behind the last one, null when there is no such key. */
  next(key: Value): readonly [key: Value, value: Value] | undefined | null {
    const isListed = typeof key === 'number' && key >= 1 && key <= this.items.length && Number.isInteger(key);
    if (key === undefined || isListed) {
      for (let at = key === undefined ? 0 : Number(key); at < this.items.length; at++) {
        if (this.items[at] !== undefined) return [at + 1, this.items[at]];
      }
    }
    let field = this.first;
    if (key !== undefined && !isListed) {
      const found = this.fields?.get(key);
      if (found !== undefined) field = found.next;
      // The end of the list may have been removed on the way.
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
    if (this.removed > MOST_REMOVED && this.removed * 2 > this.fields.size) this.forgetRemoved();
    const field = { key, value, next: undefined };
    if (this.last === undefined) this.first = field;
    else this.last.next = field;
    this.last = field;
    this.fields.set(key, field);
  }

  private forgetRemoved(): void {
    const fields = this.fields ?? [];
    [this.fields, this.first, this.last, this.removed] = [new Map(), undefined, undefined, 0];
    for (const [key, { value }] of fields) if (value !== undefined) this.setField(key, value);
  }

  /** What stood apart and now belongs to the list. */
  private takeFollowing(): void {
    const { items, fields } = this;
    for (let next = fields?.get(items.length + 1); next?.value !== undefined; next = fields?.get(items.length + 1)) {
      items.push(next.value);
      this.setField(next.key, undefined);
    }
  }
}
