/**
 * Matches the regular expressions of filters by simulating their automaton (Thompson, 1968). That takes linear time and
 * can pause, whereas neither V8 nor the ports of RE2 can. V8 only tests single characters.
 */
import type { Paced } from '../../base/paced.js';
import type { Scanner } from './scanner.js';
import { BYTES_PER_SLICE, JsonError, VALUE_COST } from './syntax.js';
import { Tokens } from './tokens.js';

const MAX_PATTERN_BYTES = 4_096;
const MAX_STATES = 20_000;
/** V8 takes up to a millisecond to compile each Unicode property of a class. */
const MAX_CLASS_PROPERTIES = 32;
/** It allows for more than a hundred distinct ranges or Unicode classes, which take up to 20 MB when compiled. */
export const MAX_PATTERN_WEIGHT = 256 * 1024;
const CHUNK_BYTES = 4_096;

/** An empty string stands for either end of the subject. */
type Assertion = (before: string, after: string) => boolean;

interface State {
  /** A state with a class consumes a character. */
  readonly characters?: CharacterClass;
  readonly assertion?: Assertion;
  /** It is empty for the accepting state. */
  readonly next: State[];
  visitedAt?: number;
}

interface CharacterClass {
  readonly source: string;
  readonly flags: string;
  compiled?: RegExp;
}

/** Creates the states of an expression, and returns the first. */
type Fragment = (next: State) => State;

export class Pattern {
  /** Estimates its memory, in units of about 80 bytes. */
  readonly weight: number;
  private readonly start: State;
  private readonly classes: Iterator<CharacterClass, undefined>;
  private parseCost: number;
  private position = 0;

  /** @throws JsonError */
  constructor(source: Uint8Array) {
    if (source.length > MAX_PATTERN_BYTES)
      throw new JsonError(`a regular expression may have at most ${MAX_PATTERN_BYTES} bytes`);
    const parser = new PatternParser('regular expression', Buffer.from(source).toString());
    this.start = parser.parse();
    this.classes = parser.classes.values();
    this.weight = 2 * parser.size;
    for (const each of parser.classes.values()) this.weight += isLarge(each) ? 2_000 : 50;
    if (this.weight > MAX_PATTERN_WEIGHT) throw new JsonError('the regular expression has too many distinct classes');
    this.parseCost = 4 * VALUE_COST * (source.length + parser.size);
  }

  *test(scanner: Scanner, subject: Uint8Array): Paced<boolean> {
    if (scanner.spend(this.parseCost)) yield;
    this.parseCost = 0;
    for (let each = this.classes.next().value; each !== undefined; each = this.classes.next().value) {
      each.compiled = compile(each);
      if (scanner.spend(BYTES_PER_SLICE / (isLarge(each) ? 2 : 32))) yield;
    }
    let active: State[] = [];
    let before = '';
    for (const character of charactersOf(subject)) {
      const open = active;
      active = [];
      this.position++;
      for (let state: State | undefined = this.start; state !== undefined; state = open.pop()) {
        if (scanner.spend(VALUE_COST / 2)) yield;
        if (state.visitedAt === this.position) continue;
        state.visitedAt = this.position;
        if (state.next.length === 0) return true;
        if (state.characters?.compiled?.test(character) ?? state.assertion?.(before, character) ?? true)
          (state.characters ? active : open).push(...state.next);
      }
      before = character;
    }
    return false;
  }
}

function isLarge({ source }: CharacterClass): boolean {
  return /\\p|-/i.test(source);
}

function compile({ source, flags }: CharacterClass): RegExp {
  try {
    const compiled = new RegExp(source, flags);
    // V8 compiles on first use, separately for Latin-1.
    for (const sample of 'aāaā') compiled.test(sample);
    return compiled;
  } catch (error) {
    if (error instanceof SyntaxError) throw new JsonError(`invalid regular expression: ${source} is not a valid class`);
    throw error;
  }
}

/** Ends with an empty string. */
function* charactersOf(utf8: Uint8Array): Generator<string, void> {
  const bytes = Buffer.from(utf8.buffer, utf8.byteOffset, utf8.length);
  for (let start = 0, end = 0; start < bytes.length; start = end) {
    for (end += CHUNK_BYTES; ((bytes[end] ?? 0) & 0xc0) === 0x80;) end++;
    yield* bytes.toString('utf8', start, end);
  }
  yield '';
}

const WORD = String.raw`\p{Alphabetic}\p{M}\p{Nd}\p{Pc}`;
const SHORT_CLASSES: Readonly<Record<string, string>> = {
  d: String.raw`\p{Nd}`,
  s: String.raw`\p{White_Space}`,
  w: WORD,
};
const POSIX_CLASSES: ReadonlyMap<string, string> = new Map(
  Object.entries({
    alnum: '0-9A-Za-z',
    alpha: 'A-Za-z',
    blank: ' \t',
    digit: '0-9',
    lower: 'a-z',
    space: '\t-\r ',
    upper: 'A-Z',
    word: '0-9A-Za-z_',
    xdigit: '0-9A-Fa-f',
  }),
);

let wordClass: RegExp | undefined;
const isWord = (character: string): boolean => (wordClass ??= new RegExp(`[${WORD}]`, 'u')).test(character);

