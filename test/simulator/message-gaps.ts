/**
 * Measures, in true time, how long a leader has heard nothing from each other node. The checkers that depend on these
 * silences do the recording.
 */

interface MessageGap {
  readonly lastMs: number;
  /** The longest gap between two messages, or from the leader's election to the first. */
  readonly longestMs: number;
}

interface Leadership {
  readonly host: string;
  readonly sinceMs: number;
  /** The silences by node name. */
  readonly gaps: Map<string, MessageGap>;
}

export class MessageGaps {
  private readonly nowMs: () => number;
  private readonly leaders = new Map<number, Leadership>();

  constructor(nowMs: () => number) {
    this.nowMs = nowMs;
  }

  onLeader(host: string, term: number): void {
    if (!this.leaders.has(term)) this.leaders.set(term, { host, sinceMs: this.nowMs(), gaps: new Map() });
  }

  /** Records that the leader of that term has received a message with that term from `from`. */
  onReceived(host: string, term: number, from: string): void {
    const leading = this.leaders.get(term);
    if (leading?.host !== host) return;
    leading.gaps.set(from, { lastMs: this.nowMs(), longestMs: this.silentMs(leading, from) });
  }

  /** Returns the longest silence so far, or Infinity if no leader of that term is known. */
  longestMs(term: number, from: string): number {
    const leading = this.leaders.get(term);
    return leading === undefined ? Infinity : this.silentMs(leading, from);
  }

  /** The time since the leader last heard from that node, or Infinity if it never has, as with the leader itself. */
  currentMs(term: number, from: string): number {
    return this.nowMs() - (this.leaders.get(term)?.gaps.get(from)?.lastMs ?? -Infinity);
  }

  private silentMs({ sinceMs, gaps }: Leadership, from: string): number {
    const { lastMs, longestMs } = gaps.get(from) ?? { lastMs: sinceMs, longestMs: 0 };
    return Math.max(longestMs, this.nowMs() - lastMs);
  }
}
