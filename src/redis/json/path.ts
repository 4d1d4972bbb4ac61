/**
 * Parses the JSONPath dialect of Redis, which predates RFC 9535. The libraries for JSONPath need a tree of JavaScript
 * values, which loses large integers and the order of numeric names.
 */
import { isUtf8 } from 'node:buffer';
import type { Paced } from '../../base/paced.js';
import { formatNumber, parseNumber } from './numbers.js';
import { rootOf, type Value } from './scanner.js';
import { JsonError, quoted, SHORT_ESCAPES } from './syntax.js';
import { Tokens } from './tokens.js';

export type Selector =
  /** The names are in the stored form. */
  | { readonly type: 'names'; readonly names: readonly Uint8Array[] }
  | { readonly type: 'indexes'; readonly indexes: readonly number[] }
  | { readonly type: 'slice'; readonly start: number; readonly end: number; readonly step: number }
  /** A wildcard has no filter. */
  | { readonly type: 'children'; readonly filter: Filter | undefined };

export interface Step {
  readonly selector: Selector;
  /** Whether the selector also applies to all descendants. */
  readonly isDeep: boolean;
}

export type Term =
  | { readonly type: 'literal'; readonly value: Value }
  | { readonly type: 'root' | 'current'; readonly steps: readonly Step[] };

export type Filter =
  | { readonly type: 'and' | 'or'; readonly filters: readonly Filter[] }
  | { readonly type: 'exists'; readonly left: Term }
  | { readonly type: 'compare'; readonly left: Term; readonly operator: string; readonly right: Term };

export interface Path {
  /** A legacy path does not begin with `$`, and its commands reply with one result instead of a list. */
  readonly isLegacy: boolean;
  readonly steps: readonly Step[];
}

