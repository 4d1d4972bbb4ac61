/** The maximum factor by which a cluster extends its usual timeout after a node has been late. */
export const MAX_TIMEOUT_FACTOR = 4;

/**
 * An adaptive timeout for failure detection. On busy machines every node is late, and a cluster that treats each delay
 * as a failure spends all its time on failovers. The timeout is therefore twice the longest recent silence that ended
 * without a failure. It is never less than the usual timeout, which safety may rely on, and never more than a fixed
 * multiple of it. Times may be in any unit.
 */
export class AdaptiveTimeout {
  private readonly baseTimeout: number;
  private readonly max: number;
  private readonly span: number;
  /** The longest silences in the current window and in the previous one. */
  private longest = 0;
  private previousMax = 0;
  private windowStart = -Infinity;

  /**
   * @param times The maximum timeout as a multiple of the usual one; 1 disables adaptation.
   * @param span The minimum time for which a silence is remembered; the maximum is twice as long.
   */
  constructor(baseTimeout: number, times: number, span: number) {
    this.baseTimeout = baseTimeout;
    this.max = baseTimeout * times;
    this.span = span;
  }

  /** Records that a peer has been heard again after a silence of the given length. */
  recordSilence(silence: number, now: number): void {
    this.rotateWindow(now);
    this.longest = Math.max(this.longest, silence);
  }

  limit(now: number): number {
    this.rotateWindow(now);
    const longest = Math.max(this.longest, this.previousMax);
    return Math.min(this.max, Math.max(this.baseTimeout, 2 * longest));
  }

  private rotateWindow(now: number): void {
    const spans = Math.floor((now - this.windowStart) / this.span);
    if (spans < 1) return;
    this.previousMax = spans === 1 ? this.longest : 0;
    this.longest = 0;
    this.windowStart = now;
  }
}
