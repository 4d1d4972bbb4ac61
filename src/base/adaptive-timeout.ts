/** How many times as long as usual a cluster waits for somebody who was late before. */
export const MAX_TIMEOUT_FACTOR = 4;

/**
 * How long a silence is borne before it is taken for a death. Where machines are busy everybody is late, and a cluster that takes each
 * delay for a death is busy with that and nothing else. So twice the longest silence that has ended well of late is borne: never less than
 * usual, which safety may rely on, and at most so many times as much. Time is in any unit.
 */
export class AdaptiveTimeout {
  private readonly usual: number;
  private readonly most: number;
  private readonly span: number;
  /** The longest silences of the present span and of the one before. */
  private longest = 0;
  private longestBefore = 0;
  private spanStart = -Infinity;

  /**
   * @param times what is borne at most, in times of the usual; 1: always the usual
   * @param span how long a silence is remembered, and up to twice as long
   */
  constructor(usual: number, times: number, span: number) {
    this.usual = usual;
    this.most = usual * times;
    this.span = span;
  }

  /** Somebody who was silent for so long is heard again. */
  onHeardAfter(silence: number, now: number): void {
    this.turn(now);
    this.longest = Math.max(this.longest, silence);
  }

  limit(now: number): number {
    this.turn(now);
    const longest = Math.max(this.longest, this.longestBefore);
    return Math.min(this.most, Math.max(this.usual, 2 * longest));
  }

  private turn(now: number): void {
    const spans = Math.floor((now - this.spanStart) / this.span);
    if (spans < 1) return;
    this.longestBefore = spans === 1 ? this.longest : 0;
    this.longest = 0;
    this.spanStart = now;
  }
}
