/** Remembers the memory limits and the places of parity that nodes have reported, which change with restarts and live settings. */
import { DISK_DATA_FACTOR } from '../../../../src/core/cluster/placement/balance.js';

/** A leader may plan with a limit for this long after the node has reported another. */
const STALE_MS = 5_000;

export class ReportedLimits {
  /** By host and limit, when another limit succeeded it. */
  private readonly endedAtMs = new Map<string, Map<number, number>>();
  private readonly latest = new Map<string, number>();
  /** By host, the weight of data positions that its last report implies. */
  private readonly factors = new Map<string, number>();
  private factorChangedAtMs = -Infinity;

  recordParity(host: string, isOnDisk: boolean, nowMs: number): void {
    const factor = isOnDisk ? DISK_DATA_FACTOR : 1;
    if ((this.factors.get(host) ?? 1) !== factor) this.factorChangedAtMs = nowMs;
    this.factors.set(host, factor);
  }

  /** Returns the weights of data positions that a leader may assume. */
  dataFactors(nowMs: number): readonly number[] {
    return nowMs - this.factorChangedAtMs < STALE_MS ? [1, DISK_DATA_FACTOR] : [...new Set(this.factors.values())];
  }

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
