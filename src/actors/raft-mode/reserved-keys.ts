/**
 * Extends the reservations of blocked clients (I56) to what the leader's wait queues cannot see: pushes that are not
 * applied yet, and reads at followers. The log announces each key with blocked clients that is about to be written,
 * and a follower then leaves its reads to the leader.
 */
import { fromLatin1, toLatin1 } from '../../base/bytes.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { KeyWatch } from '../../core/store/watch/key-watch.js';
import { MAX_RESERVATION_WAIT_MS } from '../../core/store/watch/reservations.js';
import type { PendingRequest } from '../data/pending-request.js';
import { findKey, ReservationWaits } from '../data/reservation-waits.js';
import type { StateMachine } from './state-machine.js';
import type { WritePath } from './write-path.js';

export interface ReservedKeysDeps {
  readonly watch: KeyWatch | undefined;
  readonly scheduler: Scheduler;
  readonly stateMachine: StateMachine;
  isLeader(): boolean;
  readonly route: (pending: PendingRequest) => void;
}

export class ReservedKeys {
  readonly waits: ReservationWaits;
  private readonly deps: ReservedKeysDeps;
  private readonly unannounced: Uint8Array[] = [];
  /** The last proposal that changes each key with blocked clients. Here and below, keys are in Latin-1. */
  private readonly pushes = new Map<string, PendingRequest>();
  /** When each key was last announced. */
  private readonly announcedAtMs = new Map<string, number>();

  constructor(deps: ReservedKeysDeps) {
    this.deps = deps;
    this.waits = new ReservationWaits(deps.watch, deps.scheduler, deps.route);
    deps.stateMachine.onAwaitedKey = (key) => this.announcedAtMs.set(toLatin1(key), deps.scheduler.nowMs());
  }

  /** Call it before the effects of programs are proposed. */
  onEffects(effects: PendingRequest): void {
    if (this.deps.watch?.isEmpty !== false || effects.request.type !== 'transaction') return;
    for (const { type, key } of effects.request.requests)
      if (type === 'change-hash' && this.maybeAnnounce(key)) this.pushes.set(toLatin1(key), effects);
  }

  /** Returns whether clients are blocked on the key, which the next entry then announces. */
  maybeAnnounce(key: Uint8Array): boolean {
    const isAwaited = this.deps.watch?.reservedMs(key, true) !== undefined;
    if (isAwaited) this.unannounced.push(key);
    return isAwaited;
  }

  takeAnnouncements(): readonly Uint8Array[] | undefined {
    return this.unannounced.length === 0 ? undefined : this.unannounced.splice(0);
  }

  /** Parks the queued writes that would come between a push and the pops of its blocked clients. */
  parkConflicting(writes: WritePath): void {
    if (this.deps.watch?.isEmpty !== false) return;
    const isPushing = (key: Uint8Array): boolean =>
      this.pushes.size > 0 && this.pushes.get(toLatin1(key))?.settled === false;
    // Only the effects of programs have events, and those programs have waited already.
    writes.removeQueued((write) => !hasEvents(write) && this.waits.maybeDefer(write, isPushing));
  }

  /** Returns whether a read of the local store could see elements that belong to blocked clients. */
  readonly mayBeReserved = (key: Uint8Array): boolean => {
    const { watch, stateMachine } = this.deps;
    if (this.deps.isLeader()) return watch?.reservedMs(key) !== undefined;
    if (this.announcedAtMs.size === 0 || !this.announcedAtMs.has(toLatin1(key))) return false;
    const reply = stateMachine.store.read({ type: 'inspect', key }, stateMachine.store.timeMs);
    return reply.type === 'inspect' && reply.found;
  };

  /** Returns whether a follower must forward the read. */
  needsLeader({ request }: PendingRequest): boolean {
    return this.announcedAtMs.size > 0 && !this.deps.isLeader() && findKey(request, this.mayBeReserved) !== undefined;
  }

  /** Call it periodically. */
  pruneStale(): void {
    const { scheduler, stateMachine } = this.deps;
    const nowMs = scheduler.nowMs();
    for (const [name, { settled }] of this.pushes) if (settled) this.pushes.delete(name);
    for (const [name, atMs] of this.announcedAtMs) {
      // Clients cannot pop before a staged batch has ended.
      if (stateMachine.store.batches.isLocked(fromLatin1(name))) this.announcedAtMs.set(name, nowMs);
      else if (nowMs - atMs > MAX_RESERVATION_WAIT_MS) this.announcedAtMs.delete(name);
    }
  }
}

function hasEvents({ request }: PendingRequest): boolean {
  return request.type === 'transaction' && request.events !== undefined;
}
