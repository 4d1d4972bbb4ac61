/** Parses a script's source, with the grammar and error messages of Lua 5.1. */
import { ITEMS_PER_PIECE, type Paced } from '../../base/paced.js';
import {
  CompileError,
  type Block,
  type Expression,
  type FunctionBody,
  type Operator,
  type Statement,
  type Token,
} from './syntax.js';
import { Tokens } from './tokens.js';

/**
 * The left and right binding powers of the operators. An operator that binds tighter to the left is right-associative.
 */
const BINDING: Readonly<Record<string, readonly [left: number, right: number]>> = {
  or: [1, 1],
  and: [2, 2],
  '<': [3, 3],
  '>': [3, 3],
  '<=': [3, 3],
  '>=': [3, 3],
  '~=': [3, 3],
  '==': [3, 3],
  '..': [5, 4],
  '+': [6, 6],
  '-': [6, 6],
  '*': [7, 7],
  '/': [7, 7],
  '%': [7, 7],
  '^': [10, 9],
};
const UNARY_BINDING = 8;
const BLOCK_ENDS = new Set(['else', 'elseif', 'end', 'until', '<eof>']);
/** Lua's own limit. */
const MAX_LEVELS = 200;

/** @throws CompileError if the source is invalid. */
export function parse(text: string): Paced<Block> {
  return new Parser(text).chunk();
}

class Parser {
  private readonly tokens: Tokens;
  private level = 0;
  private loops = 0;
  private pausedAt = 0;
  /** See `Statement`. */
  private hasCalls = false;
  /** Whether the function being parsed may use `...`. */
  private hasRest = true;

  constructor(text: string) {
    this.tokens = new Tokens(text);
  }

  *chunk(): Paced<Block> {
    const body = yield* this.block();
    if (this.tokens.next.type !== 'end') throw this.expected("'<eof>'");
    return body;
  }

  // ------------------------------------------------------------------ tokens

  private is(sign: string): boolean {
    const { next } = this.tokens;
    return next.type === 'sign' && next.text === sign;
  }

  private maybe(sign: string): boolean {
    const isNext = this.is(sign);
    if (isNext) this.tokens.take();
    return isNext;
  }

  /** @param opening The opening token that `sign` closes, for the error message. */
  private expect(sign: string, opening?: Token): void {
    if (this.maybe(sign)) return;
    const { next } = this.tokens;
    const isElsewhere = opening !== undefined && opening.line !== next.line;
    throw this.expected(
      isElsewhere ? `'${sign}' expected (to close '${opening.text}' at line ${opening.line})` : `'${sign}'`,
    );
  }

  private name(): string {
    if (this.tokens.next.type !== 'name') throw this.expected("'<name>'");
    return this.tokens.take().text;
  }

  private expected(what: string): CompileError {
    return this.fault(what.includes(' expected') ? what : `${what} expected`);
  }

  private fault(message: string): CompileError {
    const { text, line } = this.tokens.next;
    return new CompileError(line, `${message} near '${text}'`);
  }

  /** Enters a block or an expression, and returns whether a pause is due. */
  private descend(): boolean {
    if (++this.level > MAX_LEVELS) throw new CompileError(this.tokens.next.line, 'chunk has too many syntax levels');
    return this.takePause();
  }

  private takePause(): boolean {
    if (this.tokens.count < this.pausedAt + ITEMS_PER_PIECE) return false;
    this.pausedAt = this.tokens.count;
    return true;
  }

  // ------------------------------------------------------------------ statements

  private *block(): Paced<Block> {
    if (this.descend()) yield;
    const { hasCalls } = this;
    const statements: Statement[] = [];
    while (!this.isBlockEnd) {
      if (this.takePause()) yield;
      this.hasCalls = false;
      const statement = yield* this.statement();
      statement.hasCalls = this.hasCalls;
      this.maybe(';');
      statements.push(statement);
      if (statement.type === 'return' || statement.type === 'break') break;
    }
    this.hasCalls = hasCalls;
    this.level--;
    return statements;
  }

  private get isBlockEnd(): boolean {
    const { type, text } = this.tokens.next;
    return (type === 'sign' || type === 'end') && BLOCK_ENDS.has(text);
  }

  private *loop(): Paced<Block> {
    this.loops++;
    const body = yield* this.block();
    this.loops--;
    return body;
  }

