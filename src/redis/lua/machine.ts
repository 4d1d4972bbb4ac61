/**
 * Implements the script runtime: resource limits, and the semantics of operators beyond plain arithmetic. One script
 * runs at a time.
 */
import type { Paced } from '../../base/paced.js';
import { markProgress } from '../../base/progress.js';
import { formattingSteps } from './number-text.js';
import { type Outcome, Paused, valuesOf } from './pause.js';
import {
  LuaTable,
  isTruthy,
  LuaError,
  NOTHING,
  NULL,
  toNumber,
  toText,
  typeOf,
  type LuaFunction,
  type Value,
  type Values,
} from './values.js';

/** Thrown to terminate a script that exceeds its bounds. `pcall` cannot catch it. */
export class ScriptAborted extends Error {
  readonly reason: 'time' | 'memory';

  constructor(reason: ScriptAborted['reason']) {
    super(`the script was stopped for its ${reason}`);
    this.reason = reason;
  }
}

export interface ScriptLimits {
  /** The step limit. A step is a repeated statement, a call or a field; operations on long strings count as several. */
  readonly steps: number;
  /** The limit on the total size of all strings and tables that the script creates, whether or not it keeps them. */
  readonly bytes: number;
}

/** The number of bytes processed per step. */
const BYTES_PER_STEP = 64;
/** The costs of operations that take longer than one step. */
const CALL_STEPS = 5;
const READ_NUMBER_STEPS = 3;
/** The number of characters compared per step. */
const COMPARED_PER_STEP = 1_024;
/** The number of arguments and results passed per step. */
const VALUES_PER_STEP = 4;
const FIELD_BYTES = 64;
/** The maximum total nesting depth across all active calls, chosen to fit the JavaScript stack. */
const MAX_DEPTH = 1_800;
const MAX_STRING_BYTES = 128 * 1024 * 1024;
const LARGE_BYTES = 1024 * 1024;
const MAX_CHARGED_BYTES = 8 * LARGE_BYTES;
const MAX_ROPE_BYTES = 16 * 1024;
/** A regular expression needs a flat string. This one never matches, so it keeps no reference to it. */
const FLATTENING = /(?!)/y;
/** V8 copies a growing array in one step. */
const MAX_TABLE_ENTRIES = 2 ** 22;

export class Machine {
  /** The current source line, for error messages. */
  line = 0;
  /** The script's name in error messages. */
  readonly chunk = 'user_script';
  readonly globals = new LuaTable();
  /** The metatable shared by all strings. */
  stringMetatable: LuaTable | undefined;
  /** The number of scripts run so far, which identifies per-script state. */
  script = 0;
  /**
   * `pausable` is the function being called by a caller that can be suspended. `paused` is that function's continuation
   * after it has returned early.
   */
  pausable: Value;
  paused: Paused | undefined;
  /** A pause is due when fewer than this many steps remain. */
  private pauseBelow = 0;
  /** The remaining budget of steps and bytes. */
  private steps = Infinity;
  private bytes = Infinity;
  /** The bytes by which the script may overdraw that budget. */
  private extraBytes = 0;
  private levels = 0;
  /** The line of each active function call. */
  private calls: number[] = [];
  /** Whether scripts are compiled so that their calls can pause, which makes them slower. */
  readonly isPausable: boolean;
  /** Is called before a large allocation, and may throw to stop the script. */
  onAllocation: ((bytes: number) => void) | undefined;

  constructor(isPausable: boolean) {
    this.isPausable = isPausable;
  }

  /**
   * Runs `work` within `bounds`.
   * @throws LuaError if the script fails, or Stopped if it exceeds its bounds.
   */
  run<Result>(bounds: ScriptLimits, work: () => Result): Result {
    this.steps = bounds.steps;
    this.bytes = bounds.bytes;
    this.calls = [];
    this.levels = this.line = this.extraBytes = 0;
    this.script++;
    this.pauseBelow = 0;
    this.pausable = undefined;
    return withoutStackTraces(work);
  }

