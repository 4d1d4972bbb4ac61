/** Finds the values that a path selects. */
import { LIMITS } from '../../base/limits.js';
import type { Paced } from '../../base/paced.js';
import { mapKeyOf } from './normalize.js';
import { compareNumbers } from './numbers.js';
import type { Filter, Selector, Step, Term } from './path.js';
import { MAX_PATTERN_WEIGHT, Pattern } from './pattern.js';
import { hasChildren, kindOf, numberOf, type Scanner, textOf, type Value } from './scanner.js';
import { JsonError, VALUE_COST } from './syntax.js';

/**
 * Unions and recursive descents multiply matches, each of which takes 80 bytes. A path may hold this many values, and
 * one more for each byte of the document, so that only a large document can take much memory.
 */
const SPARE_VALUES = 256 * 1024;

export function select(
  scanner: Scanner,
  root: Value,
  steps: readonly Step[],
  maxHeld = SPARE_VALUES + Math.min(root.end, LIMITS.maxAtomicItems),
): Paced<readonly Value[]> {
  return new Selection(scanner, root, maxHeld).follow(root, steps);
}

/** Converts an index that may count from the end, and clamps it to the range from 0 to `max`. */
export function clampIndex(index: number, length: number, max = length): number {
  return Math.max(0, Math.min(index < 0 ? index + length : index, max));
}

export function checkValueCount(count: number): void {
  if (count > LIMITS.maxAtomicItems)
    throw new JsonError(`the path selects more than ${LIMITS.maxAtomicItems} values; use a narrower path`);
}

class Selection {
  private readonly scanner: Scanner;
  private readonly root: Value;
  /** What is the same for every value that a filter tests. */
  private absolute: Map<Term, readonly Value[]> | undefined;
  private patterns: Map<string, Pattern> | undefined;
  private patternWeight = 0;
  private readonly maxHeld: number;
  /** The numbers of values in `absolute`, and in the paths in progress. */
  private cached = 0;
  private held = 0;
  private peak = 0;

  constructor(scanner: Scanner, root: Value, maxHeld: number) {
    this.maxHeld = maxHeld;
    this.scanner = scanner;
    this.root = root;
  }

  *follow(origin: Value, steps: readonly Step[]): Paced<readonly Value[]> {
    let values = [origin];
    this.held++;
    for (const { selector, isDeep } of steps) {
      const found: Value[] = [];
      // Each value is released once it has been visited.
      for (values.reverse(); values.length > 0; this.held--) {
        const ancestors: Value[] = [];
        for (let value = values.pop(); value; value = isDeep ? yield* this.after(value, ancestors) : undefined)
          yield* this.apply(selector, value, found);
      }
      if ((values = found).length === 0) break;
    }
    return values;
  }

  /** Returns the next value of a descent in the order of the document, and updates `ancestors` for it. */
  private *after(value: Value, ancestors: Value[]): Paced<Value | undefined> {
    let next = yield* this.scanner.next(value);
    for (ancestors.push(value); next === undefined && ancestors.length > 1; ancestors.pop())
      next = yield* this.scanner.next(ancestors.at(-2)!, ancestors.at(-1));
    return next;
  }

  private *apply(selector: Selector, value: Value, found: Value[]): Paced<void> {
    const { scanner } = this;
    const add = (child: Value | undefined): void => {
      if (child === undefined) return;
      checkValueCount(found.push(child));
      if (++this.held + this.cached <= this.peak) return;
      scanner.onValueHeld?.();
      this.peak = this.held + this.cached;
      if (this.peak > this.maxHeld)
        throw new JsonError(`the path needs the memory of more than ${this.maxHeld} values; use a simpler path`);
    };
    if (scanner.spend()) yield;
    if (!hasChildren(value)) return;
    if (selector.type === 'children') {
      for (let child = yield* scanner.next(value); child !== undefined; child = yield* scanner.next(value, child))
        if (selector.filter === undefined || (yield* this.passes(selector.filter, child))) add(child);
    } else if (selector.type === 'names') {
      if (kindOf(value) === 'object') for (const name of selector.names) add(yield* scanner.member(value, name));
    } else if (kindOf(value) === 'array') {
      const given = selector.type === 'slice' ? [selector.start, selector.end] : selector.indexes;
      const length = given.some((index) => index < 0) ? yield* scanner.count(value) : Infinity;
      const indexes = given.map((index) => clampIndex(index, length));
      const [start = 0, end = 0] = indexes;
      if (selector.type === 'indexes') for (const index of indexes) add(yield* scanner.element(value, index));
      else {
        for (
          let child = yield* scanner.element(value, start);
          child && child.index < end;
          child = yield* scanner.next(value, child)
        )
          if ((child.index - start) % selector.step === 0) add(child);
      }
    }
  }

  private *passes(filter: Filter, current: Value): Paced<boolean> {
    if (this.scanner.spend(4 * VALUE_COST)) yield;
    if ('filters' in filter) {
      const isAny = filter.type === 'or';
      for (const each of filter.filters) if ((yield* this.passes(each, current)) === isAny) return isAny;
      return !isAny;
    }
    const { held } = this;
    const lefts = yield* this.valuesOf(filter.left, current);
    const rights = filter.type === 'compare' && lefts.length > 0 ? yield* this.valuesOf(filter.right, current) : [];
    this.held = held;
    if (filter.type === 'exists') return lefts.length > 0;
    const { operator } = filter;
    for (const right of rights) {
      for (const left of lefts) {
        if (this.scanner.spend(4 * VALUE_COST)) yield;
        if (yield* this.compare(left, operator, right)) return operator !== '!=';
      }
    }
    return operator === '!=';
  }

  private *valuesOf(term: Term, current: Value): Paced<readonly Value[]> {
    if (term.type === 'literal') return [term.value];
    if (term.type === 'current') return yield* this.follow(current, term.steps);
    const { held } = this;
    const values = this.absolute?.get(term) ?? (yield* this.follow(this.root, term.steps));
    (this.absolute ??= new Map()).set(term, values);
    this.cached += this.held - held;
    this.held = held;
    return values;
  }

  /** The caller negates the result for `!=`. */
  private *compare(left: Value, operator: string, right: Value): Paced<boolean> {
    const { scanner } = this;
    if (operator === '==' || operator === '!=') return yield* scanner.areEqual(left, right, false);
    const kind = kindOf(left);
    if (kind !== kindOf(right) || kind === 'array' || kind === 'object') return false;
    if (operator === '=~') return kind === 'string' && (yield* this.matches(left, right));
    let order: number;
    if (kind === 'number') order = compareNumbers(numberOf(left), numberOf(right));
    else if (kind === 'string')
      order = Buffer.compare(yield* scanner.unquote(textOf(left)), yield* scanner.unquote(textOf(right)));
    else order = Buffer.compare(textOf(left), textOf(right));
    return operator.includes(order === 0 ? '=' : order < 0 ? '<' : '>');
  }

  private *matches(subject: Value, source: Value): Paced<boolean> {
    const { scanner } = this;
    const text = yield* scanner.unquote(textOf(source));
    const key = yield* mapKeyOf(text);
    let pattern = this.patterns?.get(key);
    if (pattern === undefined) {
      pattern = new Pattern(text);
      // Further patterns are compiled for each use.
      if ((this.patternWeight += pattern.weight) <= MAX_PATTERN_WEIGHT) (this.patterns ??= new Map()).set(key, pattern);
    }
    return yield* pattern.test(scanner, yield* scanner.unquote(textOf(subject)));
  }
}
