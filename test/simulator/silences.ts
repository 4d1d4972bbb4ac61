/**
 * Measures, in true time, how long a leader has heard nothing from each other node. The checkers that depend on these
 * silences do the recording.
 */

interface Silence {
  readonly lastMs: number;
  /** Between two signs of life, or from the beginning of the leader to the first. */
  readonly longestMs: number;
}

interface Leading {
  readonly host: string;
  readonly sinceMs: number;
  /** By the name of who is silent. */
  readonly silences: Map<string, Silence>;
}

export class Silences {
  private readonly nowMs: () => number;
  private readonly leaders = new Map<number, Leading>();

  constructor(nowMs: () => number) {
    this.nowMs = nowMs;
  }

  onLeader(host: string, term: number): void {
    if (!this.leaders.has(term)) this.leaders.set(term, { host, sinceMs: this.nowMs(), silences: new Map() });
  }

  /** The leader of that term has heard of `from`, which knows the term. */
  onHeard(host: string, term: number, from: string): void {
    const leading = this.leaders.get(term);
    if (leading?.host !== host) return;
    leading.silences.set(from, { lastMs: this.nowMs(), longestMs: this.silentMs(leading, from) });
  }

  /** The longest so far; Infinity when nobody is known to have led in that term. */
  longestMs(term: number, from: string): number {
    const leading = this.leaders.get(term);
    return leading === undefined ? Infinity : this.silentMs(leading, from);
  }

  /** The time since the leader last heard from that node, or Infinity if it never has, as with the leader itself. */
  currentMs(term: number, from: string): number {
    return this.nowMs() - (this.leaders.get(term)?.silences.get(from)?.lastMs ?? -Infinity);
  }

  private silentMs({ sinceMs, silences }: Leading, from: string): number {
    const { lastMs, longestMs } = silences.get(from) ?? { lastMs: sinceMs, longestMs: 0 };
    return Math.max(longestMs, this.nowMs() - lastMs);
  }
}