const MAX_PATH_BYTES = 64 * 1024;
/** Parsing this many characters takes a millisecond or two at most. */
const CHARACTERS_PER_SLICE = 1_024;
const NAME = / *([\w`~+#%$^/:\u0080-\uffff-]+)/y;
const STRING = / *(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)')/sy;
const INTEGER = / *-?(?:0|[1-9]\d*)/y;
const ALL: Selector = { type: 'children', filter: undefined };

export const isLegacyPath = (text: string): boolean => !/^\$(?:[.[]|$)/.test(text);

/** @throws JsonError, which names the position. */
export function* parsePath(bytes: Buffer | undefined): Paced<Path> {
  if ((bytes?.length ?? 0) > MAX_PATH_BYTES) throw new JsonError(`a path may have at most ${MAX_PATH_BYTES} bytes`);
  const text = bytes?.toString() ?? '.';
  if (text.includes('\ufffd') && !isUtf8(bytes!)) throw new JsonError('a path must be valid UTF-8');
  return text === '.' ? { isLegacy: true, steps: [] } : yield* new PathParser('path', text).path(isLegacyPath(text));
}

class PathParser extends Tokens {
  private pauseAt = CHARACTERS_PER_SLICE;

  *path(isLegacy: boolean): Paced<Path> {
    if (!isLegacy) this.at++;
    const steps = yield* this.steps();
    if (isLegacy && steps.length === 0) this.fail('expected a name');
    this.expect(/ *$/y, '`.` or `[`');
    return { isLegacy, steps };
  }

  private takePause(): boolean {
    if (this.at < this.pauseAt) return false;
    this.pauseAt = this.at + CHARACTERS_PER_SLICE;
    return true;
  }

  private *steps(): Paced<readonly Step[]> {
    const steps: Step[] = [];
    for (;;) {
      const dots = this.take(/ *(\.\.?)/y)?.[1];
      const mayBeBare = dots !== undefined || steps.length === 0;
      const selector = this.take(/ *\[/y) ? yield* this.bracket() : mayBeBare ? this.bare() : undefined;
      if (selector === undefined) return dots === undefined ? steps : this.fail('expected a name, `*` or `[`');
      steps.push({ selector, isDeep: dots === '..' });
      if (this.takePause()) yield;
    }
  }

  private bare(): Selector | undefined {
    const name = this.take(NAME)?.[1];
    return name === undefined ? this.take(/ *\*/y) && ALL : { type: 'names', names: [quoted(name)] };
  }

  private *bracket(): Paced<Selector> {
    const selector = yield* this.selector();
    this.expect(/ *]/y, '`]`');
    return selector;
  }

  private *selector(): Paced<Selector> {
    if (this.take(/ *\*/y)) return ALL;
    if (this.take(/ *\?/y)) return { type: 'children', filter: yield* this.filter() };
    if (this.take(/ *(?=["'])/y)) return { type: 'names', names: yield* this.list(() => this.string()) };
    if (!this.take(/(?=[ \d-]*:)/y))
      return { type: 'indexes', indexes: yield* this.list(() => Number(this.expect(INTEGER, 'an index')[0])) };
    const start = Number(this.take(INTEGER)?.[0] ?? 0);
    this.expect(/ *:/y, '`:`');
    const end = Number(this.take(INTEGER)?.[0] ?? Infinity);
    return { type: 'slice', start, end, step: Number(this.take(/ *: *([1-9]\d*)?/y)?.[1] ?? 1) };
  }

  private string(isPattern = false): Uint8Array {
    const [, double, single = ''] = this.expect(STRING, 'a string');
    const given = double ?? single;
    // The other escapes are those of the regular expression.
    if (isPattern) return quoted(given.replace(/\\(["'\\])/g, '$1'));
    const text = given.replace(/\\(u[\da-fA-F]{4}|.)/gs, (_, escape: string) => {
      if (escape === "'") return escape;
      const code = escape.length > 1 ? parseInt(escape.slice(1), 16) : SHORT_ESCAPES.get(escape.charCodeAt(0));
      return String.fromCharCode(code ?? this.fail('invalid escape'));
    });
    return /\p{Surrogate}/u.test(text) ? this.fail('lone surrogate in an escape') : quoted(text);
  }

  private *list<Item>(parse: () => Item): Paced<readonly Item[]> {
    const items: Item[] = [];
    do {
      items.push(parse());
      if (this.takePause()) yield;
    } while (this.take(/ *,/y));
    return items;
  }

  private *filter(type: 'and' | 'or' = 'or'): Paced<Filter> {
    const filters: Filter[] = [];
    if (type === 'or') this.nest(1);
    do {
      filters.push(yield* type === 'or' ? this.filter('and') : this.condition());
      if (this.takePause()) yield;
    } while (this.take(type === 'or' ? / *\|\|/y : / *&&/y));
    if (type === 'or') this.nest(-1);
    return filters.length === 1 ? filters[0]! : { type, filters };
  }

  private *condition(): Paced<Filter> {
    if (this.take(/ *\(/y)) {
      const filter = yield* this.filter();
      this.expect(/ *\)/y, '`)`');
      return filter;
    }
    const left = yield* this.term();
    const operator = this.take(/ *([<>]=?|[=!]=|=~)/y)?.[1];
    return operator === undefined
      ? { type: 'exists', left }
      : { type: 'compare', left, operator, right: yield* this.term(operator === '=~') };
  }

  private *term(isPattern = false): Paced<Term> {
    const origin = this.take(/ *([@$])/y)?.[1];
    if (origin !== undefined) return { type: origin === '$' ? 'root' : 'current', steps: yield* this.steps() };
    if (this.take(/ *(?=["'])/y)) return { type: 'literal', value: rootOf(this.string(isPattern)) };
    const [, word, number = ''] = this.expect(/ *(?:(true|false|null)|(-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?))/y, 'a value');
    return { type: 'literal', value: rootOf(Buffer.from(word ?? formatNumber(parseNumber(number)))) };
  }
}
