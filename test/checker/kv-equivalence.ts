/**
 * Determines which states and inputs of a key are indistinguishable, given the results to be explained. A value that no
 * client saw, and that no append can turn into one that a client saw, is equivalent to any other such value. Without
 * this, about ten appends and sets with lost replies produce an exponential number of states.
 */
import { bytesOf, type KvInput, type KvResult, type KvState } from './kv-model.js';
import type { Equivalence } from './model.js';
import type { Operation } from './operation.js';

const INTEGER = /^-?\d+$/;

/** Longer unobserved values are reduced to their length, because unanswered appends can grow them to megabytes. */
const MAX_UNSEEN_CHARACTERS = 64;

/** Above this many lengths, none are listed, and every length is treated as significant. */
const MAX_LENGTHS = 20_000;

/**
 * The lengths of an unobserved value that can explain the reply to an append: those just before an answered append, and
 * those from which unanswered appends can reach them. All other lengths are equivalent.
 */
class SignificantLengths {
  /** Whether any reply reveals a length. */
  readonly areObserved: boolean;
  /** It is undefined if there are too many to list. */
  private lengths: Set<number> | undefined = new Set<number>();

  constructor(operations: readonly Operation<KvInput, KvResult>[]) {
    for (const { input, outcome } of operations) {
      if (input.type !== 'append' || outcome.type !== 'done' || outcome.result.type !== 'append') continue;
      const { length } = outcome.result;
      if (length !== undefined) this.lengths?.add(length - Buffer.byteLength(input.value));
    }
    this.areObserved = this.lengths?.size !== 0;
    for (const { input, outcome } of operations) {
      const reveals =
        outcome.type === 'done' && outcome.result.type === 'append' && outcome.result.length !== undefined;
      if (input.type === 'append' && outcome.type !== 'not-done' && !reveals)
        this.addShorterBy(Buffer.byteLength(input.value));
    }
  }

  private addShorterBy(bytes: number): void {
    if (this.lengths === undefined) return;
    for (const length of [...this.lengths]) if (length >= bytes) this.lengths.add(length - bytes);
    if (this.lengths.size > MAX_LENGTHS) this.lengths = undefined;
  }

  has(bytes: number): boolean {
    return this.lengths?.has(bytes) ?? true;
  }
}

/** Sorts values into classes: one for each value that a reply may show, and one per length for all others. */
class ValueClasses {
  /** The observed values, sorted by code units, so that those with a common prefix are adjacent. */
  private readonly seen: readonly string[];
  private readonly areIntegersObserved: boolean;
  private readonly lengths: SignificantLengths;
  /** A short name for each distinguishable value, which keeps state keys short. */
  private readonly names = new Map<string, string>();

  constructor(operations: readonly Operation<KvInput, KvResult>[]) {
    const results = operations.flatMap(({ outcome }) => (outcome.type === 'done' ? [outcome.result] : []));
    this.seen = [...new Set(results.flatMap(valuesIn))].sort();
    this.areIntegersObserved = operations.some(({ input }) => input.type === 'incr');
    this.lengths = new SignificantLengths(operations);
  }

  of(value: KvState['value']): string {
    if (value === null) return 'missing';
    if (!this.isDistinguishable(value))
      return this.lengths.has(bytesOf(value)) ? `unseen, ${bytesOf(value)} bytes` : 'unseen';
    let name = this.names.get(value);
    if (name === undefined) {
      name = `value ${this.names.size}`;
      this.names.set(value, name);
    }
    return name;
  }

  /** Returns the value, or only its length if it is long and indistinguishable from others of that length. */
  shorten(value: KvState['value']): KvState['value'] {
    if (typeof value !== 'string' || value.length <= MAX_UNSEEN_CHARACTERS || this.isDistinguishable(value))
      return value;
    return { bytes: Buffer.byteLength(value) };
  }

  private isDistinguishable(value: Exclude<KvState['value'], null>): value is string {
    if (typeof value !== 'string') return false;
    return this.isPrefixOfSeen(value) || (this.areIntegersObserved && INTEGER.test(value));
  }

  /** Classifies appended text. If no observed value contains it, the result is unobserved, whatever preceded it. */
  classifyAppended(text: string): string {
    if (this.areIntegersObserved || this.seen.some((value) => value.includes(text))) return `text ${text}`;
    return this.lengths.areObserved ? `unseen, ${Buffer.byteLength(text)} bytes` : 'unseen';
  }

  private isPrefixOfSeen(value: string): boolean {
    let low = 0;
    let high = this.seen.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.seen[middle] ?? '') < value) low = middle + 1;
      else high = middle;
    }
    return this.seen[low]?.startsWith(value) ?? false;
  }
}

/** Returns the values that a reply reveals. */
function valuesIn(result: KvResult): readonly string[] {
  const value = 'value' in result ? result.value : 'old' in result ? result.old : null;
  return value === null || value === undefined ? [] : [value];
}

/** For states whose values are of one class: whether `a` allows every version that `b` allows. */
function coversVersions(a: KvState, b: KvState): boolean {
  if (a.value === null) return a.version <= b.version;
  if (a.known) return b.known && a.version === b.version;
  if (a.version > b.version) return false;
  return b.known
    ? !a.excluded.includes(b.version)
    : a.excluded.every((version) => version < b.version || b.excluded.includes(version));
}

export function kvEquivalence(operations: readonly Operation<KvInput, KvResult>[]): Equivalence<KvState, KvInput> {
  const classes = new ValueClasses(operations);
  return {
    stateKey: ({ value }) => classes.of(value),
    shorten: (state) => {
      const value = classes.shorten(state.value);
      return value === state.value ? state : { ...state, value };
    },
    covers: coversVersions,
    inputKey: (input) => {
      if (input.type === 'set') return JSON.stringify({ ...input, value: classes.of(input.value) });
      if (input.type === 'append') return JSON.stringify({ ...input, value: classes.classifyAppended(input.value) });
      return JSON.stringify(input);
    },
  };
}
