/**
 * Detects a disk that hangs instead of returning an error (docs/internals/persistence.md, I38). It is pure: flushes and
 * the time are passed in.
 *
 * After an overdue flush the disk is unproven until another flush completes in time. Otherwise a disk that is
 * always too slow would take its node in and out of its groups forever.
 */

/** A write is allowed one extra millisecond per this many bytes. */
const BYTES_PER_MS = 32 * 1024;
/**
 * One check counts for at most this share of the limit, because a stalled event loop may not have processed the
 * completion yet.
 */
const MAX_SHARE_PER_CHECK = 0.25;

/** A disk write that has been started. It is recognized by object identity. */
export interface OutstandingWrite {
  readonly bytes: number;
}

export class FlushWatchdog {
  state: 'healthy' | 'overdue' | 'unproven' = 'healthy';
  /** How long the current write has been seen outstanding. */
  waitedMs = 0;
  private write: OutstandingWrite | undefined;
  private checkedAtMs = 0;

  /** Returns true if the write has become overdue with this check. */
  check(write: OutstandingWrite | undefined, limitMs: number, nowMs: number): boolean {
    const elapsedMs = Math.min(nowMs - this.checkedAtMs, limitMs * MAX_SHARE_PER_CHECK);
    this.waitedMs = write !== undefined && write === this.write ? this.waitedMs + elapsedMs : 0;
    this.write = write;
    this.checkedAtMs = nowMs;
    if (write === undefined || this.state === 'overdue') return false;
    if (this.waitedMs < limitMs + write.bytes / BYTES_PER_MS) return false;
    this.state = 'overdue';
    return true;
  }

  onCompleted(): void {
    this.state = this.state === 'overdue' ? 'unproven' : 'healthy';
    this.write = undefined;
  }

  /** Forgets an overdue write, and counts the disk as healthy. */
  reset(): void {
    this.state = 'healthy';
    this.write = undefined;
  }
}

/** Tracks the fastest flush, which shows the latency of the disk itself rather than its load (I91). */
export class FastestFlush {
  private ms: number | undefined;

  onFlushed(bytes: number, tookMs: number): void {
    this.ms = Math.min(this.ms ?? Infinity, Math.max(0, tookMs - bytes / BYTES_PER_MS));
  }

  /** Returns undefined if there has been no flush since the last call. */
  take(): number | undefined {
    const { ms } = this;
    this.ms = undefined;
    return ms;
  }
}
