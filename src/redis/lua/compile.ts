/** Compiles a script's source into a function. This module handles its statements and the functions that it defines. */
import { assertNever } from '../../base/assert.js';
import type { Paced } from '../../base/paced.js';
import { type Evaluate, type EvaluateAll, Expressions } from './expressions.js';
import type { Machine } from './machine.js';
import { parse } from './parser.js';
import { BREAK, type Completion, leaveLoop, type Outcome, Paused, valuesOf } from './pause.js';
import { Replay } from './replay.js';
import { type Cell, Frame, Captures, type VariableLocation, Scope } from './scope.js';
import { CompileError, type Block, type Expression, type FunctionBody, type Statement } from './syntax.js';
import { isTruthy, NOTHING, toNumber, type LuaFunction, type Value, type Values } from './values.js';

type Execute = (frame: Frame) => Outcome;
/** A compiled block and the cost in steps of running it once, which the caller must charge. */
interface CostedBlock {
  readonly run: Execute;
  readonly steps: number;
}
type Assign = (frame: Frame, value: Value) => void;
type Target = (frame: Frame) => (value: Value) => void;
type StatementOf<Type extends Statement['type']> = Extract<Statement, { readonly type: Type }>;

/**
 * @param text The source, in Latin-1.
 * @throws CompileError if the source is invalid.
 */
export function* compile(machine: Machine, text: string): Paced<LuaFunction> {
  const chunk: FunctionBody = { parameters: [], isVararg: true, body: yield* parse(text), line: 0 };
  const captures = new Captures();
  try {
    let make = yield* new Compiler(machine, captures).functionOf(chunk);
    captures.declared = 0;
    // The first pass has found out which locals are captured.
    if (captures.variables.size > 0) make = yield* new Compiler(machine, captures).functionOf(chunk);
    return make(new Frame([], NOTHING));
  } catch (error) {
    // The parser does not limit chains such as `1 + 1 + ...`, which may overflow the stack here.
    throw error instanceof RangeError ? new CompileError(1, 'chunk has too many syntax levels') : error;
  }
}

class Compiler {
  private readonly machine: Machine;
  private readonly captures: Captures;
  private readonly expressions: Expressions;

  constructor(machine: Machine, captures: Captures) {
    this.machine = machine;
    this.captures = captures;
    const scope = new Scope(captures, undefined);
    this.expressions = new Expressions(machine, scope, (made) => this.functionOf(made));
  }

  *functionOf({ parameters, isVararg, body, line }: FunctionBody): Paced<(frame: Frame) => LuaFunction> {
    const { machine } = this;
    const scope = new Scope(this.captures, this.expressions.scope);
    const { assigns, run, steps } = yield* this.expressions.within(scope, this.functionBody(parameters, body, line));
    const { sources, depth } = scope;
    const { length } = assigns;
    const leave = (completion: Completion): Values => {
      machine.leave(depth);
      return valuesOf(completion);
    };
    return (frame) => {
      const upvalues = new Array<Cell>(sources.length);
      for (let i = 0; i < upvalues.length; i++) upvalues[i] = cellAt(frame, sources[i]);
      return function made(args) {
        machine.enter(depth, args.length, steps);
        const inner = new Frame(upvalues, isVararg ? args.slice(length) : NOTHING);
        for (let i = 0; i < length; i++) assigns[i]?.(inner, args[i]);
        inner.mayPause = machine.pausable === made;
        machine.pausable = undefined;
        const outcome = run(inner);
        if (!(outcome instanceof Paused)) return leave(outcome);
        machine.paused = outcome.followedBy(leave);
        return NOTHING;
      };
    };
  }

  private *functionBody(
    names: readonly string[],
    body: Block,
    line: number,
  ): Paced<CostedBlock & { readonly assigns: Assign[] }> {
    const assigns = names.map((name) => this.declare(name, line));
    return { assigns, ...(yield* this.block(body)) };
  }

  /** Declares a local and returns the function that initializes it. */
  private declare(name: string, line: number): Assign {
    const { scope } = this.expressions;
    const { in: list, at } = scope.declare(name);
    if (scope.hasTooManyLocals) throw new CompileError(line, 'too many local variables');
    if (list === 'locals') return (frame, value) => void (frame.locals[at] = value);
    return (frame, value) => void (frame.cells[at] = { value });
  }

  private *block(body: Block): Paced<CostedBlock> {
    const { scope } = this.expressions;
    scope.open();
    const costed = yield* this.sequence(body);
    scope.close();
    return costed;
  }

  /** Compiles a block that counts its own steps. */
  private *countedBlock(body: Block): Paced<Execute> {
    const { machine } = this;
    const { run, steps } = yield* this.block(body);
    return (frame) => {
      machine.step(steps);
      return run(frame);
    };
  }

