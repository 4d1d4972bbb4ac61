/** The maximum factor by which a cluster extends its usual timeout after a node has been late. */
export const MAX_TIMEOUT_FACTOR = 4;

/**
 * An adaptive timeout for failure detection. On busy machines every node is late, and a cluster that treats each delay
 * as a failure spends all its time on failovers. The timeout is therefore twice the longest recent silence that ended
 * without a failure. It is never less than the usual timeout, which safety may rely on, and never more than a fixed
 * multiple of it. Times may be in any unit.
 */
export class AdaptiveTimeout {
  private readonly usual: number;
  private readonly max: number;
  private readonly span: number;
  /** The longest silences in the current window and in the previous one. */
  private longest = 0;
  private longestBefore = 0;
  private spanStart = -Infinity;

  /**
   * @param times The maximum timeout as a multiple of the usual one; 1 disables adaptation.
   * @param span The minimum time for which a silence is remembered; the maximum is twice as long.
   */
  constructor(usual: number, times: number, span: number) {
    this.usual = usual;
    this.max = usual * times;
    this.span = span;
  }

  /** Records that a peer has been heard again after a silence of the given length. */
  onHeardAfter(silence: number, now: number): void {
    this.turn(now);
    this.longest = Math.max(this.longest, silence);
  }

  limit(now: number): number {
    this.turn(now);
    const longest = Math.max(this.longest, this.longestBefore);
    return Math.min(this.max, Math.max(this.usual, 2 * longest));
  }

  private turn(now: number): void {
    const spans = Math.floor((now - this.spanStart) / this.span);
    if (spans < 1) return;
    this.longestBefore = spans === 1 ? this.longest : 0;
    this.longest = 0;
    this.spanStart = now;
  }
}
