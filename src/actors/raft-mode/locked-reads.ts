/** Holds back the confirmed reads of any node in raft mode that would see a part of a staged batch (I50). */
import type { ReadKey } from '../../core/store/overlay/overlay-key.js';
import { KeyNeeded } from '../../core/store/scripts.js';
import type { LoggedBatches } from '../../core/store/staged/logged-batches.js';
import { LockWaiters } from './lock-waiters.js';
import type { PendingRead } from './read-path.js';

export class LockedReads {
  readonly waiters = new LockWaiters<PendingRead>();
  private readonly batches: LoggedBatches;
  private endCount = 0;

  constructor(batches: LoggedBatches) {
    this.batches = batches;
  }

  /** Returns whether the read has been parked. A script finds out about locks while it runs. */
  maybeDefer(read: PendingRead): boolean {
    if (this.batches.isEmpty || !this.isBlocked(read.request)) return false;
    this.waiters.add(read);
    return true;
  }

  /** Takes the parked reads if a batch has ended. Call it between entries. */
  takeReady(): readonly PendingRead[] {
    if (this.endCount === this.batches.endCount) return [];
    this.endCount = this.batches.endCount;
    return this.waiters.take();
  }

  private isBlocked(request: PendingRead['request']): boolean {
    if ('key' in request) return request.type !== 'transaction' && this.batches.isLocked(request.key);
    // A dump must not see a suspended TTL.
    if (request.type === 'scan' && request.withValues) return true;
    return [...this.batches.all.values()].some(({ state }) => state === 'committed');
  }
}

/** Returns a reader for scripts that aborts them at a locked key. */
export function unlessLocked(read: ReadKey, locks: { isLocked(key: Uint8Array): boolean }): ReadKey {
  return (request) => {
    if (locks.isLocked(request.key)) throw new KeyNeeded(request.key);
    return read(request);
  };
}
