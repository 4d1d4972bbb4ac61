/**
 * A sequential specification of one key, which is all that the checker knows about the system under test.
 *
 * A state may represent a set of concrete states that no operation has distinguished yet, for example the possible
 * versions of a write whose reply was lost.
 */
import type { Operation } from './operation.js';

export interface Model<State, Input, Result> {
  readonly initial: State;

  /**
   * Returns every state that the operation may lead to from `state`, or none if `result` is impossible there. Without a
   * result (the reply was lost), it returns every state that taking effect may lead to. It is pure, and throws if
   * `result` belongs to another kind of operation.
   */
  step(state: State, input: Input, result: Result | undefined): readonly State[];

  /**
   * Returns a number from the reply, such as a version, that never decreases along a linearization: an operation with a
   * lower number takes effect before one with a higher number. It is undefined if the reply has none.
   */
  order(input: Input, result: Result): number | undefined;

  /** Returns the equivalence that the replies to these operations on one key induce. */
  equivalence(operations: readonly Operation<Input, Result>[]): Equivalence<State, Input>;

  /** Whether the operation, given that result, leaves every state's concrete content alone. Without a result: always. */
  isReadOnly(input: Input, result: Result | undefined): boolean;

  /**
   * Returns whether the operation without a result makes everything before it irrelevant: for every state s and each
   * state t reachable from s, its result on s covers its result on t.
   */
  overwrites(input: Input): boolean;

  /** Returns a short label, such as `set a → v5`, with `?` for an unknown result. */
  describe(input: Input, result: Result | undefined): string;
  describeState(state: State): string;
}

/** The same model without the order hint. It is slower, but gets stuck only where a reply does not fit. */
export function withoutOrder<State, Input, Result>(model: Model<State, Input, Result>): Model<State, Input, Result> {
  return { ...model, order: () => undefined };
}

/**
 * Defines which states need not be distinguished to explain certain replies. It only reduces the search: distinguishing
 * all states is correct too.
 */
export interface Equivalence<State, Input> {
  /** States with different keys are unrelated: neither covers the other. */
  stateKey(state: State): string;

  /** Returns a state that is no larger, and that no reply can distinguish from this one. It is often the same state. */
  shorten(state: State): State;

  /**
   * For two states with the same key, returns whether every reply that `b` explains is also explained by `a`. The
   * relation is reflexive and transitive.
   */
  covers(a: State, b: State): boolean;

  /** Inputs with one key are interchangeable as long as their results are unknown. */
  inputKey(input: Input): string;
}
