/** Parks the requests that wait for the blocked clients of a key, at its primary or at the leader (I56). */
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { KvRequest } from '../../protocol/requests.js';
import { isScripted } from '../../protocol/programs.js';
import type { KeyWatch } from '../../core/store/watch/key-watch.js';
import { isProbe, mustWait } from '../../core/store/watch/reservations.js';
import type { PendingRequest } from './pending-request.js';

/** A wait queue reports neither a failed push, nor a failover, nor that a request has waited long enough. */
const RECHECK_MS = 50;

export class ReservationWaits {
  private readonly watch: KeyWatch | undefined;
  private readonly scheduler: Scheduler;
  private readonly resume: (pending: PendingRequest) => void;

  /** @param resume Starts the request again. It may then have to wait once more. */
  constructor(watch: KeyWatch | undefined, scheduler: Scheduler, resume: (pending: PendingRequest) => void) {
    this.watch = watch;
    this.scheduler = scheduler;
    this.resume = resume;
  }

  /**
   * Returns whether the request has been parked. A program finds out about reservations while it runs.
   * @param isPushing Returns whether a push to the key is ahead of the request in the log.
   */
  maybeDefer(pending: PendingRequest, isPushing?: (key: Uint8Array) => boolean): boolean {
    const { watch } = this;
    if (watch === undefined || watch.isEmpty) return false;
    const waitedMs = waitedMsOf(pending, this.scheduler);
    const key = findKey(pending.request, (each) => mustWait(watch.reservedMs(each, isPushing?.(each)), waitedMs));
    if (key !== undefined) this.park(pending, key);
    return key !== undefined;
  }

  park(pending: PendingRequest, key: Uint8Array): void {
    const resume = (): void => {
      cancel();
      unwatch?.();
      if (!pending.settled) this.resume(pending);
    };
    const cancel = this.scheduler.after(RECHECK_MS, resume);
    const unwatch = this.watch?.watchQueue(key, resume);
    pending.deferredAtMs ??= this.scheduler.nowMs();
  }
}

/** Returns how long the request has been waiting for blocked clients. */
export function waitedMsOf({ deferredAtMs }: PendingRequest, scheduler: Scheduler): number {
  return deferredAtMs === undefined ? 0 : scheduler.nowMs() - deferredAtMs;
}

/** Searches the keys for whose reservations a request waits before it starts. */
export function findKey(request: KvRequest, matches: (key: Uint8Array) => boolean): Uint8Array | undefined {
  if (!('key' in request) || isScripted(request) || isProbe(request)) return undefined;
  if (request.type === 'transaction') return request.requests.find(({ key }) => matches(key))?.key;
  return matches(request.key) ? request.key : undefined;
}
