/** Holds the requests that wait for staged batches in raft mode, and keeps them from timing out (I55). */
import type { PendingRequest } from '../data/pending-request.js';

export class LockWaiters<Pending extends PendingRequest = PendingRequest> {
  private waiting: Pending[] = [];

  get isEmpty(): boolean {
    return this.waiting.length === 0;
  }

  add(pending: Pending): void {
    this.waiting.push(pending);
  }

  /** Takes the unsettled requests, in the order of their arrival. */
  take(): readonly Pending[] {
    return this.waiting.splice(0).filter(({ settled }) => !settled);
  }

  /** Call it periodically while batches make progress. */
  keepAlive(nowMs: number): void {
    if (this.isEmpty) return;
    this.waiting = this.waiting.filter(({ settled }) => !settled);
    for (const pending of this.waiting) pending.onLockWait(nowMs);
  }
}