  private *statement(): Paced<Statement> {
    const { next } = this.tokens;
    const { line } = next;
    if (next.type !== 'sign') return yield* this.callOrAssignment();
    switch (next.text) {
      case 'if':
        return yield* this.choice();
      case 'while': {
        this.tokens.take();
        const condition = yield* this.expression();
        this.expect('do');
        const body = yield* this.loop();
        this.expect('end', next);
        return { type: 'while', condition, body, line };
      }
      case 'do': {
        this.tokens.take();
        const body = yield* this.block();
        this.expect('end', next);
        return { type: 'do', body, line };
      }
      case 'for':
        return yield* this.forLoop();
      case 'repeat': {
        this.tokens.take();
        const body = yield* this.loop();
        this.expect('until', next);
        return { type: 'repeat', body, until: yield* this.expression(), line };
      }
      case 'function':
        return yield* this.namedFunction();
      case 'local':
        return yield* this.local();
      case 'return': {
        this.tokens.take();
        const isBare = this.isBlockEnd || this.is(';');
        return { type: 'return', values: isBare ? [] : yield* this.expressions(), line };
      }
      case 'break':
        this.tokens.take();
        if (this.loops === 0) throw this.fault('no loop to break');
        return { type: 'break', line };
      default:
        return yield* this.callOrAssignment();
    }
  }

  private *choice(): Paced<Statement> {
    const opening = this.tokens.next;
    const clauses: { condition: Expression; body: Block }[] = [];
    do {
      this.tokens.take();
      const condition = yield* this.expression();
      this.expect('then');
      clauses.push({ condition, body: yield* this.block() });
    } while (this.is('elseif'));
    const otherwise = this.maybe('else') ? yield* this.block() : undefined;
    this.expect('end', opening);
    return { type: 'if', clauses, otherwise, line: opening.line };
  }

  private *forLoop(): Paced<Statement> {
    const opening = this.tokens.take();
    const { line } = opening;
    const name = this.name();
    if (this.maybe('=')) {
      const from = yield* this.expression();
      this.expect(',');
      const to = yield* this.expression();
      const step = this.maybe(',') ? yield* this.expression() : undefined;
      return { type: 'count', name, from, to, step, body: yield* this.forBody(opening), line };
    }
    const names = [name];
    while (this.maybe(',')) names.push(this.name());
    if (!this.maybe('in')) throw this.expected("'=' or 'in'");
    const values = yield* this.expressions();
    return { type: 'iterate', names, values, body: yield* this.forBody(opening), line };
  }

  private *forBody(opening: Token): Paced<Block> {
    this.expect('do');
    const body = yield* this.loop();
    this.expect('end', opening);
    return body;
  }

  private *namedFunction(): Paced<Statement> {
    const opening = this.tokens.take();
    const { line } = opening;
    let target: Expression = { type: 'name', name: this.name(), line };
    while (this.maybe('.')) target = { type: 'index', base: target, key: this.field(), line };
    const isMethod = this.maybe(':');
    if (isMethod) target = { type: 'index', base: target, key: this.field(), line };
    const made = yield* this.functionBody(opening, isMethod);
    return { type: 'assign', targets: [target], values: [{ type: 'function', ...made }], line };
  }

  private *local(): Paced<Statement> {
    const { line } = this.tokens.take();
    if (this.is('function')) {
      const opening = this.tokens.take();
      return { type: 'local-function', name: this.name(), made: yield* this.functionBody(opening, false), line };
    }
    const names = [this.name()];
    while (this.maybe(',')) names.push(this.name());
    return { type: 'local', names, values: this.maybe('=') ? yield* this.expressions() : [], line };
  }

  private *callOrAssignment(): Paced<Statement> {
    const { line } = this.tokens.next;
    const first = yield* this.suffixed();
    if (first.type === 'call') return { type: 'call', call: first, line };
    const targets: Expression[] = [first];
    while (this.maybe(',')) targets.push(yield* this.suffixed());
    if (targets.some(({ type }) => type !== 'name' && type !== 'index')) throw this.fault('syntax error');
    this.expect('=');
    return { type: 'assign', targets, values: yield* this.expressions(), line };
  }

  // ------------------------------------------------------------------ expressions

  private *expressions(): Paced<Expression[]> {
    const list = [yield* this.expression()];
    while (this.maybe(',')) list.push(yield* this.expression());
    return list;
  }

  /** Parses up to the first operator that binds no tighter than `limit`. */
  private *expression(limit = 0): Paced<Expression> {
    if (this.descend()) yield;
    let left = yield* this.operand();
    for (;;) {
      const { type, text, line } = this.tokens.next;
      const binding = type === 'sign' ? BINDING[text] : undefined;
      if (binding === undefined || binding[0] <= limit) break;
      this.tokens.take();
      const right = yield* this.expression(binding[1]);
      left =
        text === 'and' || text === 'or'
          ? { type: text, left, right, line }
          : { type: 'binary', operator: text as Operator, left, right, line };
    }
    this.level--;
    return left;
  }