  private *sequence(body: Block): Paced<CostedBlock> {
    const { expressions } = this;
    const { compiled: each, steps } = yield* expressions.withCost(this.statements(body));
    const [only] = each;
    if (only !== undefined && each.length === 1) return { run: only, steps };
    const later = (paused: Paused, frame: Frame, from: number): Paused =>
      paused.followedBy((completion) => completion ?? run(frame, from));
    const run = (frame: Frame, from = 0): Outcome => {
      for (let i = from; i < each.length; i++) {
        const outcome = each[i]?.(frame);
        if (outcome !== undefined) return outcome instanceof Paused ? later(outcome, frame, i + 1) : outcome;
      }
      return undefined;
    };
    return { run, steps };
  }

  private *statements(body: Block): Paced<readonly Execute[]> {
    const { expressions } = this;
    const around = expressions.replay;
    const each: Execute[] = [];
    for (const node of body) {
      const mayPause = this.machine.isPausable && node.hasCalls === true;
      const isLoop = mayPause && (node.type === 'while' || node.type === 'repeat');
      const replay = (expressions.replay = mayPause && !isLoop ? new Replay() : undefined);
      const execute = yield* expressions.nested(this.statement(isLoop ? withInnerCondition(node) : node));
      each.push(replay?.statement(execute) ?? execute);
    }
    expressions.replay = around;
    return each;
  }

  private *statement(node: Statement): Paced<Execute> {
    const { expressions } = this;
    switch (node.type) {
      case 'local':
        return yield* this.local(node);
      case 'assign':
        return yield* this.assignment(node);
      case 'call':
        return assignAll(yield* expressions.all([node.call]), []);
      case 'local-function': {
        const assign = this.declare(node.name, node.line);
        const location = expressions.scope.find(node.name);
        const make = yield* this.functionOf(node.made);
        if (location?.in === 'cells') {
          const { at } = location;
          // Job-queue scripts begin with dozens of these.
          return (frame) => {
            const cell: Cell = (frame.cells[at] = { value: undefined });
            cell.value = make(frame);
            return undefined;
          };
        }
        const reassign = location === undefined ? assign : expressions.assign(location);
        return (frame) => {
          // The local exists before the closure is created, so that it can recurse.
          assign(frame, undefined);
          reassign(frame, make(frame));
          return undefined;
        };
      }
      case 'return':
        return yield* expressions.all(node.values);
      case 'do':
        return yield* this.countedBlock(node.body);
      case 'break':
        return () => BREAK;
      case 'if':
        return yield* this.choice(node);
      case 'while': {
        const condition = yield* expressions.withCost(expressions.one(node.condition));
        const { run, steps } = yield* this.block(node.body);
        return this.repeated(condition.compiled, run, () => false, condition.steps + steps);
      }
      case 'repeat': {
        // The condition sees the locals of the body.
        expressions.scope.open();
        const { run, steps } = yield* this.sequence(node.body);
        const until = yield* expressions.withCost(expressions.one(node.until));
        expressions.scope.close();
        return this.repeated(() => true, run, until.compiled, until.steps + steps);
      }
      case 'count':
        return yield* this.count(node);
      case 'iterate':
        return yield* this.iterate(node);
      default:
        return assertNever(node, 'statement');
    }
  }

  private *local({ names, values, line }: StatementOf<'local'>): Paced<Execute> {
    const [name] = names;
    const [value] = values;
    if (name !== undefined && value !== undefined && names.length === 1 && values.length === 1) {
      const one = yield* this.expressions.one(value);
      const assign = this.declare(name, line);
      return (frame) => void assign(frame, one(frame));
    }
    const all = yield* this.expressions.all(values);
    return assignAll(
      all,
      names.map((each) => this.declare(each, line)),
    );
  }

  private *assignment({ targets, values }: StatementOf<'assign'>): Paced<Execute> {
    const resolvers: Target[] = [];
    for (const target of targets) resolvers.push(yield* this.target(target));
    const [first] = resolvers;
    const [value] = values;
    if (first !== undefined && value !== undefined && resolvers.length === 1 && values.length === 1) {
      const one = yield* this.expressions.one(value);
      return (frame) => void first(frame)(one(frame));
    }
    const all = yield* this.expressions.all(values);
    return (frame) => {
      const sets = resolvers.map((location) => location(frame));
      const given = all(frame);
      for (let i = sets.length - 1; i >= 0; i--) sets[i]?.(given[i]);
      return undefined;
    };
  }

  /** Compiles an assignment target. It is resolved first, and assigned once the values have been evaluated. */
  private *target(node: Expression): Paced<Target> {
    const { machine, expressions } = this;
    const { line } = node;
    if (node.type === 'name') {
      const { name } = node;
      const location = expressions.scope.find(name);
      if (location !== undefined) {
        const assign = expressions.assign(location);
        return (frame) => (value) => assign(frame, value);
      }
      return () => (value) => {
        machine.line = line;
        machine.setIndex(machine.globals, name, value);
      };
    }
    if (node.type !== 'index') throw new CompileError(line, "syntax error near '='");
    const [of, at] = [yield* expressions.one(node.base), yield* expressions.one(node.key)];
    const name = expressions.nameOf(node.base);
    return (frame) => {
      const table = of(frame);
      const key = at(frame);
      return (value) => {
        machine.line = line;
        machine.setIndex(table, key, value, name);
      };
    };
  }

