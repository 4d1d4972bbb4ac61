/**
 * Lua 5.1 as Redis has it: one state, in which scripts run one after the other. Their functions are closures of JavaScript, so that every step
 * of them can be counted and ended. What they find there they cannot change, and they make no globals.
 */
import { functionsOf, library } from './arguments.js';
import { BASE_LIBRARY } from './base-library.js';
import { BIT_LIBRARY } from './bit-library.js';
import { compile } from './compile.js';
import { jsonLibrary } from './json-library.js';
import { Machine, type Bounds } from './machine.js';
import { MATH_CONSTANTS, mathLibrary, Random } from './math-library.js';
import { messagePackLibrary } from './message-pack-library.js';
import { Paused } from './pause.js';
import { STRING_LIBRARY } from './string-library.js';
import { STRUCT_LIBRARY } from './struct-library.js';
import { TABLE_LIBRARY } from './table-library.js';
import { LuaTable, type LuaFunction, type Value, type Values } from './values.js';

export class Interpreter {
  readonly machine = new Machine();

  /** @param seed of math.random */
  constructor(seed = 0) {
    const { machine } = this;
    const { globals } = machine;
    const string = library(machine, STRING_LIBRARY);
    machine.stringMetatable = LuaTable.of({ __index: string });
    machine.stringMetatable.isReadOnly = true;
    const tables = {
      string,
      table: library(machine, TABLE_LIBRARY),
      bit: library(machine, BIT_LIBRARY),
      math: library(machine, mathLibrary(new Random(seed)), MATH_CONSTANTS),
      cjson: jsonLibrary(machine),
      cmsgpack: messagePackLibrary(machine),
      struct: library(machine, STRUCT_LIBRARY),
      _G: globals,
      _VERSION: 'Lua 5.1',
    };
    for (const [name, value] of Object.entries({ ...functionsOf(machine, BASE_LIBRARY), ...tables }))
      globals.set(name, value);
    const unknown = ([, name]: Values): Values => {
      throw machine.error(`Script attempted to access nonexistent global variable '${machine.textOf(name)}'`);
    };
    globals.metatable = LuaTable.of({ __index: unknown });
    globals.metatable.isReadOnly = true;
    globals.isReadOnly = true;
  }

  /** Of the program around. */
  setGlobal(name: string, value: Value): void {
    this.machine.globals.set(name, value);
  }

  /** @param text Latin-1. @throws CompileError */
  compile(text: string): LuaFunction {
    return compile(this.machine, text);
  }

  /** @throws LuaError, Stopped */
  run(script: LuaFunction, bounds: Bounds): Value {
    return this.machine.run(bounds, () => script([])[0]);
  }

  /**
   * As `run`, with a pause after about `steps` each time, in which it tells what it has taken since the one before. No other script runs here meanwhile.
   * @param bounds between two pauses
   */
  *runTimeSliced(script: LuaFunction, bounds: Bounds, steps: number): Generator<Bounds, Value, undefined> {
    const { machine } = this;
    let outcome = machine.run(bounds, () => {
      machine.renew(bounds, steps);
      return machine.callPausing(script, []);
    });
    while (outcome instanceof Paused) {
      yield { steps: bounds.steps - machine.stepsLeft, bytes: bounds.bytes - machine.bytesLeft };
      machine.renew(bounds, steps);
      outcome = outcome.resume();
    }
    return typeof outcome === 'object' ? outcome[0] : undefined;
  }
}
