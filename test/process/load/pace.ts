/** Determines how long a load lane pauses between two requests. */

/** On a quiet machine, a lane has a request in flight for about a sixth of the time. */
const RESTS_TIMES = 5;
const LONGEST_MS = 100;

/**
 * When the cores are busy and requests are slow, a lane pauses longer, so that it does not starve the nodes that the
 * test waits for.
 * @param askedAtMs From `performance.now()`.
 */
export function rest(minMs: number, askedAtMs: number): Promise<void> {
  const ms = Math.max(minMs, Math.min(LONGEST_MS, RESTS_TIMES * (performance.now() - askedAtMs)));
  return new Promise((resolve) => setTimeout(resolve, ms));
}
