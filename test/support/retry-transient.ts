/** Retries idempotent requests that fail only because a busy machine has stalled the cluster. */
import { DcacheError } from '../../src/base/errors.js';
import { until } from './until.js';

/**
 * Repeats `request` after a retryable error or an unknown outcome. Any other error is thrown. The last one is shown if
 * the cluster does not recover. A test which asserts that requests do not fail must not use this.
 */
export async function retryTransient<T>(request: () => Promise<T>): Promise<T> {
  let last: unknown;
  const attempt = async (): Promise<{ readonly reply: T } | undefined> => {
    try {
      return { reply: await request() };
    } catch (error) {
      if (!isTransient(error)) throw error;
      last = error;
      return undefined;
    }
  };
  return (await until('a request succeeds', attempt, { onFailure: () => String(last) })).reply;
}

function isTransient(error: unknown): boolean {
  if (!(error instanceof DcacheError)) return false;
  return error.retryable || error.code === 'DEADLINE_EXCEEDED' || error.code === 'OUTCOME_UNKNOWN';
}
