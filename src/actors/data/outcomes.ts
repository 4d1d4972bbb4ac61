/** Times and counts the requests that the RPC server sends to the data plane. */
import type { DcacheError, ErrorCode } from '../../base/errors.js';
import { isRefusal } from '../../protocol/bulk-sets.js';
import type { Caller } from '../../protocol/replies.js';
import { type BulkSet, isBulkSet, type KvRequest } from '../../protocol/requests.js';
import type { KvAnswer } from '../../service/ask.js';
import type { Activity } from '../../service/reports/activity/activity.js';
import type { RequestCounts } from '../../service/reports/activity/request-counts.js';
import { type OutcomeObserver, pendingOf, type PendingRequest } from './pending-request.js';
import type { InternalErrors } from '../../service/containment/internal-errors.js';
import { mayHaveEffect } from '../../protocol/programs.js';
import type { Claims } from '../../service/claims.js';

interface OutcomesDeps {
  readonly counts: RequestCounts;
  readonly activity: Activity;
  readonly errors: InternalErrors;
  readonly claims: Claims;
  readonly topology: { readonly mode: string };
}

export class Outcomes implements OutcomeObserver {
  private readonly deps: OutcomesDeps;

  constructor(deps: OutcomesDeps) {
    this.deps = deps;
  }

  /**
   * @param from Undefined for a request forwarded by another node.
   * @param hasDeadline See `Caller`.
   */
  begin(
    request: KvRequest,
    caller: Caller<KvAnswer>,
    from: string | null | undefined,
    hasDeadline: boolean,
    client = 0,
  ): PendingRequest {
    const pending = pendingOf(request, caller);
    pending.observer = this;
    pending.from = from;
    pending.clientNumber = client;
    pending.hasDeadline = hasDeadline;
    pending.askedAtMs = performance.now();
    return pending;
  }

  onReply({ request, from, askedAtMs }: PendingRequest, answer: KvAnswer): void {
    if (this.deps.claims.all.size > 0) this.deps.claims.onAnswered(request, answer);
    if (request.type === 'transaction' && request.isBulk === true)
      return this.onBulkSet(request, 'OK', askedAtMs, from);
    const ms = this.deps.counts.onAnswered(request.type, 'OK', askedAtMs);
    if (from !== undefined) this.deps.activity.onReply(request, answer, ms, from);
  }

  onFailure(pending: PendingRequest, error: DcacheError): DcacheError {
    const failure = this.deps.errors.failureOf(error, mayHaveEffect(pending.request));
    this.countFailure(pending, failure);
    return failure;
  }

  get errors(): InternalErrors {
    return this.deps.errors;
  }

  private countFailure({ request, from, askedAtMs }: PendingRequest, error: DcacheError): void {
    if (isBulkSet(request)) {
      // After a refusal the sets are sent again, and are counted then.
      if (!isRefusal(error)) this.onBulkSet(request, error.code, askedAtMs, from);
      return;
    }
    const ms = this.deps.counts.onAnswered(request.type, error.code, askedAtMs);
    if (from === undefined) return;
    this.deps.activity.onFailure(request, error, ms, from);
    // In ecc mode the primary counts them. In raft mode every replica refuses the write.
    if (error.code === 'STORE_FULL' && this.deps.topology.mode === 'raft') this.deps.counts.onRefusedWrite();
  }

  /** Counts each set as a request. */
  private onBulkSet(
    { requests }: Pick<BulkSet, 'requests'>,
    code: ErrorCode | 'OK',
    askedAtMs: number,
    from: PendingRequest['from'],
  ): void {
    const ms = this.deps.counts.onAnswered('set', code, askedAtMs, requests.length);
    if (from !== undefined) this.deps.activity.onSets(requests, code, ms, from);
  }
}
