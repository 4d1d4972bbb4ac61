/**
 * A client request on this node, represented by one object from the listener to the reply. Each listener subclasses it
 * to define how the reply is sent. The RPC server, the router and the partition keep their per-request state on it,
 * because many requests are in flight and every extra object on the reply path is costly.
 *
 * request-stages.ts has its life cycle. A request is settled once. A retry after that is a `successor`, which replies
 * through this one.
 */
import { assert } from '../../base/assert.js';
import { DcacheError, internalFailure } from '../../base/errors.js';
import type { NodeId } from '../../base/ids.js';
import { IndexedSet } from '../../base/indexed-set.js';
import { LIMITS } from '../../base/limits.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { type Completion, isRecordRequest } from '../../protocol/completions.js';
import type { WriteAttempt, WriteId } from '../../protocol/write-ids.js';
import { type Caller, type KvReply, releaseReply } from '../../protocol/replies.js';
import { requestBytes } from '../../protocol/request-sizes.js';
import type { KvRequest } from '../../protocol/requests.js';
import { isMessage, isStaged, mayHaveEffect, signalOf } from '../../protocol/programs.js';
import { NO_INVALIDATIONS } from '../../core/store/watch/invalidations.js';
import type { KvAnswer } from '../../service/ask.js';
import type { InternalErrors } from '../../service/containment/internal-errors.js';
import { isTransition, type RequestStage } from './request-stages.js';

/** Observes a request's outcome before the listener does. */
export interface OutcomeObserver {
  onReply(pending: PendingRequest, answer: KvAnswer): void;
  /** Returns the error for the listener. */
  onFailure(pending: PendingRequest, error: DcacheError): DcacheError;
  readonly errors: InternalErrors;
}

/** The set of in-flight requests that a request belongs to. */
export interface RequestSet {
  readonly errors: InternalErrors;
  /** Releases what the request holds. It may be called again. */
  onSettled(pending: PendingRequest, reply?: KvReply): void;
  /** Returns whether a write with an ID continues despite the failure. */
  tryRecover(pending: PendingRequest, failure: DcacheError): boolean;
  onForwardFailed(pending: PendingRequest, failure: DcacheError): void;
  /** Fails the request if its deadline has passed. */
  maybeExpire(pending: PendingRequest): void;
}

/** See request-window.ts. */
interface RequestWindow {
  readonly address: string;
  release(pending: PendingRequest): void;
}

const PLACEHOLDER_REQUEST: KvRequest = { type: 'count' };

export abstract class PendingRequest<Request extends KvRequest = KvRequest> implements Caller {
  /** The request, set when it is counted or accepted. */
  request = PLACEHOLDER_REQUEST as Request;
  /** Between acceptance and settlement, only `enter` changes it. */
  stage: RequestStage = 'new';
  /** Whether its change has a position in a log. Later changes may follow it, so a retry must keep their order (I86). */
  hasLogPosition = false;
  /** See `Caller` for this field and the next. */
  clientNumber = 0;
  hasDeadline = true;

  // The fields of the RPC server.
  observer: OutcomeObserver | undefined;
  /** The client's address. Undefined for a forwarded request, since the forwarding node has recorded it. */
  from: string | null | undefined;
  /** The arrival time, by performance.now(). */
  askedAtMs = 0;