  private *operand(): Paced<Expression> {
    const { type, text, value, line } = this.tokens.next;
    if (type === 'number' || type === 'string') {
      this.tokens.take();
      return { type: 'constant', value, line };
    }
    if (type !== 'sign') return yield* this.suffixed();
    switch (text) {
      case 'not':
      case '-':
      case '#':
        this.tokens.take();
        return { type: 'unary', operator: text, argument: yield* this.expression(UNARY_BINDING), line };
      case 'nil':
      case 'true':
      case 'false':
        this.tokens.take();
        return { type: 'constant', value: text === 'nil' ? undefined : text === 'true', line };
      case '...':
        if (!this.hasRest) throw this.fault("cannot use '...' outside a vararg function");
        this.tokens.take();
        return { type: 'rest', line };
      case '{':
        return yield* this.table();
      case 'function':
        return { type: 'function', ...(yield* this.functionBody(this.tokens.take(), false)) };
      default:
        return yield* this.suffixed();
    }
  }

  private *suffixed(): Paced<Expression> {
    const opening = this.tokens.next;
    let of: Expression;
    if (opening.type === 'name') of = { type: 'name', name: this.name(), line: opening.line };
    else if (this.maybe('(')) {
      of = { type: 'single', of: yield* this.expression(), line: opening.line };
      this.expect(')', opening);
    } else throw this.fault('unexpected symbol');
    for (;;) {
      const { type, text, line } = this.tokens.next;
      if (type === 'string' || text === '{' || text === '(') {
        if (type !== 'string' && type !== 'sign') return of;
        of = { type: 'call', base: of, args: yield* this.args(), line };
      } else if (type !== 'sign') return of;
      else if (text === '.') {
        this.tokens.take();
        of = { type: 'index', base: of, key: this.field(), line };
      } else if (text === '[') {
        this.tokens.take();
        of = { type: 'index', base: of, key: yield* this.expression(), line };
        this.expect(']');
      } else if (text === ':') {
        this.tokens.take();
        const method = this.name();
        of = { type: 'call', base: of, method, args: yield* this.args(), line };
      } else return of;
    }
  }

  private *args(): Paced<readonly Expression[]> {
    this.hasCalls = true;
    const { next } = this.tokens;
    if (next.type === 'string') return [yield* this.operand()];
    if (this.is('{')) return [yield* this.table()];
    if (!this.is('(')) throw this.expected('function arguments');
    if (next.line !== this.tokens.lastLine) throw this.fault('ambiguous syntax (function call x new statement)');
    this.tokens.take();
    if (this.maybe(')')) return [];
    const args = yield* this.expressions();
    this.expect(')', next);
    return args;
  }

  private field(): Expression {
    const { line } = this.tokens.next;
    return { type: 'constant', value: this.name(), line };
  }

  private *table(): Paced<Expression> {
    const opening = this.tokens.take();
    const items: Expression[] = [];
    const fields: { key: Expression; value: Expression }[] = [];
    while (!this.is('}')) {
      const isNamed =
        this.tokens.next.type === 'name' && this.tokens.afterNext.text === '=' && this.tokens.afterNext.type === 'sign';
      if (isNamed || this.is('[')) {
        const isComputed = this.maybe('[');
        const key = isComputed ? yield* this.expression() : this.field();
        if (isComputed) this.expect(']');
        this.expect('=');
        fields.push({ key, value: yield* this.expression() });
      } else items.push(yield* this.expression());
      if (!this.maybe(',') && !this.maybe(';')) break;
    }
    this.expect('}', opening);
    return { type: 'table', items, fields, line: opening.line };
  }

  private *functionBody(opening: Token, isMethod: boolean): Paced<FunctionBody> {
    const parameters = isMethod ? ['self'] : [];
    let hasRest = false;
    this.expect('(');
    if (!this.is(')')) {
      do {
        hasRest = this.maybe('...');
        if (!hasRest && this.tokens.next.type !== 'name') throw this.expected("<name> or '...'");
        if (!hasRest) parameters.push(this.name());
      } while (!hasRest && this.maybe(','));
    }
    this.expect(')');
    const around = { loops: this.loops, hasRest: this.hasRest };
    [this.loops, this.hasRest] = [0, hasRest];
    const body = yield* this.block();
    [this.loops, this.hasRest] = [around.loops, around.hasRest];
    this.expect('end', opening);
    return { parameters, hasRest, body, line: opening.line };
  }
}
