/** Parses a script's source, with the grammar and error messages of Lua 5.1. */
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
const MOST_LEVELS = 200;

/** @throws CompileError if the source is invalid. */
export function parse(text: string): Block {
  return new Parser(text).chunk();
}

class Parser {
  private readonly tokens: Tokens;
  private level = 0;
  private loops = 0;
  /** Whether the function being parsed may use `...`. */
  private hasRest = true;

  constructor(text: string) {
    this.tokens = new Tokens(text);
  }

  chunk(): Block {
    const body = this.block();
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

  private nested<Result>(work: () => Result): Result {
    if (++this.level > MOST_LEVELS) throw new CompileError(this.tokens.next.line, 'chunk has too many syntax levels');
    const result = work();
    this.level--;
    return result;
  }

  // ------------------------------------------------------------------ statements

  private block(): Block {
    return this.nested(() => {
      const statements: Statement[] = [];
      while (!this.isBlockEnd) {
        const statement = this.statement();
        this.maybe(';');
        statements.push(statement);
        if (statement.type === 'return' || statement.type === 'break') break;
      }
      return statements;
    });
  }

  private get isBlockEnd(): boolean {
    const { type, text } = this.tokens.next;
    return (type === 'sign' || type === 'end') && BLOCK_ENDS.has(text);
  }

  private loop(): Block {
    this.loops++;
    const body = this.block();
    this.loops--;
    return body;
  }

  private statement(): Statement {
    const { next } = this.tokens;
    const { line } = next;
    if (next.type !== 'sign') return this.callOrAssignment();
    switch (next.text) {
      case 'if':
        return this.choice();
      case 'while': {
        this.tokens.take();
        const condition = this.expression();
        this.expect('do');
        const body = this.loop();
        this.expect('end', next);
        return { type: 'while', condition, body, line };
      }
      case 'do': {
        this.tokens.take();
        const body = this.block();
        this.expect('end', next);
        return { type: 'do', body, line };
      }
      case 'for':
        return this.forLoop();
      case 'repeat': {
        this.tokens.take();
        const body = this.loop();
        this.expect('until', next);
        return { type: 'repeat', body, until: this.expression(), line };
      }
      case 'function':
        return this.namedFunction();
      case 'local':
        return this.local();
      case 'return': {
        this.tokens.take();
        const isBare = this.isBlockEnd || this.is(';');
        return { type: 'return', values: isBare ? [] : this.expressions(), line };
      }
      case 'break':
        this.tokens.take();
        if (this.loops === 0) throw this.fault('no loop to break');
        return { type: 'break', line };
      default:
        return this.callOrAssignment();
    }
  }

  private choice(): Statement {
    const opening = this.tokens.next;
    const clauses: { condition: Expression; body: Block }[] = [];
    do {
      this.tokens.take();
      const condition = this.expression();
      this.expect('then');
      clauses.push({ condition, body: this.block() });
    } while (this.is('elseif'));
    const otherwise = this.maybe('else') ? this.block() : undefined;
    this.expect('end', opening);
    return { type: 'if', clauses, otherwise, line: opening.line };
  }

  private forLoop(): Statement {
    const opening = this.tokens.take();
    const { line } = opening;
    const name = this.name();
    if (this.maybe('=')) {
      const from = this.expression();
      this.expect(',');
      const to = this.expression();
      const step = this.maybe(',') ? this.expression() : undefined;
      return { type: 'count', name, from, to, step, body: this.forBody(opening), line };
    }
    const names = [name];
    while (this.maybe(',')) names.push(this.name());
    if (!this.maybe('in')) throw this.expected("'=' or 'in'");
    const values = this.expressions();
    return { type: 'iterate', names, values, body: this.forBody(opening), line };
  }

  private forBody(opening: Token): Block {
    this.expect('do');
    const body = this.loop();
    this.expect('end', opening);
    return body;
  }

  private namedFunction(): Statement {
    const opening = this.tokens.take();
    const { line } = opening;
    let target: Expression = { type: 'name', name: this.name(), line };
    while (this.maybe('.')) target = { type: 'index', base: target, key: this.field(), line };
    const isMethod = this.maybe(':');
    if (isMethod) target = { type: 'index', base: target, key: this.field(), line };
    const made = this.functionBody(opening, isMethod);
    return { type: 'assign', targets: [target], values: [{ type: 'function', ...made }], line };
  }

  private local(): Statement {
    const { line } = this.tokens.take();
    if (this.is('function')) {
      const opening = this.tokens.take();
      return { type: 'local-function', name: this.name(), made: this.functionBody(opening, false), line };
    }
    const names = [this.name()];
    while (this.maybe(',')) names.push(this.name());
    return { type: 'local', names, values: this.maybe('=') ? this.expressions() : [], line };
  }

  private callOrAssignment(): Statement {
    const { line } = this.tokens.next;
    const first = this.suffixed();
    if (first.type === 'call') return { type: 'call', call: first, line };
    const targets: Expression[] = [first];
    while (this.maybe(',')) targets.push(this.suffixed());
    if (targets.some(({ type }) => type !== 'name' && type !== 'index')) throw this.fault('syntax error');
    this.expect('=');
    return { type: 'assign', targets, values: this.expressions(), line };
  }

  // ------------------------------------------------------------------ expressions

  private expressions(): Expression[] {
    const list = [this.expression()];
    while (this.maybe(',')) list.push(this.expression());
    return list;
  }

  /** Parses up to the first operator that binds no tighter than `limit`. */
  private expression(limit = 0): Expression {
    return this.nested(() => {
      let left = this.operand();
      for (;;) {
        const { type, text, line } = this.tokens.next;
        const binding = type === 'sign' ? BINDING[text] : undefined;
        if (binding === undefined || binding[0] <= limit) return left;
        this.tokens.take();
        const right = this.expression(binding[1]);
        left =
          text === 'and' || text === 'or'
            ? { type: text, left, right, line }
            : { type: 'binary', operator: text as Operator, left, right, line };
      }
    });
  }

  private operand(): Expression {
    const { type, text, value, line } = this.tokens.next;
    if (type === 'number' || type === 'string') {
      this.tokens.take();
      return { type: 'constant', value, line };
    }
    if (type !== 'sign') return this.suffixed();
    switch (text) {
      case 'not':
      case '-':
      case '#':
        this.tokens.take();
        return { type: 'unary', operator: text, argument: this.expression(UNARY_BINDING), line };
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
        return this.table();
      case 'function':
        return { type: 'function', ...this.functionBody(this.tokens.take(), false) };
      default:
        return this.suffixed();
    }
  }

  private suffixed(): Expression {
    const opening = this.tokens.next;
    let of: Expression;
    if (opening.type === 'name') of = { type: 'name', name: this.name(), line: opening.line };
    else if (this.maybe('(')) {
      of = { type: 'single', of: this.expression(), line: opening.line };
      this.expect(')', opening);
    } else throw this.fault('unexpected symbol');
    for (;;) {
      const { type, text, line } = this.tokens.next;
      if (type === 'string' || text === '{' || text === '(') {
        if (type !== 'string' && type !== 'sign') return of;
        of = { type: 'call', base: of, args: this.args(), line };
      } else if (type !== 'sign') return of;
      else if (text === '.') {
        this.tokens.take();
        of = { type: 'index', base: of, key: this.field(), line };
      } else if (text === '[') {
        this.tokens.take();
        of = { type: 'index', base: of, key: this.expression(), line };
        this.expect(']');
      } else if (text === ':') {
        this.tokens.take();
        const method = this.name();
        of = { type: 'call', base: of, method, args: this.args(), line };
      } else return of;
    }
  }

  private args(): readonly Expression[] {
    const { next } = this.tokens;
    if (next.type === 'string') return [this.operand()];
    if (this.is('{')) return [this.table()];
    if (!this.is('(')) throw this.expected('function arguments');
    if (next.line !== this.tokens.lastLine) throw this.fault('ambiguous syntax (function call x new statement)');
    this.tokens.take();
    if (this.maybe(')')) return [];
    const args = this.expressions();
    this.expect(')', next);
    return args;
  }

  private field(): Expression {
    const { line } = this.tokens.next;
    return { type: 'constant', value: this.name(), line };
  }

  private table(): Expression {
    const opening = this.tokens.take();
    const items: Expression[] = [];
    const fields: { key: Expression; value: Expression }[] = [];
    while (!this.is('}')) {
      const isNamed =
        this.tokens.next.type === 'name' && this.tokens.afterNext.text === '=' && this.tokens.afterNext.type === 'sign';
      if (isNamed || this.is('[')) {
        const isComputed = this.maybe('[');
        const key = isComputed ? this.expression() : this.field();
        if (isComputed) this.expect(']');
        this.expect('=');
        fields.push({ key, value: this.expression() });
      } else items.push(this.expression());
      if (!this.maybe(',') && !this.maybe(';')) break;
    }
    this.expect('}', opening);
    return { type: 'table', items, fields, line: opening.line };
  }

  private functionBody(opening: Token, isMethod: boolean): FunctionBody {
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
    const body = this.block();
    [this.loops, this.hasRest] = [around.loops, around.hasRest];
    this.expect('end', opening);
    return { parameters, hasRest, body, line: opening.line };
  }
}
