/**
 * Backs off resyncs that do not fit in memory. A node whose memory limit cannot hold its part of a group aborts the
 * resync. Restarting immediately would send the same segments over and over, so the node pauses, twice as long each
 * time, and the Raft leader does not let it join meanwhile. The backoff resets when the node is in sync in all its
 * groups, which shows that its part fits.
 *
 * It is pure: time is an argument.
 */

const FIRST_PAUSE_MS = 2_000;
const LONGEST_PAUSE_MS = 64_000;

export class ResyncBackoff {
  private attempts = 0;
  private untilMs = -Infinity;

  /**
   * Records that a resync was aborted for lack of memory. Returns the length of the pause that starts now, or undefined
   * if one is already in progress.
   */
  onOutOfMemory(nowMs: number): number | undefined {
    if (this.isPaused(nowMs)) return undefined;
    const pauseMs = Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** this.attempts);
    this.attempts++;
    this.untilMs = nowMs + pauseMs;
    return pauseMs;
  }

  onInSync(): void {
    this.attempts = 0;
    this.untilMs = -Infinity;
  }

  isPaused(nowMs: number): boolean {
    return nowMs < this.untilMs;
  }

  /** Returns the ms until the pause ends, or 0 if there is none. */
  leftMs(nowMs: number): number {
    return Math.max(0, Math.ceil(this.untilMs - nowMs));
  }
}
