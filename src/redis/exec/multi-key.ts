/** Commands with several keys: each key is a request of its own, and many go side by side. */
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { Pace } from './pacing.js';

/**
 * Results in the order of `items`. Waits for all, then rejects with the first failure if there was one. @param drop lets go of what a result
 * holds that nobody will see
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

/** As `forEachKey`, for writes: where some keys are written and others are not, the outcome is unknown to whoever asked for all. */
export async function writeEachKey<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const { results, failures } = await settleEach(items, work);
  const errors = failures.map(asDcacheError);
  const [first] = errors;
  if (first === undefined) return results;
  if (results.length === 0 && errors.every(({ outcome }) => outcome === 'not-done')) throw first;
  throw partlyWritten(items.length - results.length, items.length, first);
}

export function partlyWritten(left: number, all: number, cause: DcacheError): DcacheError {
  return new DcacheError('OUTCOME_UNKNOWN', `${left} of ${all} keys may not have been written (${cause.message})`, {
    cause,
  });
}

/** As many at a time as a connection may have under way; nothing more is begun after a failure. */
async function settleEach<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<{ results: Result[]; failures: unknown[] }> {
  const results: Result[] = [];
  const failures: unknown[] = [];
  const step = LIMITS.maxRequestsPerRedisConnection;
  const pace = new Pace();
  for (let from = 0; from < items.length && failures.length === 0; from += step) {
    // What this node leads is read at once: nobody else would have a turn.
    if (from > 0) await pace.pause();
    for (const outcome of await Promise.allSettled(items.slice(from, from + step).map(work))) {
      if (outcome.status === 'fulfilled') results.push(outcome.value);
      else failures.push(outcome.reason);
    }
  }
  return { results, failures };
}
