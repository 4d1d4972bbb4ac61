/** Determines how long a load lane pauses between two requests. */

/** On a quiet machine a lane is under way about a sixth of its time. */
const RESTS_TIMES = 5;
const LONGEST_MS = 100;

/**
 * Where requests are slow because the processors are taken, a lane rests longer, and is under way no less of its time: at its usual pace it would take
 * what is left of them from the nodes that the scene waits for.
 * @param askedAtMs by `performance.now()`
 */
export function rest(leastMs: number, askedAtMs: number): Promise<void> {
  const ms = Math.max(leastMs, Math.min(LONGEST_MS, RESTS_TIMES * (performance.now() - askedAtMs)));
  return new Promise((resolve) => setTimeout(resolve, ms));
}