class PatternParser extends Tokens {
  readonly classes = new Map<string, CharacterClass>();
  size = 0;
  private flags = '';

  parse(): State {
    const fragment = this.alternatives();
    this.expect(/$/y, 'the end');
    return fragment({ next: [] });
  }

  private add(state: State): State {
    return ++this.size > MAX_STATES ? this.fail(`its repetitions need more than ${MAX_STATES} states`) : state;
  }

  private alternatives(): Fragment {
    const branches: Fragment[][] = [];
    do {
      const branch: Fragment[] = [];
      while (!this.take(/(?=[|)]|$)/y)) branch.push(this.repeated(this.atom()));
      branches.push(branch);
    } while (this.take(/\|/y));
    return (next) =>
      this.add({ next: branches.map((branch) => branch.reduceRight((rest, each) => each(rest), this.add(next))) });
  }

  private repeated(atom: Fragment): Fragment {
    const [match, sign, low, high = low] = this.take(/(?:([*+?])|\{(\d+)(?:,(\d*))?})\??/y) ?? [];
    if (match === undefined) return atom;
    const min = Number(low ?? sign === '+');
    const max = sign === '?' ? 1 : high ? Number(high) : Infinity;
    if (min > max) this.fail('the minimum exceeds the maximum');
    return (next) => {
      let first = this.add({ next: [next] });
      if (max === Infinity) first.next.push(atom(first));
      else for (let i = min; i < max; i++) first = this.add({ next: [atom(first), next] });
      for (let i = 0; i < min; i++) first = atom(first);
      return first;
    };
  }

  private atom(): Fragment {
    if (this.take(/\(/y)) return this.group();
    const assertion = this.assertion();
    if (assertion !== undefined) return (next) => this.add({ assertion, next: [next] });
    if (this.take(/(?=[*+?{])/y)) this.fail('nothing to repeat');
    const source = this.take(/\./y) ? (this.flags.includes('s') ? '[\\s\\S]' : '[^\n]') : this.character();
    if (source.split(/\\p/i).length > MAX_CLASS_PROPERTIES) this.fail('the class has too many Unicode properties');
    const flags = this.flags.includes('i') ? 'iv' : 'v';
    const characters = this.classes.get(flags + source) ?? { source, flags };
    this.classes.set(flags + source, characters);
    return (next) => this.add({ characters, next: [next] });
  }

  private group(): Fragment {
    const outer = this.flags;
    const [match, on = '', off = '', end] = this.take(/\?(?:P?<\w+>|([imsuU]*)(?:-([imsU]+))?([:)]))/y) ?? [];
    if (match === undefined && this.take(/\?/y))
      this.fail('lookaround and flags other than i, m and s are not supported');
    this.flags = ['i', 'm', 's'].filter((flag) => (outer + on).includes(flag) && !off.includes(flag)).join('');
    if (end === ')') return (next) => this.add(next);
    this.nest(1);
    const inner = this.alternatives();
    this.nest(-1);
    this.expect(/\)/y, '`)`');
    this.flags = outer;
    return inner;
  }

  private assertion(): Assertion | undefined {
    const token = this.take(/[$^]|\\[AzbB]/y)?.[0];
    if (token === undefined) return undefined;
    const boundary = token.length === 1 && this.flags.includes('m') ? '\n' : '';
    if (token === '^' || token === '\\A') return (before) => before === '' || before === boundary;
    if (token === '$' || token === '\\z') return (_, after) => after === '' || after === boundary;
    return (before, after) => (isWord(before) !== isWord(after)) === (token === '\\b');
  }

  /** Translates a character or a class to V8's syntax. */
  private character(): string {
    const opening = this.take(/\[\^?/y)?.[0];
    if (opening !== undefined) return this.restOfClass(opening);
    const letter = this.take(/\\([dsw])/iy)?.[1];
    if (letter !== undefined) return `[${letter < 'a' ? '^' : ''}${SHORT_CLASSES[letter.toLowerCase()]}]`;
    const [, prefix, short, name = short ?? ''] = this.take(/(\\p)(?:(\w)|\{([\w=]+)})/iy) ?? [];
    if (prefix !== undefined) return `${prefix}{${name.length <= 2 || name.includes('=') ? '' : 'sc='}${name}}`;
    const escape = this.take(/\\(?:[fnrtv]|x[\da-fA-F]{2}|u[\da-fA-F]{4}|[xu]\{[\da-fA-F]+})/y)?.[0];
    if (escape !== undefined) return escape.replace('x{', 'u{');
    const [, escaped, plain = ''] = this.expect(/\\([^\w<>])|([^\\])/uy, 'a character or a known escape');
    return `\\u{${(escaped ?? plain).codePointAt(0)?.toString(16)}}`;
  }

  private restOfClass(source: string): string {
    this.nest(1);
    do {
      if (this.take(/&&|--|~~/y)) this.fail('operations on classes are not supported');
      const name = this.take(/\[:(\^?\w+):]/y)?.[1];
      source += name === undefined ? this.character() : (POSIX_CLASSES.get(name) ?? this.fail('unknown class'));
      if (this.take(/-(?![\]-])/y)) source += `-${this.character()}`;
    } while (!this.take(/]/y));
    this.nest(-1);
    return `${source}]`;
  }
}
