/** Polls for a condition in other processes, which no event in this process signals. */

/**
 * The poll interval is a tenth of the time waited so far, within these bounds. Polling five nodes takes 20 ms of CPU
 * time, which concurrent scenarios need.
 */
const MIN_POLL_MS = 50;
const MAX_POLL_MS = 200;

/** This far exceeds any successful wait, even on a machine that is overloaded tenfold. */
export const MAX_WAIT_MS = 300_000;

export interface UntilOptions {
  readonly deadlineMs?: number;
  /** What to show when the condition has not come true. */
  readonly onFailure?: () => string;
}

/**
 * Polls `condition`, and resolves with its first value that is neither false nor undefined. Rejects with its error, or
 * after the deadline.
 */
export async function until<T>(
  what: string,
  condition: () => Promise<T | false | undefined> | T | false | undefined,
  { deadlineMs = MAX_WAIT_MS, onFailure }: UntilOptions = {},
): Promise<T> {
  const startedAt = performance.now();
  for (;;) {
    const value = await condition();
    if (value !== false && value !== undefined) return value;
    const waitedMs = performance.now() - startedAt;
    if (waitedMs > deadlineMs) {
      throw new Error(`waited ${deadlineMs / 1000} s in vain: ${what}\n${onFailure?.() ?? ''}`);
    }
    const pollMs = Math.min(MAX_POLL_MS, Math.max(MIN_POLL_MS, waitedMs / 10));
    await new Promise((resolve) => setTimeout(resolve, pollMs));
  }
}
