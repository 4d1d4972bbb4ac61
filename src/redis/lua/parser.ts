/** Parses a script's source, with the grammar and error messages of Lua 5.1. */
import { ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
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
const PRECEDENCE: Readonly<Record<string, readonly [left: number, right: number]>> = {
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
const UNARY_PRECEDENCE = 8;
const BLOCK_ENDS = new Set(['else', 'elseif', 'end', 'until', '<eof>']);
/** Lua's own limit. */
const MAX_DEPTH = 200;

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
  private isVararg = true;

  constructor(text: string) {
    this.tokens = new Tokens(text);
  }

  *chunk(): Paced<Block> {
    const body = yield* this.block();
    if (this.tokens.next.type !== 'end') throw this.expected("'<eof>'");
    return body;
  }

  // ------------------------------------------------------------------ tokens

  private is(symbol: string): boolean {
    const { next } = this.tokens;
    return next.type === 'sign' && next.text === symbol;
  }

  private accept(symbol: string): boolean {
    const isNext = this.is(symbol);
    if (isNext) this.tokens.take();
    return isNext;
  }

  /** @param opening The opening token that `sign` closes, for the error message. */
  private expect(symbol: string, opening?: Token): void {
    if (this.accept(symbol)) return;
    const { next } = this.tokens;
    const isOtherLine = opening !== undefined && opening.line !== next.line;
    throw this.expected(
      isOtherLine ? `'${symbol}' expected (to close '${opening.text}' at line ${opening.line})` : `'${symbol}'`,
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
    if (++this.level > MAX_DEPTH) throw new CompileError(this.tokens.next.line, 'chunk has too many syntax levels');
    return this.takePause();
  }

  private takePause(): boolean {
    if (this.tokens.count < this.pausedAt + ITEMS_PER_SLICE) return false;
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
      this.accept(';');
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
    const elseBlock = this.accept('else') ? yield* this.block() : undefined;
    this.expect('end', opening);
    return { type: 'if', clauses, elseBlock, line: opening.line };
  }

  private *forLoop(): Paced<Statement> {
    const opening = this.tokens.take();
    const { line } = opening;
    const name = this.name();
    if (this.accept('=')) {
      const from = yield* this.expression();
      this.expect(',');
      const to = yield* this.expression();
      const step = this.accept(',') ? yield* this.expression() : undefined;
      return { type: 'count', name, from, to, step, body: yield* this.forBody(opening), line };
    }
    const names = [name];
    while (this.accept(',')) names.push(this.name());
    if (!this.accept('in')) throw this.expected("'=' or 'in'");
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
    while (this.accept('.')) target = { type: 'index', base: target, key: this.field(), line };
    const isMethod = this.accept(':');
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
    while (this.accept(',')) names.push(this.name());
    return { type: 'local', names, values: this.accept('=') ? yield* this.expressions() : [], line };
  }

  private *callOrAssignment(): Paced<Statement> {
    const { line } = this.tokens.next;
    const first = yield* this.suffixed();
    if (first.type === 'call') return { type: 'call', call: first, line };
    const targets: Expression[] = [first];
    while (this.accept(',')) targets.push(yield* this.suffixed());
    if (targets.some(({ type }) => type !== 'name' && type !== 'index')) throw this.fault('syntax error');
    this.expect('=');
    return { type: 'assign', targets, values: yield* this.expressions(), line };
  }

  // ------------------------------------------------------------------ expressions

  private *expressions(): Paced<Expression[]> {
    const list = [yield* this.expression()];
    while (this.accept(',')) list.push(yield* this.expression());
    return list;
  }

  /** Parses up to the first operator that binds no tighter than `limit`. */
  private *expression(limit = 0): Paced<Expression> {
    if (this.descend()) yield;
    let left = yield* this.operand();
    for (;;) {
      const { type, text, line } = this.tokens.next;
      const precedence = type === 'sign' ? PRECEDENCE[text] : undefined;
      if (precedence === undefined || precedence[0] <= limit) break;
      this.tokens.take();
      const right = yield* this.expression(precedence[1]);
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
        return { type: 'unary', operator: text, argument: yield* this.expression(UNARY_PRECEDENCE), line };
      case 'nil':
      case 'true':
      case 'false':
        this.tokens.take();
        return { type: 'constant', value: text === 'nil' ? undefined : text === 'true', line };
      case '...':
        if (!this.isVararg) throw this.fault("cannot use '...' outside a vararg function");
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
    else if (this.accept('(')) {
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
    if (this.accept(')')) return [];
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
        const isComputed = this.accept('[');
        const key = isComputed ? yield* this.expression() : this.field();
        if (isComputed) this.expect(']');
        this.expect('=');
        fields.push({ key, value: yield* this.expression() });
      } else items.push(yield* this.expression());
      if (!this.accept(',') && !this.accept(';')) break;
    }
    this.expect('}', opening);
    return { type: 'table', items, fields, line: opening.line };
  }

  private *functionBody(opening: Token, isMethod: boolean): Paced<FunctionBody> {
    const parameters = isMethod ? ['self'] : [];
    let isVararg = false;
    this.expect('(');
    if (!this.is(')')) {
      do {
        isVararg = this.accept('...');
        if (!isVararg && this.tokens.next.type !== 'name') throw this.expected("<name> or '...'");
        if (!isVararg) parameters.push(this.name());
      } while (!isVararg && this.accept(','));
    }
    this.expect(')');
    const around = { loops: this.loops, isVararg: this.isVararg };
    [this.loops, this.isVararg] = [0, isVararg];
    const body = yield* this.block();
    [this.loops, this.isVararg] = [around.loops, around.isVararg];
    this.expect('end', opening);
    return { parameters, isVararg, body, line: opening.line };
  }
}
