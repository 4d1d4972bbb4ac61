/** Makes one read for each of many keys or scripts, as WATCH and tracking do. */
import { LIMITS } from '../../base/limits.js';
import { yieldIfDue } from '../../base/scheduling/slices.js';

/**
 * Returns the results in the order of `items`. It runs as many at a time as a connection may have in flight. After a
 * failure it starts no more, waits for the others, and rejects.
 */
export async function forEachKey<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  const step = LIMITS.maxRequestsPerRedisConnection;
  for (let from = 0; from < items.length; from += step) {
    // Local keys are read synchronously, so other requests need a pause to run.
    if (from > 0) await yieldIfDue();
    for (const outcome of await Promise.allSettled(items.slice(from, from + step).map(work))) {
      if (outcome.status === 'rejected') throw outcome.reason;
      results.push(outcome.value);
    }
  }
  return results;
}
