/** Compiles a script's source into a function. This module handles its statements and the functions that it defines. */
import { assertNever } from '../base/assert.js';
import { Expressions, type Evaluate } from './expressions.js';
import type { Machine } from './machine.js';
import { parse } from './parser.js';
import { BREAK, type Ended, leaveLoop, type Outcome, Paused } from './pause.js';
import { type Cell, Frame, Keeping, type VariableLocation, Scope } from './scope.js';
import { CompileError, type Block, type Expression, type FunctionBody, type Statement } from './syntax.js';
import { isTruthy, NOTHING, toNumber, type LuaFunction, type Value, type Values } from './values.js';

type Execute = (frame: Frame) => Outcome;
/** A compiled block and the cost in steps of running it once, which the caller must charge. */
interface Weighed {
  readonly run: Execute;
  readonly steps: number;
}
type Assign = (frame: Frame, value: Value) => void;
type StatementOf<Type extends Statement['type']> = Extract<Statement, { readonly type: Type }>;

const valuesOf = (ended: Ended): Values => (ended === undefined || ended === BREAK ? NOTHING : ended);

/**
 * @param text The source, in Latin-1.
 * @throws CompileError if the source is invalid.
 */
export function compile(machine: Machine, text: string): LuaFunction {
  const chunk: FunctionBody = { parameters: [], hasRest: true, body: parse(text), line: 0 };
  const keeping = new Keeping();
  // Once to see which locals functions keep, and once more with that.
  new Compiler(machine, keeping).functionOf(chunk);
  keeping.declared = 0;
  return new Compiler(machine, keeping).functionOf(chunk)(new Frame([], NOTHING));
}

class Compiler {
  private readonly machine: Machine;
  private readonly keeping: Keeping;
  private readonly expressions: Expressions;

  constructor(machine: Machine, keeping: Keeping) {
    this.machine = machine;
    this.keeping = keeping;
    const scope = new Scope(keeping, undefined);
    this.expressions = new Expressions(machine, scope, (made) => this.functionOf(made));
  }

