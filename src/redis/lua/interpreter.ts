/**
 * Implements Lua 5.1 as in Redis: one state in which scripts run sequentially. Their functions are JavaScript closures,
 * so that every step can be counted and the script stopped. Scripts can neither modify the existing globals nor create
 * new ones.
 */
import { finished, type Paced } from '../../base/paced.js';
import { functionsOf, library } from './arguments.js';
import { BASE_LIBRARY } from './base-library.js';
import { BIT_LIBRARY } from './bit-library.js';
import { compile } from './compile.js';
import { jsonLibrary } from './json-library.js';
import { type ScriptLimits, Machine, withoutStackTraces } from './machine.js';
import { MATH_CONSTANTS, mathLibrary, Random } from './math-library.js';
import { messagePackLibrary } from './message-pack-library.js';
import { Paused } from './pause.js';
import { STRING_LIBRARY } from './string-library.js';
import { STRUCT_LIBRARY } from './struct-library.js';
import { TABLE_LIBRARY } from './table-library.js';
import { LuaTable, type LuaFunction, type Value, type Values } from './values.js';

export class Interpreter {
  readonly machine: Machine;
  readonly random: Random;

  /**
   * @param seed The seed for math.random.
   * @param isPausable See `Machine`.
   */
  constructor(seed = 0, isPausable = false) {
    this.machine = new Machine(isPausable);
    this.random = new Random(seed);
    const { machine } = this;
    const { globals } = machine;
    const string = library(machine, STRING_LIBRARY);
    machine.stringMetatable = LuaTable.of({ __index: string });
    machine.stringMetatable.isReadOnly = true;
    const tables = {
      string,
      table: library(machine, TABLE_LIBRARY),
      bit: library(machine, BIT_LIBRARY),
      math: library(machine, mathLibrary(this.random), MATH_CONSTANTS),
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

  /** Sets a global on behalf of the host program. */
  setGlobal(name: string, value: Value): void {
    this.machine.globals.set(name, value);
  }

  /**
   * @param text The source, in Latin-1.
   * @throws CompileError if the source is invalid.
   */
  compile(text: string): LuaFunction {
    return finished(this.compilePaced(text));
  }

  compilePaced(text: string): Paced<LuaFunction> {
    return compile(this.machine, text);
  }

  /** @throws LuaError if the script fails, or Stopped if it exceeds its bounds. */
  run(script: LuaFunction, bounds: ScriptLimits, args: Values = []): Value {
    return this.machine.run(bounds, () => script(args)[0]);
  }

  /**
   * Works like `run`, but pauses about every `steps` steps and yields the resources used since the previous pause. No
   * other script may run on this interpreter in the meantime.
   * @param bounds The limits between two pauses.
   */
  *runTimeSliced(
    script: LuaFunction,
    bounds: ScriptLimits,
    steps: number,
    args: Values = [],
  ): Generator<ScriptLimits, Value, undefined> {
    const { machine } = this;
    let outcome = machine.run(bounds, () => {
      machine.renew(bounds, steps);
      return machine.callPausing(script, args);
    });
    while (outcome instanceof Paused) {
      yield { steps: bounds.steps - machine.stepsLeft, bytes: bounds.bytes - machine.bytesLeft };
      machine.renew(bounds, steps);
      outcome = withoutStackTraces(outcome.resume);
    }
    return typeof outcome === 'object' ? outcome[0] : undefined;
  }
}