  /** Resets the limits until the next pause, which is due after `steps` steps. */
  renew(bounds: ScriptLimits, steps: number): void {
    [this.steps, this.bytes, this.pauseBelow] = [bounds.steps, bounds.bytes, bounds.steps - steps];
  }

  /** Raises the running script's memory limit, also for the slices after the next pause. */
  allow(bytes: number): void {
    this.extraBytes += bytes;
  }

  get isPauseDue(): boolean {
    return this.steps < this.pauseBelow;
  }

  /** Works like `call`, for a function that may pause. */
  callPausing(callee: Value, args: Values, name = ''): Outcome {
    this.pausable = callee;
    const values = this.call(callee, args, name);
    const { paused } = this;
    this.pausable = this.paused = undefined;
    return paused ?? values;
  }

  /** Works like `callPausing`, for a library function. */
  *callPaced(callee: Value, args: Values): Paced<Values> {
    let outcome = this.callPausing(callee, args);
    for (; outcome instanceof Paused; outcome = outcome.resume()) yield;
    return valuesOf(outcome);
  }

  /** Returns the result of a pausable library function, which pauses after each of its pieces. */
  runPausable(pieces: Iterator<undefined, Values>): Values {
    const proceed = (): Values | Paused => {
      const next = pieces.next();
      return next.done === true ? next.value : new Paused(proceed);
    };
    const outcome = proceed();
    if (!(outcome instanceof Paused)) return outcome;
    this.paused = outcome;
    return NOTHING;
  }

  get bytesLeft(): number {
    return this.bytes;
  }

  /** The steps left to the script that ran last. */
  get stepsLeft(): number {
    return this.steps;
  }

  step(steps = 1): void {
    markProgress();
    this.steps -= steps;
    if (this.steps < 0) throw new ScriptAborted('time');
  }

  /** Charges for an allocation of this size that is about to be made. */
  make(bytes: number): void {
    this.checkLength(bytes);
    this.bytes -= bytes;
    if (this.bytes + this.extraBytes < 0) throw new ScriptAborted('memory');
    if (bytes > LARGE_BYTES) this.onAllocation?.(bytes);
    this.scan(bytes);
  }

  /** Charges for one native pass over this many bytes. It cannot be divided, so it always fits in a time slice. */
  scan(bytes: number): void {
    this.step((this.isPausable ? Math.min(bytes, MAX_CHARGED_BYTES) : bytes) / BYTES_PER_STEP);
  }

  checkLength(bytes: number): void {
    if (bytes > MAX_STRING_BYTES) throw this.error('string length overflow');
  }

  /**
   * Makes V8 allocate a long concatenation now. It would otherwise do so at its first use, and one time slice could use
   * thousands of them between two checks of the heap.
   */
  flattened(text: string): string {
    if (this.isPausable && text.length > MAX_ROPE_BYTES) FLATTENING.test(text);
    return text;
  }

  /** Converts a string or number to a string. Returns undefined for any other value. */
  toText(value: Value): string | undefined {
    if (typeof value === 'number') this.step(formattingSteps(value));
    return toText(value);
  }

  /** Charges for passing this many values one by one. */
  pass(count: number): void {
    this.step(count / VALUES_PER_STEP);
  }

  /**
   * @param levels The nesting depth of the function's source.
   * @param count The number of arguments.
   * @param steps The cost of the function's body.
   */
  enter(levels: number, count: number, steps: number): void {
    this.step(CALL_STEPS + count / VALUES_PER_STEP + steps);
    this.levels += levels;
    this.calls.push(this.line);
    if (this.levels > MAX_DEPTH) throw this.error('stack overflow');
  }

  leave(levels: number): void {
    this.levels -= levels;
    this.line = this.calls.pop() ?? 0;
  }

  /** The current call depth, which is restored when an error is caught. */
  get depth(): { readonly levels: number; readonly calls: number } {
    return { levels: this.levels, calls: this.calls.length };
  }

  unwindTo({ levels, calls }: { readonly levels: number; readonly calls: number }): void {
    this.levels = levels;
    this.calls.length = calls;
  }