  functionOf({ parameters, hasRest, body, line }: FunctionBody): (frame: Frame) => LuaFunction {
    const { machine } = this;
    const scope = new Scope(this.keeping, this.expressions.scope);
    const { assigns, run, steps } = this.expressions.within(scope, () => {
      const declared = parameters.map((name) => this.declare(name, line));
      return { assigns: declared, ...this.block(body) };
    });
    const { sources, levels } = scope;
    const { length } = assigns;
    const leave = (ended: Ended): Values => {
      machine.leave(levels);
      return valuesOf(ended);
    };
    return (frame) => {
      const kept = new Array<Cell>(sources.length);
      for (let i = 0; i < kept.length; i++) kept[i] = cellAt(frame, sources[i]);
      return function made(args) {
        machine.enter(levels, args.length, steps);
        const inner = new Frame(kept, hasRest ? args.slice(length) : NOTHING);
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

  /** Declares a local and returns the function that initializes it. */
  private declare(name: string, line: number): Assign {
    const { scope } = this.expressions;
    const { in: list, at } = scope.declare(name);
    if (scope.hasTooManyLocals) throw new CompileError(line, 'too many local variables');
    if (list === 'locals') return (frame, value) => void (frame.locals[at] = value);
    return (frame, value) => void (frame.cells[at] = { value });
  }

  private block(body: Block): Weighed {
    const { scope } = this.expressions;
    scope.open();
    const weighed = this.sequence(body);
    scope.close();
    return weighed;
  }

  /** Compiles a block that counts its own steps. */
  private countedBlock(body: Block): Execute {
    const { machine } = this;
    const { run, steps } = this.block(body);
    return (frame) => {
      machine.step(steps);
      return run(frame);
    };
  }

  private sequence(body: Block): Weighed {
    const { expressions } = this;
    const { made: each, steps } = expressions.weighed(() => {
      return body.map((statement) => expressions.nested(() => this.statement(statement)));
    });
    const [only] = each;
    if (only !== undefined && each.length === 1) return { run: only, steps };
    const later = (paused: Paused, frame: Frame, from: number): Paused =>
      paused.followedBy((ended) => ended ?? run(frame, from));
    const run = (frame: Frame, from = 0): Outcome => {
      for (let i = from; i < each.length; i++) {
        const outcome = each[i]?.(frame);
        if (outcome !== undefined) return outcome instanceof Paused ? later(outcome, frame, i + 1) : outcome;
      }
      return undefined;
    };
    return { run, steps };
  }

  private statement(node: Statement): Execute {
    const { expressions } = this;
    switch (node.type) {
      case 'local':
        return this.local(node);
      case 'assign':
        return this.assignment(node);
      case 'call':
        return using(expressions.pausing([node.call]) ?? expressions.all([node.call]), []);
      case 'local-function': {
        const assign = this.declare(node.name, node.line);
        const place = expressions.scope.find(node.name);
        const make = this.functionOf(node.made);
        if (place?.in === 'cells') {
          const { at } = place;
          // Scripts of queues begin with dozens of these.
          return (frame) => {
            const cell: Cell = (frame.cells[at] = { value: undefined });
            cell.value = make(frame);
            return undefined;
          };
        }
        const setAgain = place === undefined ? assign : expressions.assign(place);
        return (frame) => {
          // There before it is made, so that it can call itself.
          assign(frame, undefined);
          setAgain(frame, make(frame));
          return undefined;
        };
      }
      case 'return':
        return expressions.pausing(node.values) ?? expressions.all(node.values);
      case 'do':
        return this.countedBlock(node.body);
      case 'break':
        return () => BREAK;
      case 'if':
        return this.choice(node);
      case 'while': {
        const condition = expressions.weighed(() => expressions.one(node.condition));
        const { run, steps } = this.block(node.body);
        return this.repeated(condition.made, run, () => false, condition.steps + steps);
      }
      case 'repeat': {
        // The condition sees the locals of the body.
        expressions.scope.open();
        const { run, steps } = this.sequence(node.body);
        const until = expressions.weighed(() => expressions.one(node.until));
        expressions.scope.close();
        return this.repeated(() => true, run, until.made, until.steps + steps);
      }
      case 'count':
        return this.count(node);
      case 'iterate':
        return this.iterate(node);
      default:
        return assertNever(node, 'statement');
    }
  }

  private local({ names, values, line }: StatementOf<'local'>): Execute {
    const [name] = names;
    const [value] = values;
    if (
      name !== undefined &&
      value !== undefined &&
      value.type !== 'call' &&
      names.length === 1 &&
      values.length === 1
    ) {
      const one = this.expressions.one(value);
      const assign = this.declare(name, line);
      return (frame) => void assign(frame, one(frame));
    }
    const all = this.expressions.pausing(values) ?? this.expressions.all(values);
    return using(
      all,
      names.map((each) => this.declare(each, line)),
    );
  }

  private assignment({ targets, values }: StatementOf<'assign'>): Execute {
    const places = targets.map((target) => this.target(target));
    // Which variables are meant does not depend on when they are looked up.
    const call = places.length === 1 && targets[0]?.type === 'name' ? this.expressions.pausing(values) : undefined;
    if (call !== undefined)
      return using(
        call,
        places.map((place) => (frame, value) => place(frame)(value)),
      );
    const [first] = places;
    const [value] = values;
    if (first !== undefined && value !== undefined && places.length === 1 && values.length === 1) {
      const one = this.expressions.one(value);
      return (frame) => void first(frame)(one(frame));
    }
    const all = this.expressions.all(values);
    return (frame) => {
      const sets = places.map((place) => place(frame));
      const given = all(frame);
      for (let i = sets.length - 1; i >= 0; i--) sets[i]?.(given[i]);
      return undefined;
    };
  }

  /** Compiles an assignment target. It is resolved first, and assigned once the values have been evaluated. */
  private target(node: Expression): (frame: Frame) => (value: Value) => void {
    const { machine, expressions } = this;
    const { line } = node;
    if (node.type === 'name') {
      const { name } = node;
      const place = expressions.scope.find(name);
      if (place !== undefined) {
        const assign = expressions.assign(place);
        return (frame) => (value) => assign(frame, value);
      }
      return () => (value) => {
        machine.line = line;
        machine.setIndex(machine.globals, name, value);
      };
    }
    if (node.type !== 'index') throw new CompileError(line, "syntax error near '='");
    const [of, at] = [expressions.one(node.base), expressions.one(node.key)];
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

  private choice({ clauses, otherwise }: StatementOf<'if'>): Execute {
    const each = clauses.map(({ condition, body }) => ({
      holds: this.expressions.one(condition),
      run: this.countedBlock(body),
    }));
    const last = otherwise && this.countedBlock(otherwise);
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

  private count({ name, from, to, step, body, line }: StatementOf<'count'>): Execute {
    const { machine, expressions } = this;
    const [first, last] = [expressions.one(from), expressions.one(to)];
    const by: Evaluate = step === undefined ? () => 1 : expressions.one(step);
    const { assigns, run, steps } = this.loopBody([name], body, line);
    const numberOf = (value: Value, what: string): number => {
      const number = toNumber(value);
      machine.line = line;
      if (number === undefined) throw machine.error(`'for' ${what} must be a number`);
      return number;
    };
    const loop = (frame: Frame, start: number, end: number, distance: number): Outcome => {
      for (let at = start; distance > 0 ? at <= end : at >= end; at += distance) {
        machine.step(1 + steps);
        assigns[0]?.(frame, at);
        const outcome = run(frame);
        if (outcome !== undefined || (frame.mayPause && machine.isPauseDue))
          return leaveLoop(outcome, loop.bind(undefined, frame, at + distance, end, distance));
      }
      return undefined;
    };
    return (frame) =>
      loop(frame, numberOf(first(frame), 'initial value'), numberOf(last(frame), 'limit'), numberOf(by(frame), 'step'));
  }

  private iterate({ names, values, body, line }: StatementOf<'iterate'>): Execute {
    const { machine } = this;
    const all = this.expressions.all(values);
    const { assigns, run, steps } = this.loopBody(names, body, line);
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

  private loopBody(names: readonly string[], body: Block, line: number): Weighed & { readonly assigns: Assign[] } {
    const { scope } = this.expressions;
    scope.open();
    const assigns = names.map((name) => this.declare(name, line));
    const weighed = this.block(body);
    scope.close();
    return { assigns, ...weighed };
  }
}

function cellAt(frame: Frame, place: VariableLocation | undefined): Cell {
  return (place && (place.in === 'kept' ? frame.kept : frame.cells)[place.at]) ?? { value: undefined };
}

/** Builds a statement that assigns the results of `values`. */
function using(values: Execute, assigns: readonly Assign[]): Execute {
  const use = (frame: Frame, ended: Ended): undefined => {
    for (let i = 0; i < assigns.length; i++) assigns[i]?.(frame, valuesOf(ended)[i]);
  };
  return (frame) => {
    const outcome = values(frame);
    return outcome instanceof Paused ? outcome.followedBy(use.bind(undefined, frame)) : use(frame, outcome);
  };
}
