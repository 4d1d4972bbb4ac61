/** This module times, counts and retries the requests that the RPC server sends to the data plane. */
import { backoffDelayMs } from '../../base/backoff.js';
import type { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Caller } from '../../core/store/replies.js';
import { requestBytes } from '../../core/store/request-sizes.js';
import { type KvRequest, mayChange } from '../../core/store/requests.js';
import { isLongScript, isScripted, isStaged } from '../../core/store/scripts.js';
import type { KvAnswer } from '../../service/ask.js';
import type { Activity } from '../../service/reports/activity/activity.js';
import type { RequestCounts } from '../../service/reports/activity/request-counts.js';
import type { DataPlane } from './data-plane.js';
import { type OutcomeObserver, pendingOf, type PendingRequest } from './pending-request.js';

/** The initial and maximum backoff between attempts of a request that was not executed. */
export const FIRST_PAUSE_MS = 2;
export const LONGEST_PAUSE_MS = 100;

/**
 * How long a request waits while too few nodes are up. A briefly unreachable node is back by then, and a node that is
 * down takes longer than any client waits for a cache.
 */
export const SHORTAGE_RETRY_MS = 1_000;

/** The rate at which a busy cluster accepts a large value. */
const MIN_BYTES_PER_MS = 2 * 1024;

const FLUSH_RETRY_MS = 60_000;

/** Returns the timeout for a client that specifies none. It is longer for requests that involve more work. */
export function retryWindowOf(request: KvRequest): number {
  if (isStaged(request)) return LIMITS.stagedTimeoutMs;
  if (request.type === 'flush' || isLongScript(request)) return FLUSH_RETRY_MS;
  return Math.ceil(LIMITS.defaultRequestTimeoutMs + bytesToMove(request) / MIN_BYTES_PER_MS);
}

function bytesToMove(request: KvRequest): number {
  // These write the whole value anew, and nobody knows here how large it is.
  if (request.type === 'append' || request.type === 'overwrite') return LIMITS.maxValueBytes / 2;
  const bytes = requestBytes(request);
  const isLarge = bytes > LIMITS.largeValueBytes || (request.type === 'get' && request.ifLarge === 'claimed');
  // A large value shares its connection with all others that have been granted memory.
  return isLarge ? bytes + LIMITS.workingMemoryBytes : bytes;
}

interface OutcomesDeps {
  readonly counts: RequestCounts;
  readonly activity: Activity;
  readonly plane: Pick<DataPlane, 'ask'>;
}

export class Outcomes implements OutcomeObserver {
  private readonly deps: OutcomesDeps;
  /** When each request first found too few nodes up. It may have waited for a failover before. */
  private readonly shortageAtMs = new WeakMap<PendingRequest, number>();
  /** By how much each request had been extended when it first failed. */
  private readonly firstExtendedMs = new WeakMap<PendingRequest, number>();

  constructor(deps: OutcomesDeps) {
    this.deps = deps;
  }

  /**
   * @param from Undefined for a request forwarded by another node.
   * @param pauseMs The backoff before a retry, or 0 for no retry.
   */
  begin(
    request: KvRequest,
    caller: Caller<KvAnswer>,
    from: string | null | undefined,
    pauseMs: number,
    client = 0,
  ): PendingRequest {
    const pending = pendingOf(request, caller);
    pending.observer = this;
    pending.from = from;
    pending.pauseMs = pauseMs;
    pending.clientNumber = client;
    pending.hasDeadline = pauseMs === 0;
    pending.askedAtMs = performance.now();
    return pending;
  }

  onReply({ request, from, askedAtMs }: PendingRequest, answer: KvAnswer): void {
    const ms = this.deps.counts.onAnswered(request.type, 'OK', askedAtMs);
    if (from !== undefined) this.deps.activity.onReply(request, answer, ms, from);
  }

  onFailure(pending: PendingRequest, error: DcacheError): boolean {
    const { request, from, askedAtMs, pauseMs, hasLogPosition } = pending;
    if (pauseMs > 0 && !hasLogPosition && this.mayRetry(pending, error) && this.maybeRetry(pending, error))
      return false;
    const ms = this.deps.counts.onAnswered(request.type, error.code, askedAtMs);
    if (from !== undefined) this.deps.activity.onFailure(request, error.code, ms, from);
    return true;
  }

  /**
   * A first attempt that has timed out without effect gets more time, because the leader may need longer than that to
   * find a broken link that carries no entries (I66).
   */
  private mayRetry(pending: PendingRequest, error: DcacheError): boolean {
    const { request, pauseMs, askedAtMs } = pending;
    const isTimeout = error.code === 'NO_LEADER' || (error.code === 'DEADLINE_EXCEEDED' && !mayChange(request));
    const isLate = performance.now() + LONGEST_PAUSE_MS > askedAtMs + retryWindowOf(request);
    if (!isTimeout || !isLate || pauseMs !== FIRST_PAUSE_MS) return isRetryable(error, request);
    pending.extendedMs += LIMITS.defaultRequestTimeoutMs;
    return true;
  }

  /** Schedules a retry after a backoff, unless no time is left for one. */
  private maybeRetry(pending: PendingRequest, { code }: DcacheError): boolean {
    const { request, pauseMs } = pending;
    const retryAtMs = performance.now() + pauseMs;
    if (code === 'NOT_ENOUGH_NODES') {
      const sinceMs = this.shortageAtMs.get(pending) ?? retryAtMs;
      if (retryAtMs - sinceMs >= SHORTAGE_RETRY_MS) return false;
      this.shortageAtMs.set(pending, sinceMs);
    }
    // Waiting for a queue, a lock or a resolution leaves time for retries, but these must not extend each other for ever.
    const firstMs = this.firstExtendedMs.get(pending) ?? pending.extendedMs;
    this.firstExtendedMs.set(pending, firstMs);
    const extendedMs = Math.min(pending.extendedMs, firstMs + LIMITS.maxInDoubtMs);
    const leftMs = Math.floor(pending.askedAtMs + extendedMs + retryWindowOf(request) - retryAtMs);
    if (leftMs < 1) return false;
    pending.pauseMs = backoffDelayMs({ initialDelayMs: pauseMs, maxDelayMs: LONGEST_PAUSE_MS }, 1);
    setTimeout(() => this.deps.plane.ask(request, leftMs, false, pending.retryCaller()), pauseMs);
    return true;
  }
}

/**
 * Returns whether a failed request may be retried here. A stopping node will not execute it, so the client must ask
 * another node.
 */
function isRetryable({ code, retryable }: DcacheError, request: KvRequest): boolean {
  // A forwarded read-only script has changed nothing, whatever its outcome.
  if (code === 'OUTCOME_UNKNOWN') return isScripted(request) && request.script.readsOnly;
  return retryable && code !== 'SHUTTING_DOWN';
}
