/** The log time of raft mode as this node sees it (docs/internals/clocks.md, I34). */
import { CLOCK_ENTRY_INTERVAL_MS, LogClock, type LogClockDeps, type LogTime } from '../../core/store/log/log-clock.js';
import type { KvStore } from '../../core/store/store.js';

export class RaftModeClock {
  private readonly store: KvStore;
  private readonly deps: LogClockDeps;
  private leadership: { readonly term: number; readonly clock: LogClock } | undefined;

  constructor(store: KvStore, deps: LogClockDeps) {
    this.store = store;
    this.deps = deps;
  }

  /** @param term A term in which this node is leader and has applied all entries of earlier terms. */
  leaderTime(term: number): LogTime {
    if (this.leadership?.term !== term) this.leadership = { term, clock: new LogClock(this.deps, this.store) };
    const { clock } = this.leadership;
    return { timeMs: Math.max(clock.timeMs(), this.store.timeMs), clockOffsetMs: clock.clockOffsetMs };
  }

  /**
   * Estimates the log time, only for reporting remaining TTLs. It keeps no state, so a wrong clock has no lasting
   * effect.
   */
  followerTimeMs(): number {
    return Math.max(this.deps.wallMs() + this.store.clockOffsetMs, this.store.timeMs);
  }

  /** The start of the pause of expiry by this node's settings, which the leader logs. */
  get pausedSinceMs(): number | undefined {
    return this.deps.pausedSinceMs?.();
  }

  /** Whether the leader should log `now` although no client writes. */
  isEntryDue(now: LogTime): boolean {
    const { timeMs, clockOffsetMs, maintenanceDueMs, expiryPause } = this.store;
    if (expiryPause?.sinceMs !== this.pausedSinceMs) return true;
    const nextMs = expiryPause === undefined ? now.timeMs : Math.max(timeMs, Math.min(now.timeMs, expiryPause.sinceMs));
    if (maintenanceDueMs <= nextMs || clockOffsetMs !== now.clockOffsetMs) return true;
    return clockOffsetMs > 0 && maintenanceDueMs < Infinity && nextMs - timeMs >= CLOCK_ENTRY_INTERVAL_MS;
  }
}
