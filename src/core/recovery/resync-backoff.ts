/**
 * Backs off resyncs that do not fit in memory. A node whose memory limit cannot hold its part of a group aborts the
 * resync. Restarting immediately would send the same segments over and over, so the node pauses, twice as long each
 * time, and the Raft leader does not let it join meanwhile. The backoff resets when the node is in sync in all its
 * groups, which shows that its part fits.
 *
 * It is pure: time is an argument.
 */
import { Backoff } from '../../base/backoff.js';

export class ResyncBackoff {
  private readonly backoff = new Backoff({ initialDelayMs: 2_000, maxDelayMs: 64_000 });
  private untilMs = -Infinity;

  /**
   * Records that a resync was aborted for lack of memory. Returns the length of the pause that starts now, or undefined
   * if one is already in progress.
   */
  onOutOfMemory(nowMs: number): number | undefined {
    if (this.isPaused(nowMs)) return undefined;
    const pauseMs = this.backoff.next();
    this.untilMs = nowMs + pauseMs;
    return pauseMs;
  }

  onInSync(): void {
    this.backoff.reset();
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
