/** Runs multi-key commands as one request per key, many of them concurrently. */
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { yieldIfDue } from '../../base/scheduling/slices.js';

/**
 * Returns the results in the order of `items`. Waits for all of them, and then rejects with the first failure, if any.
 * @param drop Releases what a discarded result holds.
 */
export async function forEachKey<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
  drop: (result: Result) => void = () => undefined,
): Promise<Result[]> {
  const { results, failures } = await settleEach(items, work);
  if (failures.length === 0) return results;
  results.forEach(drop);
  throw failures[0];
}

/** Works like `forEachKey`, for writes. If only some keys are written, the outcome of the whole call is unknown. */
export async function writeEachKey<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const { results, failures } = await settleEach(items, work);
  const errors = failures.map(asDcacheError);
  const [first] = errors;
  if (first === undefined) return results;
  if (results.length === 0 && errors.every(({ outcome }) => outcome === 'not-done')) throw first;
  throw partialWriteError(items.length - results.length, items.length, first);
}

export function partialWriteError(remaining: number, total: number, cause: DcacheError): DcacheError {
  return new DcacheError(
    'OUTCOME_UNKNOWN',
    `${remaining} of ${total} keys may not have been written (${cause.message})`,
    {
      cause,
    },
  );
}

/** Runs as many items at a time as a connection may have in flight, and starts no more after a failure. */
async function settleEach<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<{ results: Result[]; failures: unknown[] }> {
  const results: Result[] = [];
  const failures: unknown[] = [];
  const step = LIMITS.maxRequestsPerRedisConnection;
  for (let from = 0; from < items.length && failures.length === 0; from += step) {
    // Local keys are read synchronously, so other requests need a pause to run.
    if (from > 0) await yieldIfDue();
    for (const outcome of await Promise.allSettled(items.slice(from, from + step).map(work))) {
      if (outcome.status === 'fulfilled') results.push(outcome.value);
      else failures.push(outcome.reason);
    }
  }
  return { results, failures };
}
