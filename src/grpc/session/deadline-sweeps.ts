/**
 * Checks the deadlines of many requests with one timer, because a timer per request would cost more than the rest of
 * its processing.
 */
import { nowMs, setImmediate, setTimeout } from '../../system/real-timers.js';

/** The sweep interval. It is lengthened if sweeping takes more than a tenth of the time. */
const SWEEP_MS = 20;
const SWEEP_SHARE = 10;

export interface DeadlineSweepsDeps {
  /** Returns when a reply was last read. */
  readonly heardAtMs: () => number;
  /** Fails the requests that have timed out by `nowMs`, and returns whether any requests remain. */
  readonly sweep: (nowMs: number) => boolean;
}

export class DeadlineSweeps {
  private readonly deps: DeadlineSweepsDeps;
  private isInProgress = false;

  constructor(deps: DeadlineSweepsDeps) {
    this.deps = deps;
  }

  /** Starts sweeping, and continues until no requests remain. */
  begin(pauseMs = SWEEP_MS): void {
    if (this.isInProgress) return;
    this.isInProgress = true;
    const dueMs = nowMs() + pauseMs;
    setTimeout(() => {
      const lateMs = nowMs() - dueMs;
      if (lateMs > SWEEP_MS) this.readOn(nowMs() + lateMs);
      else this.sweep();
    }, pauseMs);
  }

  /**
   * If the application was busy, unread replies may have arrived meanwhile. They are read before any request is timed
   * out.
   */
  private readOn(untilMs: number): void {
    const heardAtMs = this.deps.heardAtMs();
    // The second one: the answers of a turn may be handed on in the next.
    setImmediate(() =>
      setImmediate(() => {
        if (this.deps.heardAtMs() > heardAtMs && nowMs() < untilMs) this.readOn(untilMs);
        else this.sweep();
      }),
    );
  }

  private sweep(): void {
    this.isInProgress = false;
    const now = nowMs();
    if (this.deps.sweep(now)) this.begin(Math.max(SWEEP_MS, (nowMs() - now) * SWEEP_SHARE));
  }
}
