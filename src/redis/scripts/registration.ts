/**
 * Runs the top level of a function library, which registers its functions. That happens at FUNCTION LOAD, and again for
 * every call, because a call may run on any node and more than once. A library thus keeps no state between calls.
 */
import { type Arguments, library } from '../lua/arguments.js';
import type { Interpreter } from '../lua/interpreter.js';
import type { ScriptLimits } from '../lua/machine.js';
import { LuaError, type LuaFunction, LuaTable, NOTHING, type Value } from '../lua/values.js';
import { REDIS_CONSTANTS } from './redis-library.js';
import { SCRIPT_FLAGS } from './shebang.js';

export interface RegisteredFunction {
  readonly name: string;
  readonly callback: LuaFunction;
  readonly description: string | undefined;
  readonly flags: readonly string[];
}

/** The rule for the names of libraries and functions. Redis's message speaks of libraries for both. */
export const NAME = /^\w+$/;
export const INVALID_NAME =
  'Library names can only contain letters, numbers, or underscores(_) and must be at least one character long';

const API = 'server.register_function';
const NAMED_ARGUMENTS: readonly Value[] = ['function_name', 'callback', 'description', 'flags'];

/**
 * Returns the functions by their names in lower case.
 * @throws LuaError or Stopped
 */
export function registerFunctions(
  interpreter: Interpreter,
  topLevel: LuaFunction,
  bounds: ScriptLimits,
): ReadonlyMap<string, RegisteredFunction> {
  const { machine } = interpreter;
  const functions = new Map<string, RegisteredFunction>();
  let isLoading = true;
  const register = (args: Arguments): typeof NOTHING => {
    const found = isLoading ? parseRegistration(args.values) : `${API} can only be called on FUNCTION LOAD command`;
    if (typeof found === 'string' || functions.has(found.name.toLowerCase()))
      throw new LuaError(typeof found === 'string' ? found : 'Function already exists in the library', machine.line);
    functions.set(found.name.toLowerCase(), found);
    return NOTHING;
  };
  // A message would be logged again at every call.
  const api = library(machine, { register_function: register, log: () => NOTHING }, REDIS_CONSTANTS);
  api.metatable = machine.globals.metatable;
  // The result must be the same on every node, and independent of earlier scripts.
  const replaced = Object.entries({ redis: api, server: api, math: undefined, KEYS: undefined, ARGV: undefined });
  const before = replaced.map(([name]) => [name, machine.globals.get(name)] as const);
  try {
    for (const [name, value] of replaced) interpreter.setGlobal(name, value);
    interpreter.run(topLevel, bounds);
  } finally {
    isLoading = false;
    for (const [name, value] of before) interpreter.setGlobal(name, value);
  }
  return functions;
}

/** Returns the function that the arguments describe, or what is wrong with them. */
function parseRegistration(values: readonly Value[]): RegisteredFunction | string {
  const [name, callback] = values;
  if (values.length < 1 || values.length > 2) return `wrong number of arguments to ${API}`;
  if (values.length === 1)
    return name instanceof LuaTable
      ? parseRegistrationTable(name)
      : `calling ${API} with a single argument is only applicable to Lua table`;
  if (typeof name !== 'string') return `first argument to ${API} must be a string`;
  if (typeof callback !== 'function') return `second argument to ${API} must be a function`;
  return NAME.test(name) ? { name, callback, description: undefined, flags: [] } : INVALID_NAME;
}

function parseRegistrationTable(table: LuaTable): RegisteredFunction | string {
  for (let entry = table.next(undefined); entry; entry = table.next(entry[0]))
    if (!NAMED_ARGUMENTS.includes(entry[0])) return `unknown argument given to ${API}`;
  const [name, callback, description, listed = new LuaTable()] = NAMED_ARGUMENTS.map((key) => table.get(key));
  if (name === undefined) return `${API} must get a function name argument`;
  if (callback === undefined) return `${API} must get a callback argument`;
  if (typeof name !== 'string') return `function_name argument given to ${API} must be a string`;
  if (typeof callback !== 'function') return `callback argument given to ${API} must be a function`;
  if (description !== undefined && typeof description !== 'string')
    return `description argument given to ${API} must be a string`;
  if (!(listed instanceof LuaTable)) return `flags argument to ${API} must be a table representing function flags`;
  const given = new Set(Array.from({ length: listed.length }, (_, i) => listed.get(i + 1)));
  const flags = [...SCRIPT_FLAGS].filter((flag) => given.has(flag));
  if (flags.length < given.size) return 'unknown flag given';
  return NAME.test(name) ? { name, callback, description, flags } : INVALID_NAME;
}
