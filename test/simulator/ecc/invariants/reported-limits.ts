/** Remembers the memory limits that nodes have reported, which change with restarts and live settings. */

/** A leader may plan with a limit for this long after the node has reported another. */
const STALE_MS = 5_000;

export class ReportedLimits {
  /** By host and limit, when another limit succeeded it. */
  private readonly endedAtMs = new Map<string, Map<number, number>>();
  private readonly latest = new Map<string, number>();

  record(host: string, limitBytes: number, nowMs: number): void {
    const previous = this.latest.get(host);
    if (previous === limitBytes) return;
    const ended = this.endedAtMs.get(host) ?? new Map<number, number>();
    if (previous !== undefined) ended.set(previous, nowMs);
    this.endedAtMs.set(host, ended.set(limitBytes, Infinity));
    this.latest.set(host, limitBytes);
  }

  /** Returns the limits that a leader may assume for the host. One without a limit takes that of another node. */
  of(host: string, nowMs: number): readonly number[] {
    const recent = (other: string): readonly number[] =>
      [...(this.endedAtMs.get(other) ?? [])].flatMap(([limit, endMs]) => (nowMs - endMs < STALE_MS ? limit : []));
    const limited = [...this.latest.keys()].flatMap(recent).filter(Number.isFinite);
    return recent(host).flatMap((limit) => (limit === Infinity ? [limit, ...limited] : limit));
  }
}
