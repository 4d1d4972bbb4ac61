/**
 * Defines the pause of expiry, during which the log of another server is replayed (docs/internals/clocks.md, I67).
 *
 * The store's clock decides which keys and fields exist, and stops at `sinceMs`. The log time advances, and TTLs count
 * from it. An expiry time that the store's clock has reached, or will reach before it stops, is stored as the first one
 * that it will not reach.
 */

export interface ExpiryPause {
  /** The store's clock does not advance beyond this time, though it may have passed it before the pause was known. */
  readonly sinceMs: number;
  /** The log time of the requests that are being decided. */
  readonly nowMs: number;
}

export function pauseAt(sinceMs: number | undefined, nowMs: number): ExpiryPause | undefined {
  return sinceMs === undefined ? undefined : { sinceMs, nowMs };
}

/** Returns the earliest expiry time that lasts until the pause ends. */
export function earliestExpiry({ sinceMs }: ExpiryPause, clockMs: number): number {
  return Math.max(sinceMs, clockMs) + 1;
}
