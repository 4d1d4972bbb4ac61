/**
 * Shrinks a violation to a minimal counterexample, in two steps that each keep "not linearizable" valid for the whole
 * history:
 *
 * 1. The history is truncated at the first position where it is not linearizable. Every prefix of a linearizable
 *    history is linearizable, so a binary search finds that position.
 * 2. Results are discarded. An operation without a result may take effect at any time after its invocation, or never,
 *    so a history that is still not linearizable depends only on the remaining results. Operations themselves are never
 *    removed, because without a write its readers would appear wrong.
 *
 * The second step uses delta debugging (Zeller and Hildebrandt, 2002) until every remaining result is necessary.
 */
import { assert } from '../../src/base/assert.js';
import type { KeyFailure } from './check.js';
import { withoutOrder, type Model } from './model.js';
import { withUnknownOutcome, type Operation } from './operation.js';
import { searchLinearization, type SearchResult } from './search.js';

export interface Counterexample<State, Input, Result> {
  readonly key: string;
  /**
   * The history up to the first return that cannot be explained. Operations that had not returned by then have an
   * unknown outcome.
   */
  readonly operations: readonly Operation<Input, Result>[];
  /** The longest linearization of `operations`, and what is stuck there. */
  readonly search: SearchResult<State, Input, Result>;
  /** The operations whose answers contradict each other, in the order of invocation. */
  readonly essential: readonly Operation<Input, Result>[];
  /** The longest linearization when only the answers of `essential` are kept. */
  readonly essentialSearch: SearchResult<State, Input, Result>;
  /**
   * Whether removing any one of the essential replies makes the rest linearizable. It is false if that could not be
   * decided.
   */
  readonly minimal: boolean;
}

export interface ShrinkOptions {
  /** The model steps for one attempt. An attempt that needs more counts as failed. */
  readonly maxStepsPerAttempt?: number | undefined;
  /** The model steps for all attempts. */
  readonly maxSteps?: number | undefined;
}

const MAX_STEPS_TO_EXPLAIN = 200_000;

class Shrinker<State, Input, Result> {
  private readonly model: Model<State, Input, Result>;
  private readonly maxStepsPerAttempt: number;
  private stepsLeft: number;
  private gaveUp = false;

  constructor(model: Model<State, Input, Result>, options: ShrinkOptions) {
    this.model = model;
    this.maxStepsPerAttempt = options.maxStepsPerAttempt ?? 100_000;
    this.stepsLeft = options.maxSteps ?? 3_000_000;
  }

  /** Whether every attempt came to a verdict. */
  get decided(): boolean {
    return !this.gaveUp;
  }

  /** Whether the operations are certainly not linearizable. */
  violates(operations: readonly Operation<Input, Result>[]): boolean {
    const maxSteps = Math.min(this.maxStepsPerAttempt, this.stepsLeft);
    const { verdict, steps } = searchLinearization(this.model, operations, maxSteps);
    this.stepsLeft -= steps;
    if (verdict === 'undecided') this.gaveUp = true;
    return verdict === 'violation';
  }

  /** Returns the shortest violating prefix, or the whole history if shorter prefixes cannot be decided. */
  cut(operations: readonly Operation<Input, Result>[]): readonly Operation<Input, Result>[] {
    const positions = answeredOf(operations)
      .map((operation) => operation.returnedAt)
      .sort((a, b) => a - b);
    let low = 0;
    let high = positions.length - 1;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (this.violates(prefix(operations, positions[middle] ?? Infinity))) high = middle;
      else low = middle + 1;
    }
    return prefix(operations, positions[high] ?? Infinity);
  }

  /** The operations whose answers are kept. */
  essential(operations: readonly Operation<Input, Result>[]): readonly Operation<Input, Result>[] {
    let kept = answeredOf(operations);
    for (let size = Math.ceil(kept.length / 2); ; size = Math.ceil(size / 2)) {
      let removed = false;
      for (let start = 0; start < kept.length;) {
        const fewer = kept.filter((_, index) => index < start || index >= start + size);
        if (this.violates(keepAnswers(operations, fewer))) {
          kept = fewer;
          removed = true;
        } else {
          start += size;
        }
      }
      if (size === 1 && !removed) return kept;
    }
  }
}

function answeredOf<Input, Result>(
  operations: readonly Operation<Input, Result>[],
): readonly Operation<Input, Result>[] {
  return operations.filter((operation) => operation.outcome.type === 'done');
}

function prefix<Input, Result>(
  operations: readonly Operation<Input, Result>[],
  lastPosition: number,
): readonly Operation<Input, Result>[] {
  return operations
    .filter((operation) => operation.invokedAt <= lastPosition && operation.outcome.type !== 'not-done')
    .map((operation) => (operation.returnedAt <= lastPosition ? operation : withUnknownOutcome(operation)));
}

function keepAnswers<Input, Result>(
  operations: readonly Operation<Input, Result>[],
  kept: readonly Operation<Input, Result>[],
): readonly Operation<Input, Result>[] {
  const keep = new Set(kept);
  return operations.map((operation) => (keep.has(operation) ? operation : withUnknownOutcome(operation)));
}

/**
 * Returns the longest linearization of violating operations. It first searches without the order hint, so that the
 * stuck operations really do not fit the state, and uses the hint if that is too hard. If neither search finishes, it
 * returns the longer result.
 * @param steps The steps that a search of more operations took.
 */
function explain<State, Input, Result>(
  model: Model<State, Input, Result>,
  operations: readonly Operation<Input, Result>[],
  steps: number,
): SearchResult<State, Input, Result> {
  const unordered = searchLinearization(withoutOrder(model), operations, MAX_STEPS_TO_EXPLAIN);
  if (unordered.verdict === 'violation') return unordered;
  const ordered = searchLinearization(model, operations, steps + MAX_STEPS_TO_EXPLAIN);
  return ordered.longest.length > unordered.longest.length ? ordered : unordered;
}

/** The smallest contradiction in a key that violates. Deterministic. */
export function shrinkViolation<State, Input, Result>(
  model: Model<State, Input, Result>,
  failure: KeyFailure<State, Input, Result>,
  options: ShrinkOptions = {},
): Counterexample<State, Input, Result> {
  assert(failure.search.verdict === 'violation', 'only a violation is shrunk');
  const shrinker = new Shrinker(model, options);
  const operations = shrinker.cut(failure.operations);
  const essential = shrinker.essential(operations);
  const search = explain(model, operations, failure.search.steps);
  const essentialSearch = explain(model, keepAnswers(operations, essential), failure.search.steps);
  return { key: failure.key, operations, search, essential, essentialSearch, minimal: shrinker.decided };
}
