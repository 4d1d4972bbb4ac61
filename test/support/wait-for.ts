/** Waits for events in this process. These helpers use real time, even while a test has faked the timers. */
import { LIMITS } from '../../src/base/limits.js';
import { clearTimeout, nowMs, setTimeout } from '../../src/platform/system/real-timers.js';
import { MAX_WAIT_MS } from './until.js';

const POLL_MS = 1;

/** A timeout or grace period that outlasts every wait in this file, so that its expiry cannot make a test pass. */
export const LONG_TIMEOUT_MS = LIMITS.maxRequestTimeoutMs;

/** Resolves once `condition` holds. The condition must stay true, because polling can miss a transient state. */
export async function waitFor(what: string, condition: () => boolean): Promise<void> {
  const deadlineMs = nowMs() + MAX_WAIT_MS;
  while (!condition()) {
    if (nowMs() > deadlineMs) throw timedOut(what);
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

/** Returns the outcome of `work`, which was given LONG_TIMEOUT_MS. Rejects if the work waits for that timeout. */
export function beforeTimeout<T>(what: string, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(timedOut(what)), LONG_TIMEOUT_MS / 2);
    work.finally(() => clearTimeout(timer)).then(resolve, reject);
  });
}

function timedOut(what: string): Error {
  return new Error(`timed out waiting until ${what}`);
}
