/**
 * Retries the requests that were not executed, with exponential backoff. Each router has one. A retry keeps its place
 * in the order of arrival.
 *
 * A request that another node has returned is routed again, whoever its client is. After any other transient failure,
 * only a request without a deadline is retried, because other clients retry by themselves.
 */
import { backoffDelayMs } from '../../base/backoff.js';
import type { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { requestBytes } from '../../protocol/request-sizes.js';
import { type KvRequest, mayChange } from '../../protocol/requests.js';
import { isScripted, isStaged } from '../../protocol/programs.js';
import type { PendingRequest } from './pending-request.js';

/** The initial and maximum backoff between attempts of a request that was not executed. */
const FIRST_PAUSE_MS = 2;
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
  if (request.type === 'flush') return FLUSH_RETRY_MS;
  return Math.ceil(LIMITS.defaultRequestTimeoutMs + bytesToMove(request) / MIN_BYTES_PER_MS);
}

function bytesToMove(request: KvRequest): number {
  // These write the whole value anew, and nobody knows here how large it is.
  if (request.type === 'append' || request.type === 'overwrite') return LIMITS.maxAssembledBytes / 2;
  const bytes = requestBytes(request);
  const isLarge = bytes > LIMITS.largeValueBytes || (request.type === 'get' && request.ifLarge === 'claimed');
  // A large value shares its connection with all others that have been granted memory.
  return isLarge ? bytes + LIMITS.workingMemoryBytes : bytes;
}

export interface RequestRetriesDeps {
  readonly scheduler: Scheduler;
  /** Routes a request again, after accepting it if it is new. */
  resume(pending: PendingRequest): void;
}

/** The time for the retries of one request, from its first failure on. */
interface RetryBudget {
  /** The time that is added to its deadline. */
  readonly graceMs: number;
  /** Waits for a queue, a lock or a resolution move the deadline, but retries must not extend each other for ever. */
  readonly maxDeadlineMs: number;
  /** When it first found too few nodes up. It may have waited for a failover before. */
  shortageAtMs: number | undefined;
}

export class RequestRetries {
  private readonly deps: RequestRetriesDeps;
  private readonly budgets = new WeakMap<PendingRequest, RetryBudget>();
  private readonly waiting = new Set<PendingRequest>();

  constructor(deps: RequestRetriesDeps) {
    this.deps = deps;
  }

  /** Resumes a request that has had no effect after its next backoff. */
  schedule(pending: PendingRequest, maxPauseMs: number): void {
    this.waiting.add(pending);
    this.deps.scheduler.after(pauseMsOf(pending, maxPauseMs), () => {
      this.waiting.delete(pending);
      if (!pending.settled) this.deps.resume(pending);
    });
    pending.retryCount++;
  }

  /** Schedules a successor for a failed request. Returns false if the failure is final, or no time is left. */
  tryRetry(pending: PendingRequest, error: DcacheError): boolean {
    if (pending.hasLogPosition) return false;
    const nowMs = this.deps.scheduler.nowMs();
    const known = this.budgets.get(pending);
    // The router has refused it on arrival.
    if (known === undefined && pending.owner === undefined) {
      pending.acceptedAtMs = Math.floor(nowMs);
      pending.deadlineMs = nowMs + pending.timeoutMs;
    }
    const getsGrace = known === undefined && hasTimedOut(pending, error, nowMs);
    if (!getsGrace && !isRetryable(error, pending.request)) return false;
    const budget = known ?? {
      graceMs: getsGrace ? LIMITS.defaultRequestTimeoutMs : 0,
      maxDeadlineMs: pending.deadlineMs + LIMITS.maxInDoubtMs,
      shortageAtMs: undefined,
    };
    this.budgets.set(pending, budget);
    const retryAtMs = nowMs + pauseMsOf(pending, LONGEST_PAUSE_MS);
    if (error.code === 'NOT_ENOUGH_NODES' && retryAtMs - (budget.shortageAtMs ??= retryAtMs) >= SHORTAGE_RETRY_MS)
      return false;
    const leftMs = Math.floor(Math.min(pending.deadlineMs, budget.maxDeadlineMs) + budget.graceMs - retryAtMs);
    if (leftMs < 1) return false;
    const successor = pending.successor();
    successor.timeoutMs = leftMs;
    successor.retryCount = pending.retryCount++;
    this.schedule(successor, LONGEST_PAUSE_MS);
    return true;
  }

  /** Fails the requests that wait for a retry. */
  failAll(error: DcacheError): void {
    for (const pending of [...this.waiting]) pending.failed(error);
  }
}

function pauseMsOf({ retryCount }: PendingRequest, maxDelayMs: number): number {
  return backoffDelayMs({ initialDelayMs: FIRST_PAUSE_MS, maxDelayMs }, retryCount);
}

/**
 * Returns whether an attempt has used up its time without effect. The first such attempt gets more time, because the
 * leader may need longer than that to find a broken link that carries no entries (I66).
 */
function hasTimedOut(
  { request, acceptedAtMs, timeoutMs }: PendingRequest,
  { code }: DcacheError,
  nowMs: number,
): boolean {
  const isTimeout = code === 'NO_LEADER' || (code === 'DEADLINE_EXCEEDED' && !mayChange(request));
  return isTimeout && nowMs + LONGEST_PAUSE_MS > acceptedAtMs + timeoutMs;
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
