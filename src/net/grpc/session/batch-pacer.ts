/**
 * Decides when the next batch of requests is sent. The cost of a batch at both ends hardly depends on its size, so
 * waiting requests are held while they are fewer than the unanswered requests of the last batch. A closed loop of n
 * requests then uses batches of about n / 2, whereas replies that arrive in several parts would otherwise split the
 * batches ever smaller.
 *
 * Requests of earlier batches do not count, so a slow request delays others at most once, and for at most HOLD_MS.
 */

import { setTimeout } from '../../../platform/system/real-timers.js';

/** The longest time that a request waits for others to share its batch. */
export const HOLD_MS = 5;

export class BatchPacer {
  private readonly onDue: () => void;
  private readonly startTimer: (callback: () => void, ms: number) => unknown;
  /** The number of the last batch, counted from 1. */
  private batch = 0;
  /** The number of unanswered requests in the last batch. */
  private unanswered = 0;
  private holding = false;

  /** @param onDue Called when the waiting requests must be sent. */
  constructor(onDue: () => void, startTimer: (callback: () => void, ms: number) => unknown = setTimeout) {
    this.onDue = onDue;
    this.startTimer = startTimer;
  }

  /** Returns whether the `waiting` requests should be sent now. If not, `onDue` is called when they are due. */
  maySend(waiting: number): boolean {
    if (waiting >= this.unanswered) return true;
    if (!this.holding) {
      this.holding = true;
      this.startTimer(() => {
        this.holding = false;
        this.onDue();
      }, HOLD_MS);
    }
    return false;
  }

  /** Starts a new batch. */
  beginBatch(): void {
    this.batch++;
    this.unanswered = 0;
  }

  /** Adds a request to the current batch, and returns the batch number for `onSettled`. */
  add(): number {
    this.unanswered++;
    return this.batch;
  }

  /** Records that a request sent in `batch` no longer awaits a reply. */
  onSettled(batch: number): void {
    if (batch === this.batch && this.unanswered > 0) this.unanswered--;
  }
}
