/** Keeps the log time of a partition while this node is its primary (docs/replication.md, I34). */
import { CLOCK_ENTRY_INTERVAL_MS, LogClock, type LogClockDeps } from '../../../store/log-clock.js';
import type { LedPartition } from '../replica.js';

export class PartitionClock {
  private readonly primary: LedPartition;
  private readonly deps: LogClockDeps;
  /** Created at the first reading, since a primary has its store only once it has applied what it has inherited. */
  private clock: LogClock | undefined;
  private loggedAtMs = -Infinity;
  private loggedOffsetMs = 0;

  constructor(primary: LedPartition, deps: LogClockDeps) {
    this.primary = primary;
    this.deps = deps;
  }

  /** Returns the log time, and gives the store the matching offset, which the header of the next entry replicates. */
  timeMs(): number {
    const { store } = this.primary;
    if (this.clock === undefined) {
      this.loggedOffsetMs = store.clockOffsetMs;
      this.clock = new LogClock(this.deps, { timeMs: store.clockMs, clockOffsetMs: store.clockOffsetMs });
    }
    const timeMs = this.clock.timeMs();
    store.clockOffsetMs = this.clock.clockOffsetMs;
    return Math.max(timeMs, store.clockMs);
  }

  /** Logs the time if the next primary would need it. Returns whether there is a new entry to send. */
  maybeLogTime(timeMs: number): boolean {
    const { store } = this.primary;
    const { clockOffsetMs } = store;
    const isStale = clockOffsetMs > 0 && timeMs - this.loggedAtMs >= CLOCK_ENTRY_INTERVAL_MS;
    if (store.values.expiringBytes === 0 || (clockOffsetMs === this.loggedOffsetMs && !isStale)) return false;
    store.advanceClock(timeMs);
    this.primary.logTime();
    this.loggedAtMs = timeMs;
    this.loggedOffsetMs = clockOffsetMs;
    return true;
  }
}