  private *choice({ clauses, elseBlock }: StatementOf<'if'>): Paced<Execute> {
    const each: { readonly holds: Evaluate; readonly run: Execute }[] = [];
    for (const { condition, body } of clauses)
      each.push({ holds: yield* this.expressions.one(condition), run: yield* this.countedBlock(body) });
    const last = elseBlock && (yield* this.countedBlock(elseBlock));
    return (frame) => {
      for (const { holds, run } of each) if (isTruthy(holds(frame))) return run(frame);
      return last?.(frame);
    };
  }

  /** @param steps The cost of one iteration, including both conditions. */
  private repeated(condition: Evaluate, run: Execute, until: Evaluate, steps: number): Execute {
    const { machine } = this;
    const loop = (frame: Frame): Outcome => {
      while (isTruthy(condition(frame))) {
        machine.step(1 + steps);
        const outcome = run(frame);
        if (outcome !== undefined || (frame.mayPause && machine.isPauseDue))
          return leaveLoop(outcome, () => (isTruthy(until(frame)) ? undefined : loop(frame)));
        if (isTruthy(until(frame))) break;
      }
      return undefined;
    };
    return loop;
  }

  private *count({ name, from, to, step, body, line }: StatementOf<'count'>): Paced<Execute> {
    const { machine, expressions } = this;
    const [first, last] = [yield* expressions.one(from), yield* expressions.one(to)];
    const by: Evaluate = step === undefined ? () => 1 : yield* expressions.one(step);
    const { assigns, run, steps } = yield* this.loopBody([name], body, line);
    const numberOf = (value: Value, what: string): number => {
      const number = toNumber(value);
      machine.line = line;
      if (number === undefined) throw machine.error(`'for' ${what} must be a number`);
      return number;
    };
    const loop = (frame: Frame, start: number, end: number, increment: number): Outcome => {
      for (let at = start; increment > 0 ? at <= end : at >= end; at += increment) {
        machine.step(1 + steps);
        assigns[0]?.(frame, at);
        const outcome = run(frame);
        if (outcome !== undefined || (frame.mayPause && machine.isPauseDue))
          return leaveLoop(outcome, loop.bind(undefined, frame, at + increment, end, increment));
      }
      return undefined;
    };
    return (frame) =>
      loop(frame, numberOf(first(frame), 'initial value'), numberOf(last(frame), 'limit'), numberOf(by(frame), 'step'));
  }

  private *iterate({ names, values, body, line }: StatementOf<'iterate'>): Paced<Execute> {
    const { machine } = this;
    const all = yield* this.expressions.all(values);
    const { assigns, run, steps } = yield* this.loopBody(names, body, line);
    const loop = (frame: Frame, [next, state, first]: Values): Outcome => {
      let control = first;
      for (;;) {
        machine.step(1 + steps);
        machine.line = line;
        const given = machine.call(next, [state, control]);
        control = given[0];
        if (control === undefined) return undefined;
        assigns.forEach((assign, i) => assign(frame, given[i]));
        const outcome = run(frame);
        if (outcome !== undefined || (frame.mayPause && machine.isPauseDue))
          return leaveLoop(outcome, () => loop(frame, [next, state, control]));
      }
    };
    return (frame) => loop(frame, all(frame));
  }

  private *loopBody(
    names: readonly string[],
    body: Block,
    line: number,
  ): Paced<CostedBlock & { readonly assigns: Assign[] }> {
    const { scope } = this.expressions;
    scope.open();
    const made = yield* this.functionBody(names, body, line);
    scope.close();
    return made;
  }
}

function cellAt(frame: Frame, location: VariableLocation | undefined): Cell {
  return (location && (location.in === 'upvalues' ? frame.upvalues : frame.cells)[location.at]) ?? { value: undefined };
}

/** Builds a statement that assigns the results of `values`. */
function assignAll(values: EvaluateAll, assigns: readonly Assign[]): Execute {
  return (frame) => {
    const given = values(frame);
    for (let i = 0; i < assigns.length; i++) assigns[i]?.(frame, given[i]);
    return undefined;
  };
}

/** Moves the condition of a loop into a statement of its body, where it can be replayed. */
function withInnerCondition(node: StatementOf<'while' | 'repeat'>): Statement {
  const { body, line } = node;
  const exit: Block = [{ type: 'break', line }];
  const choice = (condition: Expression, chosen: Block, elseBlock?: Block): Statement => ({
    type: 'if',
    clauses: [{ condition, body: chosen }],
    elseBlock,
    line,
    hasCalls: true,
  });
  return {
    type: 'while',
    condition: { type: 'constant', value: true, line },
    body: node.type === 'while' ? [choice(node.condition, body, exit)] : [...body, choice(node.until, exit)],
    line,
  };
}
