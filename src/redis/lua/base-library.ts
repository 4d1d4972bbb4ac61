/** Implements Lua's global functions, except those for files, output and coroutines. */
import { finished, type Paced } from '../../base/paced.js';
import type { Arguments, Builtin } from './arguments.js';
import { compile } from './compile.js';
import type { Machine } from './machine.js';
import { CompileError } from './syntax.js';
import { LuaTable, isTruthy, LuaError, NOTHING, toNumber, typeOf, type Value, type Values } from './values.js';

/** Lua's own limit. */
const MAX_RESULTS = 8_000;
const PROTECT_STEPS = 10;
/** The cost in steps of throwing and catching an error. */
const ERROR_STEPS = 50;
const COMPILE_STEPS = 500;
const COMPILE_STEPS_PER_BYTE = 10;
/** The memory that one byte of source takes once compiled. */
const COMPILED_BYTES = 64;

function nextEntry(machine: Machine, table: LuaTable, key: Value): Values {
  const found = table.next(key);
  machine.pass(table.passed);
  if (found === null) throw new LuaError("invalid key to 'next'", machine.line);
  return found ?? [undefined];
}

/** @param onError Transforms the error value. */
function* protect(args: Arguments, callee: Value, values: Values, onError: (value: Value) => Value): Paced<Values> {
  const { machine } = args;
  const { depth, line } = machine;
  machine.step(PROTECT_STEPS);
  // A function that is called from here has no calling line.
  machine.line = 0;
  try {
    return [true, ...(args.mayPause ? yield* machine.callPaced(callee, values) : machine.call(callee, values))];
  } catch (error) {
    if (!(error instanceof LuaError)) throw error;
    machine.unwindTo(depth);
    machine.step(ERROR_STEPS);
    return [false, onError(error.value)];
  } finally {
    machine.line = line;
  }
}

/** Unwraps a Redis error, which is a table, to its message, as Redis does here. */
function unwrapError(value: Value): Value {
  const message = value instanceof LuaTable ? value.get('err') : undefined;
  return typeof message === 'string' ? message : value;
}

function load(args: Arguments, text: string): Values {
  try {
    if (text.startsWith('\x1b')) throw new CompileError(1, 'attempt to load a compiled chunk');
    args.machine.step(COMPILE_STEPS + text.length * COMPILE_STEPS_PER_BYTE);
    args.machine.make(text.length * COMPILED_BYTES);
    return [finished(compile(args.machine, text))];
  } catch (error) {
    if (!(error instanceof CompileError)) throw error;
    return [undefined, error.message];
  }
}

/** Parses an integer in a base other than 10. */
function parseInBase(text: string, base: number): number | undefined {
  const digits = text
    .trim()
    .toLowerCase()
    .replace(base === 16 ? /^0x/ : /^$/, '');
  let value = 0;
  for (const digit of digits) {
    const digitValue = /[\da-z]/.test(digit) ? parseInt(digit, 36) : base;
    if (digitValue >= base) return undefined;
    value = value * base + digitValue;
  }
  return digits === '' ? undefined : value;
}

export const BASE_LIBRARY: Readonly<Record<string, Builtin>> = {
  assert(args) {
    if (isTruthy(args.any(0))) return args.values;
    throw args.machine.error(args.text(1, 'assertion failed!'));
  },
  collectgarbage: (args) => [args.text(0, 'collect') === 'count' ? 64 : 0],
  error(args) {
    const [message] = args.values;
    const level = args.integer(1, 1);
    const where = typeof message === 'string' || typeof message === 'number' ? args.machine.where(level) : '';
    const detail = level > 0 && where !== '' ? where + args.text(0) : message;
    throw new LuaError(detail, args.machine.line);
  },
  gcinfo: () => [64, 0],
  getmetatable(args) {
    const metatable = args.machine.metatableOf(args.any(0));
    return [metatable?.get('__metatable') ?? metatable];
  },
  ipairs(args) {
    const list = args.table(0);
    const step = ([, at]: Values): Values => {
      const index = Number(at) + 1;
      const value = list.get(index);
      return value === undefined ? [undefined] : [index, value];
    };
    return [step, list, 0];
  },
  load(args) {
    const read = args.function(0);
    let text = '';
    for (;;) {
      const [piece] = read(NOTHING);
      if (piece === undefined || piece === '') return load(args, text);
      if (typeof piece !== 'string') throw args.machine.error('reader function must return a string');
      args.machine.make(piece.length);
      text += piece;
    }
  },
  loadstring: (args) => load(args, args.text(0)),
  next: (args) => nextEntry(args.machine, args.table(0), args.values[1]),
  pairs(args) {
    const table = args.table(0);
    return [([, key]) => nextEntry(args.machine, table, key), table, undefined];
  },
  pcall(args) {
    const callee = args.any(0);
    return args.paced(protect(args, callee, args.values.slice(1), unwrapError));
  },
  rawequal: (args) => [args.any(0) === args.any(1)],
  rawget: (args) => [args.table(0).get(args.any(1))],
  rawset(args) {
    if (args.table(0).isReadOnly) throw args.readOnly();
    args.machine.setRaw(args.table(0), args.any(1), args.any(2));
    return [args.values[0]];
  },
  select(args) {
    const rest = args.values.slice(1);
    if (args.values[0] === '#') return [rest.length];
    const from = args.integer(0);
    if (from === 0 || from < -rest.length) throw args.argumentError(0, 'index out of range');
    return rest.slice(from < 0 ? from : from - 1);
  },
  setmetatable(args) {
    const table = args.table(0);
    const metatable = args.values[1];
    if (args.count < 2 || !(metatable === undefined || metatable instanceof LuaTable)) {
      throw args.argumentError(1, 'nil or table expected');
    }
    if (table.isReadOnly) throw args.readOnly();
    if (table.metatable?.get('__metatable') !== undefined)
      throw args.machine.error('cannot change a protected metatable');
    table.metatable = metatable;
    return [table];
  },
  tonumber(args) {
    const base = args.integer(1, 10);
    const [value] = args.values;
    // Parsing takes time in proportion to the length.
    if (typeof value === 'string') args.machine.step(value.length);
    if (base === 10) return [toNumber(args.any(0))];
    if (base < 2 || base > 36) throw args.argumentError(1, 'base out of range');
    return [parseInBase(args.text(0), base)];
  },
  tostring: (args) => [args.machine.textOf(args.any(0))],
  type: (args) => [typeOf(args.any(0))],
  unpack(args) {
    const list = args.table(0);
    const from = args.integer(1, 1);
    const to = args.integer(2, list.length);
    if (to - from >= MAX_RESULTS) throw args.machine.error('too many results to unpack');
    args.machine.pass(Math.max(to - from, 0));
    const values: Value[] = [];
    for (let at = from; at <= to; at++) values.push(list.get(at));
    return values;
  },
  xpcall(args) {
    const [callee, handler] = [args.any(0), args.any(1)];
    return args.paced(protect(args, callee, NOTHING, (value) => args.machine.call(handler, [value])[0]));
  },
};
