/** Determines how long a load lane pauses between two requests. */

/** On a quiet machine, a lane has a request in flight for about a sixth of the time. */
const PAUSE_FACTOR = 5;
const MAX_PAUSE_MS = 100;

/**
 * When the cores are busy and requests are slow, a lane pauses longer, so that it does not starve the nodes that the
 * test waits for.
 * @param sentAtMs From `performance.now()`.
 */
export function rest(minMs: number, sentAtMs: number): Promise<void> {
  const ms = Math.max(minMs, Math.min(MAX_PAUSE_MS, PAUSE_FACTOR * (performance.now() - sentAtMs)));
  return new Promise((resolve) => setTimeout(resolve, ms));
}