  // The fields of the router.
  owner: RequestSet | undefined;
  /** The index in the set of in-flight requests, or -1 if it is in none. */
  index = -1;
  /** Its position in the order of arrival. */
  serial = 0;
  /** The ID under which a write is recorded (docs/internals/exactly-once.md). */
  writeId: WriteId | undefined;
  /** Set while this node would resolve the write. */
  attempt: WriteAttempt | undefined;
  /** In raft mode, the records of the scripts whose effects it carries. */
  completions: readonly Completion[] | undefined;
  /** The bytes that it counts for in the set of in-flight requests. */
  bytes = 0;
  /** Whether another node forwarded it, in which case it is not forwarded again. */
  forwarded = false;
  timeoutMs = 0;
  /** The deadline, on the scheduler's clock. */
  deadlineMs = 0;
  /** When the router accepted it, in whole milliseconds on the same clock. */
  acceptedAtMs = 0;
  /** Set for a client that cannot be told to retry. Successors leave the decision to the original. */
  retries: { tryRetry(pending: PendingRequest, error: DcacheError): boolean } | undefined;
  /** How often it has been retried, which determines its next backoff. */
  retryCount = 0;
  /** Whether an attempt was given up, whose executor or connection may still read the request. */
  private hasAbandonedAttempt = false;
  private hasDetoured = false;
  /** The node that has it while it is `forwarded`. */
  forwardedTo: NodeId | '' = '';
  /** In ecc mode, whether the node that was asked has tried to run it without the hop to its first key. */
  hasTriedHere = false;
  /** In ecc mode, a key of the local partition that coordinates it (ecc/transactions/home-choice.ts). */
  homeKey: Uint8Array | undefined;
  /** The window in which it counts. */
  window: RequestWindow | undefined;
  /** The approximate time since it entered that window or queue. */
  waitedMs = 0;
  /** A script's keys as text, in raft mode, where a waiting script is examined in every event-loop iteration. */
  keyNames: readonly string[] | undefined;
  /** When it first met a key that is reserved for blocked clients (I56), on the scheduler's clock. */
  deferredAtMs: number | undefined;

  // The fields of the partition in ecc mode, once the request is decided.
  decided: KvReply | undefined;
  /** The log index that must be committed before the reply may be sent. */
  dependsOnIndex = 0;
  /** Whether the request has itself written to the log. */
  hasCommand = false;
  /** The pending invalidations of near-cache copies older than what the request has read (I30). */
  recalls = NO_INVALIDATIONS;

  protected abstract answered(answer: KvAnswer): void;
  protected abstract refused(error: DcacheError): void;
  /** See `Caller`. */
  abstract onReplyLost(): void;

  get settled(): boolean {
    return this.stage === 'settled';
  }

  /** Whether the unsettled request may have had an effect, so that a failed write would have an unknown outcome. */
  get mayHaveApplied(): boolean {
    const { stage } = this;
    return stage === 'applying' || stage === 'forwarded' || stage === 'in-doubt';
  }

  /** Whether nothing reads the request any more, given that it has been answered without an error (I120 b). */
  get wasSoleAttempt(): boolean {
    return this.owner !== undefined && !this.hasAbandonedAttempt && this.retryCount === 0;
  }

  /** Whether it was sent once, and on its usual path. */
  get keptOrder(): boolean {
    return !this.hasAbandonedAttempt && this.retryCount === 0 && !this.hasDetoured;
  }

  onDetour(): void {
    this.hasDetoured = true;
  }

  /** Settles the request with its reply. A reply that is a refusal makes the request fail. */
  done(reply: KvReply): void {
    if (this.stage === 'settled') return releaseReply(reply);
    this.end(reply);
  }

  failed(error: DcacheError): void {
    if (this.settled || (this.attempt !== undefined && this.owner?.tryRecover(this, error) === true)) return;
    this.end(error);
  }

  /** Fails the request, whose work has thrown. Its stage tells whether a bug has left the outcome unknown (I163). */
  interrupt(thrown: unknown): void {
    this.failed(this.errorsOrThrow(thrown).failureOf(thrown, this.mayHaveApplied && mayHaveEffect(this.request)));
  }

  /** The one place where a request ends. An error here must not interrupt its executor, or leave its client waiting (I201). */
  private end(outcome: KvReply | DcacheError): void {
    this.stage = 'settled';
    try {
      this.owner?.onSettled(this, outcome instanceof DcacheError ? undefined : outcome);
      this.deliver(outcome);
    } catch (error) {
      this.onReplyLost();
      this.errorsOrThrow(error).onRequestError(error);
      this.owner?.onSettled(this);
      if (!(outcome instanceof DcacheError)) releaseReply(outcome);
    }
  }

  /** A request that nobody has accepted yet leaves the error to the boundary of its listener. */
  private errorsOrThrow(error: unknown): InternalErrors {
    const errors = (this.owner ?? this.observer)?.errors;
    if (errors === undefined) throw error;
    return errors;
  }

  onPlaced(): void {
    this.hasLogPosition = true;
  }

  /** Moves to another stage. A deadline may settle a request while an executor holds it, and it then stays settled. */
  enter(stage: RequestStage): void {
    const from = this.stage;
    if (from === 'settled') return;
    if (!isTransition(from, stage)) assert(false, `a request that is ${from} does not become ${stage}`);
    this.stage = stage;
  }

