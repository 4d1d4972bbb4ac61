/** Holds a Lua state with the `redis` library and its compiled scripts. One script uses it at a time. */
import { randomInt } from 'node:crypto';
import { CommandError } from '../definition/command.js';
import { library } from '../lua/arguments.js';
import { Interpreter } from '../lua/interpreter.js';
import type { ScriptLimits } from '../lua/machine.js';
import { CompileError } from '../lua/syntax.js';
import { LuaError, LuaTable, type Values } from '../lua/values.js';
import { type Compiled, CompiledScripts, digestOf } from './compiled-scripts.js';
import { errorText } from './lua-replies.js';
import { REDIS_CONSTANTS, redisLibrary, type ScriptHost } from './redis-library.js';
import { registerFunctions } from './registration.js';
import { LIBRARY_SHEBANG } from './shebang.js';

/** A script or function that is ready to be called. */
export interface EntryPoint extends Compiled {
  readonly parameters: Values;
  /** The steps that the top level of a function's library has taken. */
  readonly loadSteps: number;
}

export class LuaRuntime {
  readonly interpreter: Interpreter;
  readonly compiled: CompiledScripts;
  host: ScriptHost | undefined;

  /** @param isPausable Whether its scripts run in time slices. */
  constructor(isPausable: boolean) {
    this.interpreter = new Interpreter(randomInt(2 ** 32), isPausable);
    this.compiled = new CompiledScripts(this.interpreter);
    const { machine } = this.interpreter;
    const functions = redisLibrary(() => {
      if (this.host === undefined) throw machine.error('no script is running');
      return this.host;
    });
    const api = library(machine, functions, REDIS_CONSTANTS);
    for (const name of ['redis', 'server']) this.interpreter.setGlobal(name, api);
  }

  /** Makes `math.random` repeat its numbers whenever `random` does. */
  seed(random: () => number): void {
    this.interpreter.random.seed(Math.floor(random() * 2 ** 32));
  }

  /**
   * Hands over the keys and arguments to a script. The first argument of a library names its function.
   * @param bounds Limits the top level of a library.
   * @throws CompileError, CommandError, LuaError or Stopped
   */
  enter(source: string, keys: string[], args: string[], bounds: ScriptLimits): EntryPoint {
    const { interpreter } = this;
    const { run, flags } = this.compiled.get(source);
    const isFunction = source.startsWith(LIBRARY_SHEBANG);
    interpreter.setGlobal('KEYS', isFunction ? undefined : new LuaTable(keys));
    interpreter.setGlobal('ARGV', isFunction ? undefined : new LuaTable(args));
    if (!isFunction) return { run, flags, parameters: [], loadSteps: 0 };
    const found = registerFunctions(interpreter, run, bounds).get(args[0]?.toLowerCase() ?? '');
    if (found === undefined) throw new CommandError('ERR Function not found');
    return {
      run: found.callback,
      flags: found.flags,
      parameters: [new LuaTable(keys), new LuaTable(args.slice(1))],
      loadSteps: bounds.steps - interpreter.machine.stepsLeft,
    };
  }

  /** Encodes the error of a script. Rethrows any other error, which stops the program. */
  errorReply(error: unknown, source: string): Uint8Array {
    return Buffer.from(
      errorText(error instanceof LuaError ? this.describe(error, source) : compileErrorText(error)),
      'latin1',
    );
  }

  private describe({ value, line }: LuaError, source: string): string {
    const own = value instanceof LuaTable ? value.get('err') : undefined;
    const message = typeof own === 'string' ? own : `ERR ${this.interpreter.machine.textOf(value)}`;
    return `${message} script: ${digestOf(source)}, on @user_script:${line}.`;
  }
}

/** Returns the message for an invalid script, and rethrows any other error. */
export function compileErrorText(error: unknown): string {
  if (error instanceof CompileError) return `ERR Error compiling script (new function): ${error.message}`;
  if (error instanceof CommandError) return error.message;
  throw error;
}
