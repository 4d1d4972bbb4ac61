/** Tracks the leader's callers that wait for their change to be applied from the log. */
import { DcacheError } from '../../../base/errors.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';

/** How long a caller waits for its change to be applied. */
const CHANGE_TIMEOUT_MS = 10_000;

interface Waiter {
  readonly isDone: () => boolean;
  readonly resolve: () => void;
  readonly reject: (error: DcacheError) => void;
  readonly stopTimer: () => void;
}

export class AppliedWaiters {
  private readonly scheduler: Scheduler;
  private readonly waiters = new Set<Waiter>();

  constructor(scheduler: Scheduler) {
    this.scheduler = scheduler;
  }

  /**
   * Resolves when `isDone` holds after entries have been applied. Rejects with DEADLINE_EXCEEDED after ten seconds, and
   * with OUTCOME_UNKNOWN if this node loses leadership.
   */
  until(isDone: () => boolean): Promise<void> {
    if (isDone()) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const stopTimer = this.scheduler.after(CHANGE_TIMEOUT_MS, () => {
        const error = new DcacheError(
          'DEADLINE_EXCEEDED',
          `the change was not applied within ${CHANGE_TIMEOUT_MS / 1000} s; it may still be applied, see \`dcache ` +
            'cluster status`',
        );
        this.settle(waiter, () => reject(error));
      });
      const waiter: Waiter = { isDone, resolve, reject, stopTimer };
      this.waiters.add(waiter);
    });
  }

  /** Called after entries have been applied. */
  onApplied(): void {
    for (const waiter of this.waiters) {
      if (waiter.isDone()) this.settle(waiter, waiter.resolve);
    }
  }

  onLeadershipLost(): void {
    for (const waiter of this.waiters) {
      const error = new DcacheError(
        'OUTCOME_UNKNOWN',
        'the leader changed before the change was applied; check `dcache cluster status`, then try again',
      );
      this.settle(waiter, () => waiter.reject(error));
    }
  }

  private settle(waiter: Waiter, answer: () => void): void {
    this.waiters.delete(waiter);
    waiter.stopTimer();
    answer();
  }
}