  setQueued(isQueued: boolean): void {
    if (isQueued) this.enter('queued');
    else if (this.stage === 'queued') this.enter('accepted');
    this.waitedMs = 0;
  }

  extendDeadline(nowMs: number): void {
    if (this.hasDeadline) return;
    this.deadlineMs = nowMs + this.timeoutMs;
  }

  /**
   * Call it periodically while the request waits for a transaction (I55) or a queue that advances. The request of
   * another node may have a deadline, and occupies its window, so it is returned in time, and is sent again.
   */
  onLockWait(nowMs: number): void {
    if (!this.forwarded && !isMessage(this.request)) this.extendDeadline(nowMs);
    else if (!this.mayHaveApplied && this.deadlineMs - nowMs < this.timeoutMs / 2) this.failed(keyLocked());
  }

  /** Receives the reply from the node that it was forwarded to, or from code that replies before it is accepted. */
  onReply(reply: KvReply): void {
    this.done(reply);
  }

  /** Receives a failure from the same sources as `onReply`. */
  onFailure(failure: DcacheError): void {
    this.hasAbandonedAttempt = true;
    if (this.owner === undefined) this.failed(failure);
    else if (!this.settled) this.owner.onForwardFailed(this, failure);
  }

  /** For a request that was settled without an outcome, returns a new one with its place in the order of arrival. */
  successor(): PendingRequest {
    this.hasAbandonedAttempt = true;
    const successor = pendingOf<KvRequest>(this.request, {
      clientNumber: this.clientNumber,
      hasDeadline: this.hasDeadline,
      onReply: (reply) => this.deliver(reply),
      onFailure: (error) => this.deliver(error),
      onReplyLost: () => this.onReplyLost(),
      onPlaced: () => {
        if (!this.hasLogPosition) this.onPlaced();
      },
      extendDeadline: (nowMs) => this.extendDeadline(nowMs),
    });
    successor.serial = this.serial;
    return successor;
  }

  private deliver(outcome: KvReply | DcacheError): void {
    if (outcome instanceof DcacheError) {
      if (this.retries?.tryRetry(this, outcome) !== true)
        this.refused(this.observer?.onFailure(this, outcome) ?? outcome);
    } else if (outcome.type === 'rejected') this.deliver(new DcacheError(outcome.code, outcome.message));
    else {
      this.observer?.onReply(this, outcome);
      this.answered(outcome);
    }
  }
}

export function keyLocked(): DcacheError {
  return new DcacheError('KEY_LOCKED', 'another transaction has locked the key; nothing was changed');
}

/** Wraps a caller that is not itself a PendingRequest. */
class RelayedRequest extends PendingRequest {
  private readonly caller: Caller<KvAnswer>;

  constructor(caller: Caller<KvAnswer>) {
    super();
    this.caller = caller;
    this.clientNumber = caller.clientNumber ?? 0;
    this.hasDeadline = caller.hasDeadline ?? true;
  }

  override extendDeadline(nowMs: number): void {
    super.extendDeadline(nowMs);
    this.caller.extendDeadline?.(nowMs);
  }

  override onPlaced(): void {
    this.hasLogPosition = true;
    this.caller.onPlaced?.();
  }

  protected answered(answer: KvAnswer): void {
    this.caller.onReply(answer);
  }

  protected refused(error: DcacheError): void {
    this.caller.onFailure(error);
  }

  onReplyLost(): void {
    if (this.caller.onReplyLost !== undefined) this.caller.onReplyLost();
    else this.caller.onFailure(internalFailure(mayHaveEffect(this.request)));
  }
}

/**
 * Returns the caller itself if it is a PendingRequest that has not been accepted yet, and otherwise a new one that
 * replies to the caller.
 */
export function pendingOf<Request extends KvRequest>(
  request: Request,
  caller: Caller<KvAnswer>,
): PendingRequest<Request> {
  const isFresh = caller instanceof PendingRequest && caller.stage === 'new';
  const pending = (isFresh ? caller : new RelayedRequest(caller)) as PendingRequest<Request>;
  pending.request = request;
  return pending;
}

