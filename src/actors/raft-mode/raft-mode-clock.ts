/** The log time of raft mode as this node sees it (docs/internals/replication.md, I34). */
import { CLOCK_ENTRY_INTERVAL_MS, LogClock, type LogClockDeps, type LogTime } from '../../store/log/log-clock.js';
import type { KvStore } from '../../store/store.js';

export class RaftModeClock {
  private readonly store: KvStore;
  private readonly deps: LogClockDeps;
  private leadership: { readonly term: number; readonly clock: LogClock } | undefined;

  constructor(store: KvStore, deps: LogClockDeps) {
    this.store = store;
    this.deps = deps;
  }

  /** @param term A term in which this node is leader and has applied all entries of earlier terms. */
  ofLeader(term: number): LogTime {
    if (this.leadership?.term !== term) this.leadership = { term, clock: new LogClock(this.deps, this.store) };
    const { clock } = this.leadership;
    return { timeMs: Math.max(clock.timeMs(), this.store.timeMs), clockOffsetMs: clock.clockOffsetMs };
  }

  /**
   * Estimates the log time, only for reporting remaining TTLs. It keeps no state, so a wrong clock has no lasting
   * effect.
   */
  ofFollower(): number {
    return Math.max(this.deps.wallMs() + this.store.clockOffsetMs, this.store.timeMs);
  }

  /** Whether the leader should log `now` although no client writes. */
  isEntryDue(now: LogTime): boolean {
    const { timeMs, clockOffsetMs, upkeepDueMs } = this.store;
    if (upkeepDueMs <= now.timeMs || clockOffsetMs !== now.clockOffsetMs) return true;
    return clockOffsetMs > 0 && upkeepDueMs < Infinity && now.timeMs - timeMs >= CLOCK_ENTRY_INTERVAL_MS;
  }
}
