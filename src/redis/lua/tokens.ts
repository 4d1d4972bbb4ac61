/** Tokenises Lua 5.1. The source is Latin-1, with one byte per character. */
import { CompileError, type Token } from './syntax.js';

const KEYWORDS = new Set(
  'and break do else elseif end false for function if in local nil not or repeat return then true until while'.split(
    ' ',
  ),
);
const WHITESPACE = /[ \t\v\f\r\n]+/y;
const NAME = /[A-Za-z_]\w*/y;
const NUMBER = /\.?\d(?:[eE][+-]?|[\w.])*/y;
const DECIMAL_NUMBER = /^(?:0[xX][\da-fA-F]+|(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?)$/;
const PUNCTUATION = /\.\.\.|\.\.|==|~=|<=|>=|[-+*/%^#<>=(){}[\];:,.]/y;
const PLAIN = /[^\\\n"']*/y;
const LONG = /\[(=*)\[/y;
const ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
};

export class Tokens {
  private readonly text: string;
  private at = 0;
  private line = 1;
  /** The line of the most recently consumed token. */
  lastLine = 1;
  /** The number of consumed tokens. */
  count = 0;
  /** The next token, and the one after it once it has been requested. */
  next: Token;
  private lookahead: Token | undefined;

  constructor(text: string) {
    this.text = text;
    if (text.startsWith('#')) this.at = Math.max(0, text.indexOf('\n'));
    this.next = this.read();
  }

  /** Consumes the next token. */
  take(): Token {
    const { next } = this;
    this.next = this.lookahead ?? this.read();
    this.lookahead = undefined;
    this.count++;
    this.lastLine = next.line;
    return next;
  }

  get afterNext(): Token {
    this.lookahead ??= this.read();
    return this.lookahead;
  }

  private read(): Token {
    this.skipWhitespace();
    const { at, line, text } = this;
    if (at >= text.length) return { type: 'end', text: '<eof>', line };
    const name = this.match(NAME);
    if (name !== undefined) return { type: KEYWORDS.has(name) ? 'sign' : 'name', text: name, line };
    const number = this.match(NUMBER);
    if (number !== undefined) {
      if (!DECIMAL_NUMBER.test(number)) throw new CompileError(line, `malformed number near '${number}'`);
      return { type: 'number', text: number, value: Number(number), line };
    }
    const first = text[at];
    if (first === '"' || first === "'")
      return { type: 'string', value: this.quoted(first), text: text.slice(at, this.at), line };
    const long = this.long();
    if (long !== undefined) return { type: 'string', value: long, text: text.slice(at, this.at), line: this.line };
    const sign = this.match(PUNCTUATION);
    if (sign !== undefined) return { type: 'sign', text: sign, line };
    // The parser reports the character in its context.
    this.at++;
    return { type: 'sign', text: first ?? '', line };
  }

  private match(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.at;
    const found = pattern.exec(this.text)?.[0];
    if (found !== undefined) this.at += found.length;
    return found;
  }

  private skipWhitespace(): void {
    for (;;) {
      const whitespace = this.match(WHITESPACE);
      if (whitespace !== undefined) this.countLines(whitespace);
      else if (this.text.startsWith('--', this.at)) {
        this.at += 2;
        if (this.long('comment') !== undefined) continue;
        const end = this.text.indexOf('\n', this.at);
        this.at = end < 0 ? this.text.length : end;
      } else return;
    }
  }

  private countLines(text: string): void {
    for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) this.line++;
  }

  /** Reads text in long brackets, which may contain any number of = signs. */
  private long(what = 'string'): string | undefined {
    const { line } = this;
    const open = this.match(LONG);
    if (open === undefined) return undefined;
    const close = open.replaceAll('[', ']');
    const end = this.text.indexOf(close, this.at);
    if (end < 0) throw new CompileError(line, `unfinished long ${what} near '<eof>'`);
    const content = this.text.slice(this.at, end);
    this.at = end + close.length;
    this.countLines(content);
    return content.replace(/\r\n|\n\r|\r/g, '\n').replace(/^\n/, '');
  }

  private quoted(quote: string): string {
    const { text, line, at: start } = this;
    let value = '';
    for (let at = start + 1; ; at++) {
      const character = text[at];
      if (character === undefined || character === '\n') {
        const near = character === undefined ? '<eof>' : text.slice(start, at);
        throw new CompileError(line, `unfinished string near '${near}'`);
      }
      if (character === quote) {
        this.at = at + 1;
        return value;
      }
      if (character !== '\\') {
        PLAIN.lastIndex = at + 1;
        const rest = PLAIN.exec(text)?.[0] ?? '';
        value += character + rest;
        at += rest.length;
        continue;
      }
      const escaped = text[++at] ?? '';
      const digits = /^\d{1,3}/.exec(text.slice(at, at + 3))?.[0];
      if (digits !== undefined) {
        if (Number(digits) > 255)
          throw new CompileError(line, `escape sequence too large near '${text.slice(start, at - 1)}'`);
        value += String.fromCharCode(Number(digits));
        at += digits.length - 1;
      } else {
        if (escaped === '\n') this.line++;
        value += ESCAPES[escaped] ?? escaped;
      }
    }
  }
}
