/** Holds links that are opened on demand: at most one per address, and none during the backoff after it has closed. */
export class LinkPool<Pooled> {
  private readonly links = new Map<string, Pooled>();
  private readonly pausedUntilMs = new Map<string, number>();
  private readonly nowMs: () => number;
  private readonly dial: (address: string) => Pooled | undefined;
  private isStopped = false;

  constructor(nowMs: () => number, dial: (address: string) => Pooled | undefined) {
    this.nowMs = nowMs;
    this.dial = dial;
  }

  /** All links, including those that are still connecting. */
  get all(): Pooled[] {
    return [...this.links.values()];
  }

  /** Returns the link to the address, and dials it if necessary. Returns undefined during the backoff. */
  to(address: string): Pooled | undefined {
    const known = this.links.get(address);
    if (known !== undefined || this.isStopped) return known;
    if (this.nowMs() < (this.pausedUntilMs.get(address) ?? -Infinity)) return undefined;
    const link = this.dial(address);
    if (link !== undefined) this.links.set(address, link);
    return link;
  }

  onClosed(address: string, backoffMs: number): void {
    this.links.delete(address);
    if (backoffMs === 0) this.resetBackoff(address);
    else this.pausedUntilMs.set(address, this.nowMs() + backoffMs);
  }

  /** Returns whether the last link to the address closed with a backoff that has not been reset since. */
  hasFailed(address: string): boolean {
    return this.pausedUntilMs.has(address);
  }

  resetBackoff(address: string): void {
    this.pausedUntilMs.delete(address);
  }

  /** Stops dialing, and returns the links for the caller to close. */
  stop(): Pooled[] {
    this.isStopped = true;
    return this.all;
  }
}
