/**
 * Keeps reads from returning expired keys. Only the log expires keys (I2), and its time lags behind the clock: usually
 * by the interval of the leader's housekeeping, but after an outage by the whole outage. A read that the lag may affect
 * is therefore repeated after a *barrier*, a request that only advances the log time.
 */
import { fromLatin1 } from '../../base/bytes.js';
import type { Caller, ScanEntry } from '../../protocol/replies.js';
import type { KvRequest } from '../../protocol/requests.js';
import type { KvStore } from '../../core/store/store.js';
import type { PendingRequest } from '../data/pending-request.js';

/** The lag tolerated for keys that a script does not declare. Housekeeping stays within it, so they need no log entry. */
const MAX_LAG_MS = 100;
/** The remaining TTL of a key that is still stored after its expiry. */
const OVERDUE_TTL_MS = 1;

const key = fromLatin1('dcache:expiry-barrier');
const BARRIER: KvRequest = { type: 'transaction', key, unchanged: [], requests: [{ type: 'inspect', key }] };

export interface ExpiryBarrierDeps {
  readonly store: KvStore;
  submit(request: KvRequest, caller: Caller): void;
  route(read: PendingRequest): void;
  /** Routes the read after a backoff. */
  retry(read: PendingRequest): void;
}

export class ExpiryBarrier {
  private readonly deps: ExpiryBarrierDeps;
  /** One barrier is enough for a read, since whatever expires later was alive when the read arrived. */
  private readonly passed = new WeakSet<PendingRequest>();
  /** The reads for the next barrier. The one in flight may carry a time from before their arrival. */
  private readonly waiting: PendingRequest[] = [];
  private isInFlight = false;

  constructor(deps: ExpiryBarrierDeps) {
    this.deps = deps;
  }

  /** Returns whether the read will be routed again. `nowMs` is this node's estimate of the log time. */
  maybeDefer(read: PendingRequest, nowMs: number): boolean {
    return this.isBehind(nowMs) && this.mayFindExpired(read.request, nowMs) && this.maybeHold(read);
  }

  /** Like `maybeDefer`, for a page of a scan. */
  delaysPage(scan: PendingRequest, entries: readonly ScanEntry[], nowMs: number): boolean {
    return entries.some(({ ttlMs }) => ttlMs === OVERDUE_TTL_MS) && this.isBehind(nowMs) && this.maybeHold(scan);
  }

  private isBehind(timeMs: number): boolean {
    const { store } = this.deps;
    return store.timeMs < timeMs && store.isMaintenanceDueAt(timeMs);
  }

  private mayFindExpired(request: KvRequest, timeMs: number): boolean {
    if (request.type === 'scan') return this.isBehind(timeMs - MAX_LAG_MS);
    if (request.type === 'transaction')
      return this.isBehind(timeMs - MAX_LAG_MS) || request.requests.some((each) => this.mayFindExpired(each, timeMs));
    if (request.type !== 'get' && request.type !== 'inspect') return true;
    const found = this.deps.store.read({ type: 'inspect', key: request.key }, timeMs);
    return found.type === 'inspect' && found.ttlMs === OVERDUE_TTL_MS;
  }

  private maybeHold(read: PendingRequest): boolean {
    if (this.passed.has(read)) return false;
    this.waiting.push(read);
    this.maybeSubmit();
    return true;
  }

  private maybeSubmit(): void {
    if (this.isInFlight || this.waiting.length === 0) return;
    this.isInFlight = true;
    const reads = this.waiting.splice(0);
    const finish = (resume: (read: PendingRequest) => void): void => {
      this.isInFlight = false;
      for (const read of reads) if (!read.settled) resume(read);
      this.maybeSubmit();
    };
    this.deps.submit(BARRIER, {
      onReply: () =>
        finish((read) => {
          this.passed.add(read);
          this.deps.route(read);
        }),
      onFailure: () => finish((read) => this.deps.retry(read)),
    });
  }
}
