/**
 * Defines the input of a linearizability check: what a client requested and what it observed.
 *
 * Order is determined by *places* (positions in one total order of events), not by times. Every invocation and every
 * return has a place, and operation A precedes B if A returned at a lower place than B was invoked. Times in
 * milliseconds are informational only, since in virtual time many events share one millisecond.
 */

/** The three outcomes of a request, as the client saw them. */
export type OperationOutcome<Result> =
  | { readonly type: 'done'; readonly result: Result }
  /** Definitely not done, now or later: the operation takes no part in the check. */
  | { readonly type: 'not-done' }
  /** May take effect once, at any later time, or never. */
  | { readonly type: 'unknown' };

export interface Operation<Input, Result> {
  /** Unique in its history. */
  readonly id: number;
  readonly client: string;
  /** Operations on different keys are independent, and are checked separately. */
  readonly key: string;
  readonly input: Input;
  readonly outcome: OperationOutcome<Result>;
  /** The position of the invocation in the order of events. */
  readonly invokedAt: number;
  /** The position of the return, at least `invokedAt`. It is Infinity if and only if the outcome is unknown. */
  readonly returnedAt: number;
  readonly invokedMs: number;
  /** The time at which the client got its reply or gave up, or undefined if the history ends earlier. */
  readonly returnedMs?: number | undefined;
}

/** The operations of each key, in the order of their invocations. Keys come in the order of their first operation. */
export function partitionByKey<Input, Result>(
  operations: readonly Operation<Input, Result>[],
): Map<string, Operation<Input, Result>[]> {
  const partitions = new Map<string, Operation<Input, Result>[]>();
  for (const operation of operations) {
    const partition = partitions.get(operation.key);
    if (partition === undefined) partitions.set(operation.key, [operation]);
    else partition.push(operation);
  }
  for (const partition of partitions.values()) partition.sort((a, b) => a.invokedAt - b.invokedAt);
  return partitions;
}

/** Returns the same operation without its reply. A linearizable history stays linearizable. */
export function withUnknownOutcome<Input, Result>(operation: Operation<Input, Result>): Operation<Input, Result> {
  return { ...operation, outcome: { type: 'unknown' }, returnedAt: Infinity };
}
