/**
 * This module keeps the log time, by which keys expire, at the node that decides the log's writes
 * (docs/internals/clocks.md, I34).
 *
 * The log time never goes back and never stands still. Once the wall clock has been set back, the log time is therefore
 * ahead of it by the clock offset, which converts between the absolute times of clients and the expiry times in
 * records.
 */
import type { SegmentStore } from '../segments/segment-store.js';
import { pauseAt } from './expiry-pause.js';

/** Smaller differences between clocks are ignored, so that failovers and jitter do not change the expiry times that clients read. */
export const CLOCK_TOLERANCE_MS = 1_000;
/** A log with an offset and expiring keys gets an entry at least this often, so that the next node finds a recent log time. */
export const CLOCK_ENTRY_INTERVAL_MS = 5_000;
/** The usual upper bound of the time between the last entry of one primary and the first decision of the next. */
const FAILOVER_MS = 30_000;

export interface LogTime {
  /** Milliseconds since 1970, plus `clockOffsetMs`. */
  readonly timeMs: number;
  /** How far the log time is ahead of the wall clock; never negative. */
  readonly clockOffsetMs: number;
}

export interface LogClockDeps {
  /** Milliseconds since 1970. */
  wallMs(): number;
  /** Milliseconds from an arbitrary zero. */
  monotonicMs(): number;
  /** Returns the start of the pause of expiry, if there is one (expiry-pause.ts). */
  readonly pausedSinceMs?: (() => number | undefined) | undefined;
}

/** One instance serves one term of a leader or primary. */
export class LogClock {
  private readonly deps: LogClockDeps;
  private lastMs: number;
  private lastAtMs: number;
  private offsetMs: number;

  /** @param logged the state of the log after all entries of earlier leaders */
  constructor(deps: LogClockDeps, logged: LogTime) {
    const wallMs = deps.wallMs();
    this.deps = deps;
    this.offsetMs = agreesWithLogTime(wallMs, logged) ? 0 : logged.clockOffsetMs;
    this.lastMs = Math.max(logged.timeMs, wallMs + this.offsetMs);
    this.lastAtMs = deps.monotonicMs();
  }

  /** The offset that belongs to the last result of `timeMs`. */
  get clockOffsetMs(): number {
    return this.offsetMs;
  }

  /** Reads the clocks, and returns the log time. */
  timeMs(): number {
    let wallMs = this.deps.wallMs();
    const atMs = this.deps.monotonicMs();
    const pacedMs = this.lastMs + (atMs - this.lastAtMs);
    // The process may have been paused between the two readings, which is not a step of the clock.
    if (this.isStep(pacedMs - wallMs)) wallMs = this.deps.wallMs();
    const leadMs = pacedMs - wallMs;
    if (this.isStep(leadMs)) {
      this.offsetMs = leadMs > CLOCK_TOLERANCE_MS ? Math.floor(leadMs) : 0;
    }
    this.lastMs = Math.max(pacedMs, wallMs + this.offsetMs);
    this.lastAtMs = atMs;
    return Math.floor(this.lastMs);
  }

  private isStep(leadMs: number): boolean {
    return Math.abs(leadMs - this.offsetMs) > CLOCK_TOLERANCE_MS;
  }
}

/** Whether the offset was needed only for the wall clock of the previous leader (I34 d). */
function agreesWithLogTime(wallMs: number, { timeMs, clockOffsetMs }: LogTime): boolean {
  const sinceMs = wallMs - timeMs;
  return clockOffsetMs > 2 * FAILOVER_MS && sinceMs >= -CLOCK_TOLERANCE_MS && sinceMs <= FAILOVER_MS;
}

interface PartitionLog {
  readonly store: SegmentStore;
  /** Appends an entry with the store's time and clock offset. */
  logTime(): void;
}

/** Keeps the log time of a partition of ecc mode while this node is its primary. */
export class PartitionClock {
  private readonly primary: PartitionLog;
  private readonly deps: LogClockDeps;
  /** Created at the first reading, since a primary has its store only once it has applied what it has inherited. */
  private clock: LogClock | undefined;
  private loggedAtMs = -Infinity;
  private loggedOffsetMs = 0;

  constructor(primary: PartitionLog, deps: LogClockDeps) {
    this.primary = primary;
    this.deps = deps;
  }

  /** Returns the log time, and gives the store the pause and the offset, which the header of the next entry replicates. */
  timeMs(): number {
    const { store } = this.primary;
    if (this.clock === undefined) {
      this.loggedOffsetMs = store.clockOffsetMs;
      this.clock = new LogClock(this.deps, { timeMs: store.clockMs, clockOffsetMs: store.clockOffsetMs });
    }
    const timeMs = this.clock.timeMs();
    store.clockOffsetMs = this.clock.clockOffsetMs;
    store.expiryPause = pauseAt(this.deps.pausedSinceMs?.(), timeMs);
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