  /** @param level 1 for where the running function was called, and 2 for where its caller was called. */
  where(level = 1): string {
    const line = level === 1 ? this.line : this.calls.at(1 - level);
    return line === undefined || line === 0 ? '' : `${this.chunk}:${line}: `;
  }

  error(message: string): LuaError {
    return new LuaError(`${this.where()}${message}`, this.line);
  }

  metatableOf(value: Value): LuaTable | undefined {
    if (value instanceof LuaTable) return value.metatable;
    return typeof value === 'string' ? this.stringMetatable : undefined;
  }

  /** @param name Describes the indexed value, for error messages. */
  index(of: Value, key: Value, name = ''): Value {
    let target = of;
    for (let hops = 0; hops < 100; hops++) {
      const raw = target instanceof LuaTable ? target.get(key) : undefined;
      if (raw !== undefined) return raw;
      const handler = this.metatableOf(target)?.get('__index');
      if (handler === undefined) {
        if (target instanceof LuaTable) return undefined;
        throw this.error(`attempt to index ${describeValue(name, target)}`);
      }
      if (typeof handler === 'function') return handler([target, key])[0];
      target = handler;
    }
    throw this.error('loop in gettable');
  }

  setIndex(of: Value, key: Value, value: Value, name = ''): void {
    let target = of;
    for (let hops = 0; hops < 100; hops++) {
      const handler = this.metatableOf(target)?.get('__newindex');
      if (target instanceof LuaTable && (handler === undefined || target.get(key) !== undefined)) {
        return this.setRaw(target, key, value);
      }
      if (handler === undefined) {
        throw this.error(`attempt to index ${describeValue(name, target)}`);
      }
      if (typeof handler === 'function') return void handler([target, key, value]);
      target = handler;
    }
    throw this.error('loop in settable');
  }

  setRaw(table: LuaTable, key: Value, value: Value): void {
    if (table.isReadOnly) throw this.error('Attempt to modify a readonly table');
    if (key === undefined) throw this.error('table index is nil');
    if (key !== key) throw this.error('table index is NaN');
    if (table.capacity > MAX_TABLE_ENTRIES) throw new ScriptAborted('memory');
    this.make(FIELD_BYTES);
    table.set(key, value);
  }

  /** @param name Describes the called value, for error messages. */
  call(callee: Value, args: Values, name = ''): Values {
    if (typeof callee === 'function') return callee(args);
    return this.functionOf(callee, name)([callee, ...args]);
  }

  private functionOf(callee: Value, name: string): LuaFunction {
    const handler = this.metatableOf(callee)?.get('__call');
    if (typeof handler === 'function') return handler;
    throw this.error(`attempt to call ${describeValue(name, callee)}`);
  }

  /**
   * Performs arithmetic on two values of which at least one is not a number.
   * @param names Describes both operands, for error messages.
   */
  arithmetic(event: string, left: Value, right: Value, names: readonly [string, string] = ['', '']): Value {
    this.step(READ_NUMBER_STEPS);
    const [a, b] = [toNumber(left), toNumber(right)];
    if (a !== undefined && b !== undefined) return calculate(event, a, b);
    const handler = this.metatableOf(left)?.get(event) ?? this.metatableOf(right)?.get(event);
    if (handler !== undefined) return this.call(handler, [left, right])[0];
    const [culprit, name] = a === undefined ? [left, names[0]] : [right, names[1]];
    throw this.error(`attempt to perform arithmetic on ${describeValue(name, culprit)}`);
  }

  concat(left: Value, right: Value, names: readonly [string, string] = ['', '']): Value {
    const [a, b] = [this.toText(left), this.toText(right)];
    if (a !== undefined && b !== undefined) {
      this.make(a.length + b.length);
      return this.flattened(a + b);
    }
    const handler = this.metatableOf(left)?.get('__concat') ?? this.metatableOf(right)?.get('__concat');
    if (handler !== undefined) return this.call(handler, [left, right])[0];
    const [culprit, name] = a === undefined ? [left, names[0]] : [right, names[1]];
    throw this.error(`attempt to concatenate ${describeValue(name, culprit)}`);
  }