/** Returns the caller for a request that does the work of others, whose timeouts then restart with its own. */
export function onBehalfOf(parents: readonly PendingRequest[], caller: Caller): Caller {
  if (parents[0] === undefined) return caller;
  return {
    clientNumber: parents[0].clientNumber,
    hasDeadline: parents.every(({ hasDeadline }) => hasDeadline),
    extendDeadline: (nowMs) => parents.forEach((parent) => parent.extendDeadline(nowMs)),
    ...caller,
  };
}

const SWEEP_MS = 20;
/** A shorter wait does not restart a timeout, or a request that is refused and retried would never time out. */
const minWaitMs = (timeoutMs: number): number => Math.min(250, timeoutMs / 4);

export interface PendingRequestsDeps {
  readonly errors: InternalErrors;
  /** It is called only for requests that have an `attempt`. */
  readonly doubts?: Pick<RequestSet, 'onSettled' | 'tryRecover'> | undefined;
  /** Returns the error for a request whose deadline has passed. */
  deadlineError(pending: PendingRequest): DcacheError;
  /** Returns whether that peer can be relied on to answer its requests, or to report their timeouts (I89 c). */
  isResponsive?(address: string): boolean;
  /** Called when a forwarded request has failed. */
  onForwardFailed(pending: PendingRequest, failure: DcacheError): void;
}

/**
 * The client requests in flight on this node. Each is settled exactly once, by its deadline at the latest, or else
 * when its queue has stopped advancing (I89).
 */
export class PendingRequests implements RequestSet {
  readonly errors: InternalErrors;
  private readonly scheduler: Scheduler;
  private readonly open = new IndexedSet<PendingRequest>();
  private openBytes = 0;
  private withDeadline = 0;
  private acceptedTotal = 0;
  /** The lowest serial among the requests that were answered since the last sweep, or 0. */
  private oldestAnswered = 0;
  private readonly deps: PendingRequestsDeps;
  private sweeping = false;
  private onEmpty: (() => void) | undefined;

  constructor(scheduler: Scheduler, deps: PendingRequestsDeps) {
    this.scheduler = scheduler;
    this.deps = deps;
    this.errors = deps.errors;
  }

  /** The requests in flight. The array is borrowed, as with IndexedSet. */
  get all(): readonly PendingRequest[] {
    return this.open.all;
  }

  get count(): number {
    return this.open.size;
  }

  get bytes(): number {
    return this.openBytes;
  }

  /** Accepts a request for routing. If a limit is reached, it fails the caller and returns undefined. */
  accept<Request extends KvRequest>(
    request: Request,
    timeoutMs: number,
    forwarded: boolean,
    caller: Caller,
  ): PendingRequest<Request> | undefined {
    const pending = pendingOf(request, caller);
    pending.timeoutMs = timeoutMs;
    return this.tryAccept(pending, forwarded) ? pending : undefined;
  }

  /** Works like `accept` for a new request that has its timeout. */
  tryAccept(pending: PendingRequest, forwarded: boolean): boolean {
    const { request, timeoutMs } = pending;
    // The largest staged batch must fit, and batches must leave capacity for other requests while they run.
    const bytes = Math.min(requestBytes(request), LIMITS.maxAtomicBytes);
    const spareBytes = request.type === 'transaction' && isStaged(request) ? LIMITS.workingMemoryBytes / 2 : 0;
    const isFull =
      (pending.hasDeadline && this.withDeadline >= LIMITS.maxRequestsInFlight) ||
      this.openBytes + bytes + spareBytes > LIMITS.maxRequestBytesInFlight;
    // The requests in flight may be waiting for a transaction's message or a resolution, and bound their number.
    if (isFull && !isMessage(request) && !isRecordRequest(request)) {
      const inProgress = `this node has ${this.open.size} requests of ${this.openBytes} bytes in flight`;
      const limits = `its limits are ${LIMITS.maxRequestsInFlight} and ${LIMITS.maxRequestBytesInFlight}`;
      pending.failed(new DcacheError('OVERLOADED', `${inProgress}, ${limits}; retry shortly`));
      return false;
    }
    pending.stage = 'accepted';
    pending.owner = this;
    pending.bytes = bytes;
    pending.forwarded = forwarded;
    const nowMs = this.scheduler.nowMs();
    pending.acceptedAtMs = Math.floor(nowMs);
    pending.deadlineMs = nowMs + timeoutMs;
    this.open.add(pending);
    this.acceptedTotal++;
    pending.serial ||= this.acceptedTotal;
    pending.writeId = request.writeId;
    this.openBytes += bytes;
    if (pending.hasDeadline) this.withDeadline++;
    if (!this.sweeping) this.sweepLater();
    return true;
  }

