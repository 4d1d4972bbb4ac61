/** Implements Lua patterns: `%a`, `[^x-z]`, `-`, `%b()`, `%f[...]` and captures. */
import type { Machine } from './machine.js';
import type { Value } from './values.js';

/** The limits on captures and on the matcher's recursion depth. */
const MAX_CAPTURES = 32;
const MAX_DEPTH = 200;
const UNCLOSED = -1;
const POSITION = -2;

interface Capture {
  readonly from: number;
  /** UNCLOSED while the capture is open, or POSITION for `()`. */
  length: number;
}

/** One search for a pattern in one string. */
export class Match {
  private readonly machine: Machine;
  private readonly text: string;
  private readonly pattern: string;
  private captures: Capture[] = [];
  private level = 0;

  constructor(machine: Machine, text: string, pattern: string) {
    this.machine = machine;
    this.text = text;
    this.pattern = pattern;
  }

  /** Returns the end of a match that begins at `from`, or undefined if there is none. */
  at(from: number, patternFrom = 0): number | undefined {
    this.captures = [];
    this.level = 0;
    return this.match(from, patternFrom);
  }

  /** Returns all captures, or the whole match if there are none. */
  values(from: number, end: number): Value[] {
    if (this.captures.length === 0) return [this.text.slice(from, end)];
    return this.captures.map((_, i) => this.capture(i));
  }

  /** Returns a capture by its 0-based number. */
  capture(number: number): Value {
    const found = this.captures[number];
    if (found === undefined) throw this.machine.error('invalid capture index');
    if (found.length === UNCLOSED) throw this.machine.error('unfinished capture');
    return found.length === POSITION ? found.from + 1 : this.text.slice(found.from, found.from + found.length);
  }

  get captureCount(): number {
    return this.captures.length;
  }

  private match(from: number, patternFrom: number): number | undefined {
    if (++this.level > MAX_DEPTH) throw this.machine.error('pattern too complex');
    const end = this.matchFrom(from, patternFrom);
    this.level--;
    return end;
  }

  private matchFrom(start: number, patternStart: number): number | undefined {
    const { pattern, text } = this;
    let [at, p] = [start, patternStart];
    for (;;) {
      this.machine.step(2);
      if (p >= pattern.length) return at;
      const sign = pattern[p];
      if (sign === '(') return this.open(at, p);
      if (sign === ')') return this.close(at, p + 1);
      if (sign === '$' && p + 1 === pattern.length) return at === text.length ? at : undefined;
      if (sign === '%') {
        const kind = pattern[p + 1] ?? '';
        if (kind === 'b') {
          const end = this.balanced(at, p + 2);
          if (end === undefined) return undefined;
          [at, p] = [end, p + 4];
          continue;
        }
        if (kind === 'f') {
          p += 2;
          if (pattern[p] !== '[') throw this.machine.error("missing '[' after '%f' in pattern");
          const end = this.endOfClass(p);
          const isIn = (index: number): boolean =>
            this.isInSet(index < 0 || index >= text.length ? 0 : text.charCodeAt(index), p, end - 1);
          if (isIn(at - 1) || !isIn(at)) return undefined;
          p = end;
          continue;
        }
        if (kind >= '0' && kind <= '9') {
          const captured = this.capture(Number(kind) - 1);
          if (typeof captured !== 'string') return undefined;
          this.machine.step(captured.length / 64);
          if (text.slice(at, at + captured.length) !== captured) return undefined;
          [at, p] = [at + captured.length, p + 2];
          continue;
        }
      }
      const end = this.endOfClass(p);
      const repetition = pattern[end];
      if (repetition === '?') {
        if (this.fits(at, p, end)) {
          const found = this.match(at + 1, end + 1);
          if (found !== undefined) return found;
        }
        p = end + 1;
      } else if (repetition === '*') return this.matchGreedy(at, p, end);
      else if (repetition === '+') return this.fits(at, p, end) ? this.matchGreedy(at + 1, p, end) : undefined;
      else if (repetition === '-') return this.matchLazy(at, p, end);
      else {
        if (!this.fits(at, p, end)) return undefined;
        [at, p] = [at + 1, end];
      }
    }
  }

  private open(at: number, p: number): number | undefined {
    if (this.captures.length >= MAX_CAPTURES) throw this.machine.error('too many captures');
    const isPosition = this.pattern[p + 1] === ')';
    this.captures.push({ from: at, length: isPosition ? POSITION : UNCLOSED });
    const end = this.match(at, isPosition ? p + 2 : p + 1);
    if (end === undefined) this.captures.pop();
    return end;
  }

