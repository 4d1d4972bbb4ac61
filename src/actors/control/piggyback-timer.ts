/**
 * A periodic timer that piggybacks on other wake-ups of the thread at about the same time. A separate wake-up and
 * message cost much more than the task itself, and they are all that an idle node does.
 */
import type { Scheduler } from '../../base/scheduling/scheduler.js';

/** The fraction of a period after which the task may piggyback on another wake-up. */
const MIN_PERIOD_FRACTION = 0.75;

export interface PiggybackTimings {
  readonly periodMs: number;
  /**
   * The delay after which the task runs on its own timer. Infinity means that the owner calls `onAwake` often enough.
   */
  readonly maxDelayMs: number;
}

export class PiggybackTimer {
  private readonly scheduler: Scheduler;
  private readonly times: PiggybackTimings;
  private readonly task: () => void;
  /** The time of the last run, or Infinity while stopped. */
  private lastMs = Infinity;
  /**
   * Undefined while no timer is scheduled. The timer may fire early, because rescheduling it every time would cost
   * another wake-up.
   */
  private stopTimer: (() => void) | undefined;

  /** @param task Run immediately by `start`, and about every `periodMs` afterwards. */
  constructor(scheduler: Scheduler, times: PiggybackTimings, task: () => void) {
    this.scheduler = scheduler;
    this.times = times;
    this.task = task;
  }

  start(): void {
    this.lastMs = this.scheduler.nowMs();
    if (this.stopTimer === undefined) this.plan(this.times.maxDelayMs);
    this.task();
  }

  /** Runs the task if it is nearly due, since the thread is awake for other work anyway. */
  onAwake(): void {
    if (this.scheduler.nowMs() - this.lastMs >= this.times.periodMs * MIN_PERIOD_FRACTION) this.start();
  }

  stop(): void {
    this.lastMs = Infinity;
    this.stopTimer?.();
    this.stopTimer = undefined;
  }

  private plan(delayMs: number): void {
    if (delayMs === Infinity) return;
    this.stopTimer = this.scheduler.after(delayMs, () => {
      this.stopTimer = undefined;
      const leftMs = this.lastMs + this.times.maxDelayMs - this.scheduler.nowMs();
      if (leftMs > 1) this.plan(leftMs);
      else this.start();
    });
  }
}
