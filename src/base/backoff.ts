/** Exponential backoff. It is pure: callers wait, and add jitter if they need it. */

export interface BackoffRange {
  readonly initialDelayMs: number;
  readonly maxDelayMs: number;
}

/** Returns the delay after that many doublings, for callers that count their failures. */
export function backoffDelayMs({ initialDelayMs, maxDelayMs }: BackoffRange, doublings: number): number {
  return Math.min(initialDelayMs * 2 ** doublings, maxDelayMs);
}

/** A delay that doubles with each use. */
export class Backoff {
  protected readonly range: BackoffRange;
  private doublings = 0;
  /** The delay that `next` will return. */
  delayMs: number;

  constructor(range: BackoffRange) {
    this.range = range;
    this.delayMs = range.initialDelayMs;
  }

  get isAtMax(): boolean {
    return this.delayMs >= this.range.maxDelayMs;
  }

  next(): number {
    const { delayMs } = this;
    this.delayMs = backoffDelayMs(this.range, ++this.doublings);
    return delayMs;
  }

  reset(): void {
    this.doublings = 0;
    this.delayMs = this.range.initialDelayMs;
  }
}
