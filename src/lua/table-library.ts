import type { Arguments, Builtin } from './arguments.js';
import { isTruthy, NOTHING, typeOf, type Value } from './values.js';

/** Returns the sort comparator: the script's function if given, and otherwise `a < b`. */
function orderOf(args: Arguments): (a: Value, b: Value) => boolean {
  const { machine } = args;
  if (args.values[1] === undefined) return (a, b) => machine.isLess(a, b);
  const isLess = args.function(1);
  return (a, b) => isTruthy(isLess([a, b])[0]);
}

export const TABLE_LIBRARY: Readonly<Record<string, Builtin>> = {
  concat(args) {
    const list = args.table(0);
    const separator = args.text(1, '');
    const [from, to] = [args.integer(2, 1), args.integer(3, list.length)];
    const parts: string[] = [];
    for (let at = from; at <= to; at++) {
      const value = list.get(at);
      const text = args.machine.toText(value);
      if (text === undefined) {
        throw args.machine.error(`invalid value (${typeOf(value)}) at index ${at} in table for 'concat'`);
      }
      args.machine.make(text.length + separator.length);
      parts.push(text);
    }
    return [parts.join(separator)];
  },
  foreach(args) {
    const [table, work] = [args.table(0), args.function(1)];
    for (let entry = table.next(undefined); entry; entry = table.next(entry[0])) {
      args.machine.step();
      const [result] = work(entry);
      if (result !== undefined) return [result];
    }
    return NOTHING;
  },
  foreachi(args) {
    const [list, work] = [args.table(0), args.function(1)];
    const { length } = list;
    for (let at = 1; at <= length; at++) {
      args.machine.step();
      const [result] = work([at, list.get(at)]);
      if (result !== undefined) return [result];
    }
    return NOTHING;
  },
  getn: (args) => [args.table(0).length],
  insert(args) {
    const list = args.table(0);
    const end = list.length + 1;
    if (args.count !== 2 && args.count !== 3) throw args.machine.error("wrong number of arguments to 'insert'");
    const at = args.count === 2 ? end : args.integer(1);
    for (let place = Math.max(end, at); place > at; place--) {
      args.machine.step(0.1);
      args.machine.setRaw(list, place, list.get(place - 1));
    }
    args.machine.setRaw(list, at, args.values[args.count - 1]);
    return NOTHING;
  },
  maxn(args) {
    const table = args.table(0);
    let most = 0;
    for (let entry = table.next(undefined); entry; entry = table.next(entry[0])) {
      args.machine.step();
      if (typeof entry[0] === 'number') most = Math.max(most, entry[0]);
    }
    return [most];
  },
  remove(args) {
    const list = args.table(0);
    const { length } = list;
    const at = args.integer(1, length);
    if (at < 1 || at > length) return NOTHING;
    const removed = list.get(at);
    for (let place = at; place < length; place++) {
      args.machine.step(0.1);
      args.machine.setRaw(list, place, list.get(place + 1));
    }
    args.machine.setRaw(list, length, undefined);
    return [removed];
  },
  setn(args) {
    throw args.machine.error("'setn' is obsolete");
  },
  sort(args) {
    const list = args.table(0);
    const { length } = list;
    const isLess = orderOf(args);
    const values = Array.from({ length }, (_, i) => ({ value: list.get(i + 1) }));
    values.sort((a, b) => {
      args.machine.step();
      if (isLess(a.value, b.value)) return -1;
      return isLess(b.value, a.value) ? 1 : 0;
    });
    values.forEach(({ value }, i) => args.machine.setRaw(list, i + 1, value));
    return NOTHING;
  },
};
