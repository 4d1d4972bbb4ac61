/** Reads the arguments of library functions, with Lua's error messages for invalid ones. */
import { finished, type Paced } from '../../base/paced.js';
import type { Machine } from './machine.js';
import { LuaTable, LuaError, toNumber, typeOf, type LuaFunction, type Value, type Values } from './values.js';

export class Arguments {
  readonly machine: Machine;
  private readonly name: string;
  readonly values: Values;
  /** Whether the caller can be suspended and resumed (pause.ts). */
  readonly mayPause: boolean;

  constructor(machine: Machine, name: string, values: Values, mayPause = false) {
    this.machine = machine;
    this.name = name;
    this.values = values;
    this.mayPause = mayPause;
  }

  get count(): number {
    return this.values.length;
  }

  /** Runs the body of a long function, whose pauses take effect if the caller can be suspended. */
  paced(work: Paced<Values>): Values {
    return this.mayPause ? this.machine.runPausable(work) : finished(work);
  }

  any(at: number): Value {
    if (at >= this.count) throw this.argumentError(at, 'value expected');
    return this.values[at];
  }

  /** @param defaultValue The default if the argument is omitted. */
  number(at: number, defaultValue?: number): number {
    const value = this.values[at];
    if (value === undefined && defaultValue !== undefined) return defaultValue;
    const number = toNumber(value);
    if (number === undefined) throw this.wrongType(at, 'number');
    return number;
  }

  /** Reads a number and truncates its fraction. */
  integer(at: number, defaultValue?: number): number {
    const truncated = Math.trunc(this.number(at, defaultValue));
    return Number.isNaN(truncated) ? 0 : truncated;
  }

  text(at: number, defaultValue?: string): string {
    const value = this.values[at];
    if (value === undefined && defaultValue !== undefined) return defaultValue;
    const text = this.machine.toText(value);
    if (text === undefined) throw this.wrongType(at, 'string');
    return text;
  }

  table(at: number): LuaTable {
    const value = this.values[at];
    if (!(value instanceof LuaTable)) throw this.wrongType(at, 'table');
    return value;
  }

  function(at: number): LuaFunction {
    const value = this.values[at];
    if (typeof value !== 'function') throw this.wrongType(at, 'function');
    return value;
  }

  argumentError(at: number, reason: string): LuaError {
    // Like Lua, this takes the name from the calling line.
    const name = this.machine.line === 0 ? '?' : this.name;
    return this.machine.error(`bad argument #${at + 1} to '${name}' (${reason})`);
  }

  /**
   * Creates the error for a write to a read-only table. It has no source position prefix, like errors from C functions.
   */
  readOnly(): LuaError {
    return new LuaError('Attempt to modify a readonly table', this.machine.line);
  }

  wrongType(at: number, expected: string): LuaError {
    const found = at >= this.count ? 'no value' : typeOf(this.values[at]);
    return this.argumentError(at, `${expected} expected, got ${found}`);
  }
}

const CALL_STEPS = 5;

export type Builtin = (args: Arguments) => Values;

export function pausable(work: (args: Arguments) => Paced<Values>): Builtin {
  return (args) => args.paced(work(args));
}

/** Builds a read-only table of named functions. */
export function library(
  machine: Machine,
  functions: Readonly<Record<string, Builtin>>,
  constants: Readonly<Record<string, Value>> = {},
): LuaTable {
  const table = LuaTable.of({ ...functionsOf(machine, functions), ...constants });
  table.isReadOnly = true;
  return table;
}

export function functionsOf(
  machine: Machine,
  functions: Readonly<Record<string, Builtin>>,
): Readonly<Record<string, LuaFunction>> {
  const entries = Object.entries(functions).map(([name, work]): [string, LuaFunction] => {
    const run = (values: Values): Values => {
      machine.step(CALL_STEPS);
      machine.pass(values.length);
      const mayPause = machine.pausable === run;
      machine.pausable = undefined;
      return work(new Arguments(machine, name, values, mayPause));
    };
    return [name, run];
  });
  return Object.fromEntries(entries);
}