  equals(left: Value, right: Value): boolean {
    if (typeof left === 'string' && typeof right === 'string') this.chargeComparison(left, right);
    if (left === right) return true;
    if (!(left instanceof LuaTable && right instanceof LuaTable)) return false;
    const handler = left.metatable?.get('__eq');
    if (handler === undefined || handler !== right.metatable?.get('__eq')) return false;
    return isTruthy(this.call(handler, [left, right])[0]);
  }

  /** Evaluates `left < right`. */
  isLess(left: Value, right: Value): boolean {
    if (typeof left === 'number' && typeof right === 'number') return left < right;
    if (typeof left === 'string' && typeof right === 'string') {
      this.chargeComparison(left, right);
      return left < right;
    }
    return this.compare('__lt', left, right) ?? this.cannotCompare(left, right);
  }

  /** Evaluates `left <= right`. */
  isLessOrEqual(left: Value, right: Value): boolean {
    if (typeof left === 'number' && typeof right === 'number') return left <= right;
    if (typeof left === 'string' && typeof right === 'string') {
      this.chargeComparison(left, right);
      return left <= right;
    }
    const isLessOrEqual = this.compare('__le', left, right);
    if (isLessOrEqual !== undefined) return isLessOrEqual;
    const isGreater = this.compare('__lt', right, left);
    return isGreater === undefined ? this.cannotCompare(left, right) : !isGreater;
  }

  lengthOf(value: Value, name = ''): number {
    if (typeof value === 'string') return value.length;
    if (value instanceof LuaTable) return value.length;
    throw this.error(`attempt to get length of ${describeValue(name, value)}`);
  }

  /** Converts a value as `tostring` does. */
  textOf(value: Value): string {
    const handler = this.metatableOf(value)?.get('__tostring');
    if (handler !== undefined) {
      const text = this.call(handler, [value])[0];
      if (typeof text !== 'string') throw this.error("'tostring' must return a string to 'print'");
      return text;
    }
    if (value === undefined) return 'nil';
    if (typeof value === 'boolean') return String(value);
    if (value === NULL) return NULL.text;
    if (typeof value === 'string' || typeof value === 'number') return this.toText(value) ?? '';
    return `${typeOf(value)}: 0x${numberOf(value).toString(16).padStart(12, '0')}`;
  }

  private chargeComparison(left: string, right: string): void {
    this.step(Math.min(left.length, right.length) / COMPARED_PER_STEP);
  }

  private compare(event: string, left: Value, right: Value): boolean | undefined {
    const handler = this.metatableOf(left)?.get(event);
    if (handler === undefined || handler !== this.metatableOf(right)?.get(event)) return undefined;
    return isTruthy(this.call(handler, [left, right])[0]);
  }

  private cannotCompare(left: Value, right: Value): never {
    const [a, b] = [typeOf(left), typeOf(right)];
    throw this.error(a === b ? `attempt to compare two ${a} values` : `attempt to compare ${a} with ${b}`);
  }
}

/** Scripts may raise many errors, whose position in the interpreter is of no use. */
export function withoutStackTraces<Result>(work: () => Result): Result {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    return work();
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

export function calculate(event: string, a: number, b: number): number {
  switch (event) {
    case '__add':
      return a + b;
    case '__sub':
      return a - b;
    case '__mul':
      return a * b;
    case '__div':
      return a / b;
    case '__mod':
      return remainder(a, b);
    case '__pow':
      return a ** b;
    default:
      return -a;
  }
}

function describeValue(name: string, value: Value): string {
  return name === '' ? `a ${typeOf(value)} value` : `${name} (a ${typeOf(value)} value)`;
}

/** Returns the remainder, with the sign of the divisor. */
export function remainder(a: number, b: number): number {
  return a - Math.floor(a / b) * b;
}

/** The numbers that identify tables and functions in place of addresses. */
const numbers = new WeakMap<object, number>();
let lastAddress = 0x7f0000000000;

function numberOf(value: object): number {
  let number = numbers.get(value);
  if (number === undefined) {
    lastAddress += 32;
    number = lastAddress;
    numbers.set(value, number);
  }
  return number;
}