  /** Replaces a request that its executor may never answer. A late reply to the original is ignored. */
  renew(pending: PendingRequest, stage: 'accepted' | 'in-doubt' = 'accepted'): PendingRequest {
    const { bytes, forwarded, timeoutMs, acceptedAtMs, deadlineMs, writeId, attempt, hasLogPosition } = pending;
    pending.stage = 'settled';
    pending.window?.release(pending);
    this.open.delete(pending);
    const terms = {
      owner: this,
      bytes,
      forwarded,
      timeoutMs,
      acceptedAtMs,
      deadlineMs,
      writeId,
      attempt,
      hasLogPosition,
    };
    const renewed = Object.assign(pending.successor(), terms);
    renewed.enter(stage);
    this.open.add(renewed);
    return renewed;
  }

  onForwardFailed(pending: PendingRequest, failure: DcacheError): void {
    pending.window?.release(pending);
    this.deps.onForwardFailed(pending, failure);
  }

  maybeExpire(pending: PendingRequest): void {
    if (!pending.settled && pending.deadlineMs <= this.scheduler.nowMs())
      pending.failed(this.deps.deadlineError(pending));
  }

  tryRecover(pending: PendingRequest, failure: DcacheError): boolean {
    return this.deps.doubts?.tryRecover(pending, failure) === true;
  }

  onSettled(settled: PendingRequest, reply?: KvReply): void {
    if (this.open.delete(settled)) {
      this.openBytes -= settled.bytes;
      if (settled.hasDeadline) this.withDeadline--;
    }
    if (settled.attempt !== undefined) this.deps.doubts?.onSettled(settled, reply);
    settled.window?.release(settled);
    if (reply !== undefined) this.oldestAnswered = Math.min(this.oldestAnswered || settled.serial, settled.serial);
    if (this.onEmpty !== undefined && this.open.size === 0) this.onEmpty();
  }

  /** Resolves when no request is in flight. */
  drained(): Promise<void> {
    if (this.open.size === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.onEmpty = resolve;
    });
  }

  failAll(error: (pending: PendingRequest) => DcacheError): void {
    for (const pending of [...this.open.all]) {
      pending.attempt = undefined;
      pending.failed(error(pending));
    }
  }

  private sweepLater(): void {
    this.sweeping = true;
    const sinceMs = this.scheduler.nowMs();
    this.scheduler.after(SWEEP_MS, () => {
      this.sweeping = false;
      const nowMs = this.scheduler.nowMs();
      const elapsedMs = Math.round(nowMs - sinceMs);
      for (const pending of this.open.all) {
        pending.waitedMs += elapsedMs;
        if (pending.hasDeadline || pending.deadlineMs - nowMs > pending.timeoutMs - minWaitMs(pending.timeoutMs))
          continue;
        // After a long step of this thread, the reply may be waiting to be read.
        if (this.isAdvancing(pending) || elapsedMs > LIMITS.defaultRequestTimeoutMs / 2) pending.extendDeadline(nowMs);
      }
      this.oldestAnswered = 0;
      for (const pending of this.open.all.filter(({ deadlineMs }) => deadlineMs <= nowMs)) this.maybeExpire(pending);
      for (const pending of this.open.all.filter(({ request }) => signalOf(request)?.aborted === true))
        pending.failed(new DcacheError('CANCELLED', 'the client has closed its connection or cancelled the request'));
      if (this.open.size > 0 && !this.sweeping) this.sweepLater();
    });
  }

  private isAdvancing({ serial, waitedMs, timeoutMs, stage, window }: PendingRequest): boolean {
    if (this.oldestAnswered > 0 && this.oldestAnswered < serial) return true;
    if (waitedMs < minWaitMs(timeoutMs)) return false;
    return (
      stage === 'queued' ||
      (window !== undefined && window.address !== '' && this.deps.isResponsive?.(window.address) === true)
    );
  }
}