  private close(at: number, p: number): number | undefined {
    const capture = this.captures.findLast(({ length }) => length === UNCLOSED);
    if (capture === undefined) throw this.machine.error('invalid pattern capture');
    capture.length = at - capture.from;
    const end = this.match(at, p);
    if (end === undefined) capture.length = UNCLOSED;
    return end;
  }

  /** Matches greedily, then backtracks. */
  private matchGreedy(from: number, p: number, end: number): number | undefined {
    let at = from;
    while (this.fits(at, p, end)) at++;
    for (; at >= from; at--) {
      const found = this.match(at, end + 1);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  private matchLazy(from: number, p: number, end: number): number | undefined {
    for (let at = from; ; at++) {
      const found = this.match(at, end + 1);
      if (found !== undefined || !this.fits(at, p, end)) return found;
    }
  }

  private balanced(from: number, p: number): number | undefined {
    const { text, pattern, machine } = this;
    if (p + 1 >= pattern.length) throw machine.error('unbalanced pattern');
    const [opening, closing] = [pattern[p], pattern[p + 1]];
    if (text[from] !== opening) return undefined;
    let open = 1;
    for (let at = from + 1; at < text.length; at++) {
      machine.step();
      if (text[at] === closing) {
        if (--open === 0) return at + 1;
      } else if (text[at] === opening) open++;
    }
    return undefined;
  }

  /** Returns the index after the class that starts at `p`. */
  private endOfClass(p: number): number {
    const { pattern, machine } = this;
    if (pattern[p] === '%') {
      if (p + 1 >= pattern.length) throw machine.error("malformed pattern (ends with '%')");
      return p + 2;
    }
    if (pattern[p] !== '[') return p + 1;
    let at = pattern[p + 1] === '^' ? p + 2 : p + 1;
    do {
      if (at >= pattern.length) throw machine.error("malformed pattern (missing ']')");
      at += pattern[at] === '%' ? 2 : 1;
    } while (pattern[at] !== ']');
    return at + 1;
  }

  private fits(at: number, p: number, end: number): boolean {
    this.machine.step(0.1);
    if (at >= this.text.length) return false;
    const code = this.text.charCodeAt(at);
    switch (this.pattern[p]) {
      case '.':
        return true;
      case '%':
        return matchesClass(code, this.pattern[p + 1] ?? '');
      case '[':
        return this.isInSet(code, p, end - 1);
      default:
        return this.pattern.charCodeAt(p) === code;
    }
  }

  /** @param close The index of the set's `]`. */
  private isInSet(code: number, open: number, close: number): boolean {
    const { pattern } = this;
    const isNegated = pattern[open + 1] === '^';
    for (let at = isNegated ? open + 2 : open + 1; at < close; at++) {
      if (pattern[at] === '%') {
        if (matchesClass(code, pattern[++at] ?? '')) return !isNegated;
      } else if (pattern[at + 1] === '-' && at + 2 < close) {
        if (pattern.charCodeAt(at) <= code && code <= pattern.charCodeAt(at + 2)) return !isNegated;
        at += 2;
      } else if (pattern.charCodeAt(at) === code) return !isNegated;
    }
    return isNegated;
  }
}

const CLASSES: Readonly<Record<string, RegExp>> = {
  a: /[A-Za-z]/,
  d: /\d/,
  l: /[a-z]/,
  u: /[A-Z]/,
  x: /[\dA-Fa-f]/,
  w: /[\dA-Za-z]/,
  s: /[ \t-\r]/,
  p: /[!-/:-@[-`{-~]/,
};

/** The results of `testClass` by class name and byte. A regular expression would be too slow for a long string. */
const CLASS_TABLES: (readonly boolean[])[] = [];

function matchesClass(code: number, name: string): boolean {
  const table = (CLASS_TABLES[name.charCodeAt(0) || 0] ??= tableOf(name));
  return table[code] === true;
}

function tableOf(name: string): readonly boolean[] {
  return Array.from({ length: 256 }, (_, code) => testClass(code, name));
}

function testClass(code: number, name: string): boolean {
  const kind = name.toLowerCase();
  const isNegated = kind !== name;
  if (kind === 'c') return (code < 32 || code === 127) !== isNegated;
  if (kind === 'z') return (code === 0) !== isNegated;
  const set = CLASSES[kind];
  return set === undefined ? name.charCodeAt(0) === code : set.test(String.fromCharCode(code)) !== isNegated;
}
