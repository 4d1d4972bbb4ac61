/** Looks at the deadlines of many requests by one timer: a timer a request would cost more than the rest of what is done for it. */
import { nowMs, setImmediate, setTimeout } from '../../system/real-timers.js';

/** How often they are looked at. Seldomer where looking takes more than a tenth of the time. */
const SWEEP_MS = 20;
const SWEEP_SHARE = 10;

export interface DeadlineSweepsDeps {
  /** When an answer was read last. */
  readonly heardAtMs: () => number;
  /** Gives up what is over by then. Returns whether there is anything left. */
  readonly sweep: (nowMs: number) => boolean;
}

export class DeadlineSweeps {
  private readonly deps: DeadlineSweepsDeps;
  private isInProgress = false;

  constructor(deps: DeadlineSweepsDeps) {
    this.deps = deps;
  }

  /** Goes on until there is nothing left. */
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

  /** The program was busy, and answers may have come meanwhile that nobody has read: they are, before anything is given up. */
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
