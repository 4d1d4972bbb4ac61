import { ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { type Arguments, type Builtin, pausable } from './arguments.js';
import type { Machine } from './machine.js';
import { TextBuilder } from './text-builder.js';
import { isTruthy, type LuaTable, NOTHING, typeOf, type Value } from './values.js';

/** Returns the sort comparator: the script's function if given, and otherwise `a < b`. */
function comparatorOf(args: Arguments): (a: Value, b: Value) => boolean {
  const { machine } = args;
  if (args.values[1] === undefined) return (a, b) => machine.isLess(a, b);
  const isLess = args.function(1);
  return (a, b) => isTruthy(isLess([a, b])[0]);
}

/** Up to this many values are sorted or shifted one by one without a pause. */
const SMALL_ARRAY_LENGTH = 64;
/** The bytes that a value takes in the array part. */
const SLOT_BYTES = 8;

/** Sorts with a stable merge sort. */
function* sorted(
  machine: Machine,
  values: readonly Value[],
  isLess: (a: Value, b: Value) => boolean,
): Paced<readonly Value[]> {
  if (values.length <= SMALL_ARRAY_LENGTH) {
    // JavaScript would not pass a nil to the comparator.
    const boxes = values
      .map((value) => ({ value }))
      .sort((a, b) => {
        machine.step();
        return isLess(a.value, b.value) ? -1 : Number(isLess(b.value, a.value));
      });
    return boxes.map(({ value }) => value);
  }
  const lower = yield* sorted(machine, values.slice(0, values.length >> 1), isLess);
  const upper = yield* sorted(machine, values.slice(lower.length), isLess);
  const merged = new Array<Value>(values.length);
  for (let at = 0, i = 0, j = 0; at < merged.length; at++) {
    machine.step();
    merged[at] = j === upper.length || (i < lower.length && !isLess(upper[j], lower[i])) ? lower[i++] : upper[j++];
    if (machine.isPauseDue) yield;
  }
  return merged;
}

/** Returns whether many values after a position can be moved natively, and charges for that if so. */
function canSplice(machine: Machine, { items, length, isReadOnly }: LuaTable, at: number): boolean {
  if (isReadOnly || at < 1 || length !== items.length || length - at <= SMALL_ARRAY_LENGTH) return false;
  machine.scan(SLOT_BYTES * (length - at));
  return true;
}

export const TABLE_LIBRARY: Readonly<Record<string, Builtin>> = {
  concat: pausable(function* (args) {
    const list = args.table(0);
    const separator = args.text(1, '');
    const [from, to] = [args.integer(2, 1), args.integer(3, list.length)];
    const output = new TextBuilder(args.machine);
    for (let at = from; at <= to; at++) {
      const value = list.get(at);
      const text = args.machine.toText(value);
      if (text === undefined) {
        throw args.machine.error(`invalid value (${typeOf(value)}) at index ${at} in table for 'concat'`);
      }
      args.machine.make(text.length + separator.length);
      if (at > from) output.add(separator);
      output.add(text);
      if (at % ITEMS_PER_SLICE === 0 || args.machine.isPauseDue) yield;
    }
    return [output.finish()];
  }),
  foreach: pausable(function* (args) {
    const [table, work] = [args.table(0), args.function(1)];
    for (let entry = table.next(undefined); entry; entry = table.next(entry[0])) {
      args.machine.step();
      if (args.machine.isPauseDue) yield;
      const [result] = work(entry);
      if (result !== undefined) return [result];
    }
    return NOTHING;
  }),
  foreachi: pausable(function* (args) {
    const [list, work] = [args.table(0), args.function(1)];
    const { length } = list;
    for (let at = 1; at <= length; at++) {
      args.machine.step();
      if (args.machine.isPauseDue) yield;
      const [result] = work([at, list.get(at)]);
      if (result !== undefined) return [result];
    }
    return NOTHING;
  }),
  getn: (args) => [args.table(0).length],
  insert(args) {
    const list = args.table(0);
    const end = list.length + 1;
    if (args.count !== 2 && args.count !== 3) throw args.machine.error("wrong number of arguments to 'insert'");
    const at = args.count === 2 ? end : args.integer(1);
    if (canSplice(args.machine, list, at)) {
      list.items.splice(at - 1, 0, args.values[2]);
      // The last value is appended anew, because fields may now continue the array part.
      args.machine.setRaw(list, end, list.items.pop());
      return NOTHING;
    }
    for (let index = Math.max(end, at); index > at; index--) {
      args.machine.step(0.1);
      args.machine.setRaw(list, index, list.get(index - 1));
    }
    args.machine.setRaw(list, at, args.values[args.count - 1]);
    return NOTHING;
  },
  maxn: pausable(function* (args) {
    const table = args.table(0);
    let max = 0;
    for (let entry = table.next(undefined); entry; entry = table.next(entry[0])) {
      args.machine.step();
      if (args.machine.isPauseDue) yield;
      if (typeof entry[0] === 'number') max = Math.max(max, entry[0]);
    }
    return [max];
  }),
  remove(args) {
    const list = args.table(0);
    const { length } = list;
    const at = args.integer(1, length);
    if (at < 1 || at > length) return NOTHING;
    if (canSplice(args.machine, list, at)) return list.items.splice(at - 1, 1);
    const removed = list.get(at);
    for (let index = at; index < length; index++) {
      args.machine.step(0.1);
      args.machine.setRaw(list, index, list.get(index + 1));
    }
    args.machine.setRaw(list, length, undefined);
    return [removed];
  },
  setn(args) {
    throw args.machine.error("'setn' is obsolete");
  },
  sort: pausable(function* (args) {
    const list = args.table(0);
    const { length } = list;
    const isLess = comparatorOf(args);
    const values = yield* sorted(args.machine, list.items.slice(0, length), isLess);
    for (let i = 0; i < length; i++) {
      args.machine.setRaw(list, i + 1, values[i]);
      if (args.machine.isPauseDue) yield;
    }
    return NOTHING;
  }),
};
