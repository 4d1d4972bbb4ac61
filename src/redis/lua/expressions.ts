/**
 * Compiles Lua expressions into JavaScript closures, which are built once and run many times. No text is ever evaluated
 * as code.
 */
import { assertNever } from '../../base/assert.js';
import { ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { calculate, remainder, type Machine } from './machine.js';
import type { Invoke, Replay } from './replay.js';
import type { Frame, VariableLocation, Scope } from './scope.js';
import type { Expression, FunctionBody, Operator } from './syntax.js';
import { LuaTable, isTruthy, NOTHING, type LuaFunction, type Value, type Values } from './values.js';

export type Evaluate = (frame: Frame) => Value;
export type EvaluateAll = (frame: Frame) => Values;

type ExpressionOf<Type extends Expression['type']> = Extract<Expression, { readonly type: Type }>;

const EVENTS = { '+': '__add', '-': '__sub', '*': '__mul', '/': '__div', '%': '__mod', '^': '__pow' } as const;

/** The cost in steps of a single operator, value or statement. */
const NODE_STEPS = 0.15;
const POWER_STEPS = 2;
const FUNCTION_STEPS = 1;

export class Expressions {
  private readonly machine: Machine;
  /** The scope of the function being compiled. */
  scope: Scope;
  /** Compiles a function body into code that creates the closure at run time. */
  private readonly functionOf: (compiled: FunctionBody) => Paced<(frame: Frame) => LuaFunction>;
  /** Set while a statement whose calls may pause is compiled. */
  replay: Replay | undefined;
  private nodes = 0;
  private level = 0;
  /** The cost in steps of running the code being compiled once. */
  private steps = 0;

  constructor(machine: Machine, scope: Scope, functionOf: Expressions['functionOf']) {
    this.machine = machine;
    this.scope = scope;
    this.functionOf = functionOf;
  }

  /** Runs `work` in the scope of a nested function. */
  *within<Result>(scope: Scope, work: Paced<Result>): Paced<Result> {
    const around = { scope: this.scope, level: this.level };
    [this.scope, this.level] = [scope, 0];
    const result = yield* work;
    [this.scope, this.level] = [around.scope, around.level];
    return result;
  }

  /** Compiles code that runs more or less often than the surrounding code, and returns its cost per run. */
  *withCost<Result>(work: Paced<Result>): Paced<{ readonly compiled: Result; readonly steps: number }> {
    const around = this.steps;
    this.steps = 0;
    const compiled = yield* work;
    const { steps } = this;
    this.steps = around;
    return { compiled, steps };
  }

  /** Runs `work` one nesting level deeper. */
  *nested<Result>(work: Paced<Result>): Paced<Result> {
    if (++this.nodes % ITEMS_PER_SLICE === 0) yield;
    this.steps += NODE_STEPS;
    this.level++;
    this.scope.depth = Math.max(this.scope.depth, this.level);
    const result = yield* work;
    this.level--;
    return result;
  }

  /** Compiles an expression that yields one value. */
  *one(node: Expression): Paced<Evaluate> {
    const evaluate = yield* this.nested(this.compileNode(node));
    return this.replay === undefined || node.type === 'constant' || node.type === 'call'
      ? evaluate
      : this.replay.recorded(evaluate);
  }

  private *compileList(nodes: readonly Expression[]): Paced<readonly Evaluate[]> {
    const all: Evaluate[] = [];
    for (const node of nodes) all.push(yield* this.one(node));
    return all;
  }

  /** Compiles an expression list, in which the last expression yields all its values. */
  *all(nodes: readonly Expression[]): Paced<EvaluateAll> {
    const last = nodes.at(-1);
    if (last === undefined) return () => NOTHING;
    if (last.type !== 'call' && last.type !== 'rest') return each(yield* this.compileList(nodes));
    const first = yield* this.compileList(nodes.slice(0, -1));
    const rest = last.type === 'call' ? yield* this.nested(this.call(last)) : (frame: Frame): Values => frame.rest;
    if (first.length === 0) return rest;
    return (frame) => {
      const values = evaluateEach(first, frame);
      for (const value of rest(frame)) values.push(value);
      return values;
    };
  }

  /** Returns a setter for an existing variable. */
  assign({ in: list, at }: VariableLocation): (frame: Frame, value: Value) => void {
    if (list === 'locals') return (frame, value) => void (frame.locals[at] = value);
    return (frame, value) => {
      const cell = frame[list][at];
      if (cell !== undefined) cell.value = value;
    };
  }

  /** Describes an expression as Lua's error messages do. */
  nameOf(node: Expression): string {
    switch (node.type) {
      case 'name': {
        const location = this.scope.find(node.name);
        const kind = location === undefined ? 'global' : location.in === 'upvalues' ? 'upvalue' : 'local';
        return `${kind} '${node.name}'`;
      }
      case 'index':
        return `field '${node.key.type === 'constant' && typeof node.key.value === 'string' ? node.key.value : '?'}'`;
      default:
        return '';
    }
  }

  private *compileNode(node: Expression): Paced<Evaluate> {
    switch (node.type) {
      case 'constant': {
        const { value } = node;
        return () => value;
      }
      case 'rest':
        return (frame) => frame.rest[0];
      case 'single':
        return yield* this.one(node.of);
      case 'call': {
        const call = yield* this.call(node);
        return (frame) => call(frame)[0];
      }
      case 'name':
        return this.variable(node);
      case 'function':
        this.steps += FUNCTION_STEPS;
        return yield* this.functionOf(node);
      case 'table':
        return yield* this.table(node);
      case 'and': {
        const [left, right] = [yield* this.one(node.left), yield* this.one(node.right)];
        return (frame) => {
          const value = left(frame);
          return isTruthy(value) ? right(frame) : value;
        };
      }
      case 'or': {
        const [left, right] = [yield* this.one(node.left), yield* this.one(node.right)];
        return (frame) => {
          const value = left(frame);
          return isTruthy(value) ? value : right(frame);
        };
      }
      case 'unary':
        return yield* this.unary(node);
      case 'binary':
        return yield* this.binary(node);
      case 'index':
        return yield* this.index(node);
      default:
        return assertNever(node, 'expression');
    }
  }

  private *call({ base, method, args: given, line }: ExpressionOf<'call'>): Paced<EvaluateAll> {
    const { machine } = this;
    const of = yield* this.one(base);
    const args = yield* this.all(given);
    const name = this.nameOf(base);
    if (method !== undefined) return this.methodCall(of, name, method, args, line);
    if (this.replay !== undefined) {
      return this.replay.call(machine, name, (invoke) => (frame) => {
        const callee = of(frame);
        const values = args(frame);
        machine.line = line;
        return invoke(frame, callee, values);
      });
    }
    return (frame) => {
      const callee = of(frame);
      const values = args(frame);
      machine.line = line;
      return typeof callee === 'function' ? callee(values) : machine.call(callee, values, name);
    };
  }

  private methodCall(of: Evaluate, receiverName: string, method: string, args: EvaluateAll, line: number): EvaluateAll {
    const { machine, replay } = this;
    const name = `method '${method}'`;
    const lookUp = (frame: Frame): Values => {
      const self = of(frame);
      machine.line = line;
      return [self, machine.index(self, method, receiverName)];
    };
    const target = replay?.recorded(lookUp) ?? lookUp;
    const build =
      (invoke: Invoke): EvaluateAll =>
      (frame) => {
        const found = target(frame);
        const values = [found[0], ...args(frame)];
        machine.line = line;
        return invoke(frame, found[1], values);
      };
    return replay?.call(machine, name, build) ?? build((_frame, callee, values) => machine.call(callee, values, name));
  }

  private variable({ name, line }: ExpressionOf<'name'>): Evaluate {
    const { machine } = this;
    const location = this.scope.find(name);
    if (location === undefined) {
      const { globals } = machine;
      return () => {
        const value = globals.get(name);
        if (value !== undefined) return value;
        machine.line = line;
        return machine.index(globals, name);
      };
    }
    const { at } = location;
    if (location.in === 'locals') return (frame) => frame.locals[at];
    return location.in === 'cells' ? (frame) => frame.cells[at]?.value : (frame) => frame.upvalues[at]?.value;
  }

  private *index({ base, key, line }: ExpressionOf<'index'>): Paced<Evaluate> {
    const { machine } = this;
    const [of, at] = [yield* this.one(base), yield* this.one(key)];
    const name = this.nameOf(base);
    return (frame) => {
      const target = of(frame);
      const field = at(frame);
      const raw = target instanceof LuaTable ? target.get(field) : undefined;
      if (raw !== undefined) return raw;
      machine.line = line;
      return machine.index(target, field, name);
    };
  }

  private *table({ items, fields }: ExpressionOf<'table'>): Paced<Evaluate> {
    const { machine } = this;
    const listed = yield* this.all(items);
    const named: (readonly [Evaluate, Evaluate])[] = [];
    for (const { key, value } of fields) named.push([yield* this.one(key), yield* this.one(value)]);
    return (frame) => {
      const values = listed(frame);
      machine.make(64 + 8 * values.length);
      const table = new LuaTable([...values]);
      for (const [keyOf, valueOf] of named) {
        const [key, value] = [keyOf(frame), valueOf(frame)];
        // Positional items override keyed ones, wherever they appear.
        if (typeof key !== 'number' || !(key >= 1 && key <= values.length)) machine.setRaw(table, key, value);
      }
      return table;
    };
  }

  private *unary({ operator, argument, line }: ExpressionOf<'unary'>): Paced<Evaluate> {
    const { machine } = this;
    const of = yield* this.one(argument);
    const name = this.nameOf(argument);
    switch (operator) {
      case 'not':
        return (frame) => !isTruthy(of(frame));
      case '-':
        return (frame) => {
          const value = of(frame);
          if (typeof value === 'number') return -value;
          machine.line = line;
          return machine.arithmetic('__unm', value, value, [name, name]);
        };
      case '#':
        return (frame) => {
          const value = of(frame);
          machine.line = line;
          return machine.lengthOf(value, name);
        };
      default:
        return assertNever(operator, 'operator');
    }
  }

  private *binary({ operator, left, right, line }: ExpressionOf<'binary'>): Paced<Evaluate> {
    const { machine } = this;
    const [a, b] = [yield* this.one(left), yield* this.one(right)];
    if (operator === '^') this.steps += POWER_STEPS;
    const names = [this.nameOf(left), this.nameOf(right)] as const;
    const work = operationFor(machine, operator, names);
    const fast = typeof work === 'function' ? undefined : work.onNumbers;
    const any = typeof work === 'function' ? work : work.onValues;
    return (frame) => {
      const first = a(frame);
      const second = b(frame);
      if (fast !== undefined && typeof first === 'number' && typeof second === 'number') return fast(first, second);
      machine.line = line;
      return any(first, second);
    };
  }
}

type Work = (a: Value, b: Value) => Value;

function operationFor(
  machine: Machine,
  operator: Operator,
  names: readonly [string, string],
): Work | { readonly onNumbers: (a: number, b: number) => Value; readonly onValues: Work } {
  switch (operator) {
    case '==':
      return (a, b) => machine.equals(a, b);
    case '~=':
      return (a, b) => !machine.equals(a, b);
    case '<':
      return (a, b) => machine.isLess(a, b);
    case '<=':
      return (a, b) => machine.isLessOrEqual(a, b);
    case '>':
      return (a, b) => machine.isLess(b, a);
    case '>=':
      return (a, b) => machine.isLessOrEqual(b, a);
    case '..':
      return (a, b) => machine.concat(a, b, names);
    default: {
      const event = EVENTS[operator];
      const onValues: Work = (a, b) => machine.arithmetic(event, a, b, names);
      if (operator === '+') return { onNumbers: (a, b) => a + b, onValues };
      if (operator === '-') return { onNumbers: (a, b) => a - b, onValues };
      if (operator === '%') return { onNumbers: remainder, onValues };
      return { onNumbers: (a, b) => calculate(event, a, b), onValues };
    }
  }
}

function each(evaluate: readonly Evaluate[]): EvaluateAll {
  const [a, b, c] = evaluate;
  if (a !== undefined && b === undefined) return (frame) => [a(frame)];
  if (a !== undefined && b !== undefined && c === undefined) return (frame) => [a(frame), b(frame)];
  return (frame) => evaluateEach(evaluate, frame);
}

function evaluateEach(evaluate: readonly Evaluate[], frame: Frame): Value[] {
  const values = new Array<Value>(evaluate.length);
  for (let i = 0; i < values.length; i++) values[i] = evaluate[i]?.(frame);
  return values;
}
