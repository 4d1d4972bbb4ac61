/**
 * Executes a request until it gets a reply, times out or is cancelled by its caller.
 *
 * A request that definitely had no effect is retried, on another node if that can help. If an outcome stays unknown
 * (attempts.ts), only reads are retried, since a write could reappear after another client's later write.
 */
import { inspect } from 'node:util';
import { Backoff } from '../base/backoff.js';
import { toLatin1 } from '../base/bytes.js';
import { asDcacheError, DcacheError, type ErrorCode, UnsafeAddress } from '../base/errors.js';
import { IndexedSet, type IndexedSetItem } from '../base/indexed-set.js';
import { LIMITS } from '../base/limits.js';
import { isBulkPart } from '../protocol/bulk-sets.js';
import { checkRequest } from '../protocol/check-request.js';
import { isRecordRequest } from '../protocol/completions.js';
import type { KvReply } from '../protocol/replies.js';
import { type GetRequest, type KvRequest, mayChange } from '../protocol/requests.js';
import { UnresponsiveAddress } from '../net/grpc/channel.js';
import { type ClusterPin, ForeignAddress } from '../net/grpc/cluster-pin.js';
import { abortError } from '../net/link/request-outcomes.js';
import { pause } from '../platform/system/pause.js';
import { nowMs, queueMicrotask, realScheduler } from '../platform/system/real-timers.js';
import type { Ask } from '../service/ask.js';
import { isRenewal, Renewals } from '../service/renewals.js';
import { Attempts } from './attempts.js';
import { Availability } from './availability.js';
import { Connections } from './connections.js';
import type { Events } from './events.js';
import type { NodeClient } from './node-client.js';
import { type CallOptions, type CheckedClientOptions, checkTimeout, encodeKey, type Key } from './options.js';
import { type CallOutcome, mismatchError } from './order/batches.js';
import { type CompoundCall, CallOrder, type Submission } from './order/call-order.js';
import { SetGroups } from './order/set-groups.js';
import { callOf, needsTrace, traced, type TracedCall, withinCall } from './tracing.js';

export type ReplyTo<Request extends KvRequest> = Extract<KvReply, { type: Request['type'] }>;

const BACKOFF = { initialDelayMs: 20, maxDelayMs: 250 };
/** One reset connection can make a degraded cluster report too few nodes, so a new shortage is retried for this long. */
const SHORTAGE_GRACE_MS = 1_000;
/** A shortage that no request has met for this long is over. */
const SHORTAGE_END_MS = 5_000;

const NO_REPLY: readonly ErrorCode[] = ['UNREACHABLE', 'DEADLINE_EXCEEDED', 'OUTCOME_UNKNOWN'];
const NOT_SERVED: readonly ErrorCode[] = [...NO_REPLY, 'NO_LEADER', 'NOT_ENOUGH_NODES', 'WRONG_NODE', 'SHUTTING_DOWN'];

/** A request in progress. */
interface Work extends Submission {
  /** The start time according to nowMs(). */
  readonly startedAtMs: number;
  readonly isBatch: boolean;
  /** See `Availability.epoch`. */
  readonly epoch: number;
  /** The cluster for which it was made. */
  readonly pin: ClusterPin;
  /** The first attempt nearly always succeeds, so this is created lazily. */
  retries: Retries | undefined;
}

/** A call that does not wait for an unavailable cache. Its request continues, and so keeps its order. */
interface ImpatientCall extends IndexedSetItem {
  readonly request: KvRequest;
  readonly reject: (error: DcacheError) => void;
}

interface Retries {
  readonly backoff: Backoff;
  round: Round;
  lastError: DcacheError;
  mayHaveApplied: boolean;
}

export class Requester {
  readonly connections: Connections;
  private readonly options: CheckedClientOptions;
  /**
   * Called before each request is sent. The function that it returns is called when the request completes.
   * @param isOwn Whether it comes from `executeOwn`.
   */
  onRequest: (request: KvRequest, isOwn: boolean) => (() => void) | undefined = () => undefined;
  /** Called when the client has adopted another cluster. */
  onReplaced: () => void = () => undefined;
  private readonly impatient = new IndexedSet<ImpatientCall>();
  private readonly availability = new Availability();
  /** Ends the probes of an unavailable cache. */
  private readonly probes = new AbortController();
  private readonly order: CallOrder;
  private readonly attempts: Attempts<Work>;
  private readonly renewals = new Renewals();
  private readonly setGroups: SetGroups;
  /** When requests first and last met the current shortage of nodes. Undefined until one has been answered. */
  private shortage: { firstMs: number; lastMs: number } | undefined;
  private inProgress = 0;
  private closing: Promise<void> | undefined;
  private onIdle: () => void = () => undefined;

  constructor(options: CheckedClientOptions, events: Events) {
    this.options = options;
    this.connections = new Connections(options.endpoints, options.dialer, events, {
      onSilent: () => {
        if (this.availability.onSilence(nowMs())) this.onOutage();
      },
      onReplaced: () => {
        this.availability.reset();
        this.attempts.onReplaced();
        this.onReplaced();
      },
    });
    this.order = new CallOrder({
      scheduler: realScheduler,
      canBatch: () => this.connections.canBatch,
      send: (submission, isBatch) =>
        this.tryRenew(submission) || this.tryGroup(submission) || this.start(submission, isBatch),
    });
    this.setGroups = new SetGroups({
      logOf: (set) => this.connections.logOf(set),
      nowMs,
      soon: queueMicrotask,
      start: (submission) => this.start(submission),
    });
    this.attempts = new Attempts<Work>({
      connections: this.connections,
      leftMs,
      execute: (request, timeoutMs, signal) =>
        new Promise((resolve, reject) => {
          const onSettled: Work['onSettled'] = (outcome) =>
            outcome instanceof DcacheError ? reject(outcome) : resolve(outcome);
          this.start({ request, timeoutMs, signal, onSettled });
        }),
      onOutcome: (work, node, outcome) =>
        outcome instanceof DcacheError ? this.onFailure(work, node, outcome) : this.onReply(work, outcome),
    });
  }

  /** A transaction refers to this object, and may be printed. */
  toJSON(): { readonly endpoints: readonly string[] } {
    return { endpoints: this.options.endpoints };
  }

  [inspect.custom](): object {
    return this.toJSON();
  }

  /** The timeout of requests that do not specify their own. */
  get timeoutMs(): number {
    return this.options.timeoutMs;
  }

  /**
   * Validates a request locally, and throws if it cannot succeed on any cluster.
   * @param isBegun Whether it belongs to a call in progress, which a closing client lets finish.
   * @returns The request's timeout in ms.
   */
  check(request: KvRequest, call: CallOptions, isBegun = false): number {
    if (!isBegun) this.checkOpen();
    checkRequest(request);
    return call.timeoutMs === undefined ? this.options.timeoutMs : checkTimeout(call.timeoutMs);
  }

  /**
   * Executes a request and takes ownership of its buffers. Rejects with a DcacheError; an invalid request is rejected
   * before anything is sent.
   */
  execute<Request extends KvRequest>(
    request: Request,
    call: CallOptions = {},
    compound?: CompoundCall,
  ): Promise<ReplyTo<Request>> {
    return needsTrace(call)
      ? traced(
          callOf(request),
          () => this.connections.addressOf(request),
          () => this.submit(request, call, compound),
        )
      : this.submit(request, call, compound);
  }

  /** Executes a request of `getOrSet`. It has no trace, fails fast, and is accepted while `close` waits for that call. */
  executeOwn<Request extends KvRequest>(request: Request, timeoutMs: number | undefined): Promise<ReplyTo<Request>> {
    return this.submit(request, { timeoutMs, failFast: true }, undefined, true);
  }

  /** Runs a call of several requests as one trace. `work` gives the options that it receives to each request. */
  traceCall<Options extends CallOptions | undefined, Result>(
    call: TracedCall,
    options: Options,
    work: (options: Options) => Promise<Result>,
  ): Promise<Result> {
    if (!needsTrace(options)) return work(options);
    const { key } = call;
    const address = (): string => this.connections.addressOf(key ? { type: 'inspect', key } : { type: 'count' });
    return traced(call, address, () => work(withinCall(options) as Options));
  }

  private submit<Request extends KvRequest>(
    request: Request,
    call: CallOptions,
    compound?: CompoundCall,
    isOwn = false,
  ): Promise<ReplyTo<Request>> {
    return new Promise((resolve, reject) => {
      const timeoutMs = this.check(request, call, isOwn || compound !== undefined);
      const signal = call.signal ?? undefined;
      if (signal?.aborted === true) throw abortError({ request, mayHaveApplied: false });
      const impatient = this.failsFast(call, request) ? { index: -1, request, reject } : undefined;
      if (impatient !== undefined) this.impatient.add(impatient);
      const onComplete = this.onRequest(request, isOwn);
      const onSettled = (outcome: CallOutcome): void => {
        if (impatient !== undefined) this.impatient.delete(impatient);
        onComplete?.();
        if (outcome instanceof DcacheError) reject(outcome);
        else if (answers(request, outcome)) resolve(outcome);
        else reject(mismatchError());
        this.onEnded();
      };
      this.inProgress++;
      this.order.submit({ request, timeoutMs, signal, onSettled }, compound);
    });
  }

  get isUnavailable(): boolean {
    return this.availability.hasVerdict && this.availability.isUnavailable(nowMs());
  }

  /** Returns whether a call does not wait for an unavailable cache, and throws if the cache is unavailable now. */
  failsFast({ failFast = this.options.failFast }: CallOptions = {}, request?: KvRequest): boolean {
    if (!failFast || !this.isUnavailable) return failFast;
    if (this.availability.tryProbe(nowMs())) this.probe(request);
    throw outageError(false);
  }

  /** Works like `executeOwn`, but outside the order of calls. */
  executeUnordered(request: GetRequest, timeoutMs: number): Promise<ReplyTo<GetRequest>> {
    return new Promise((resolve, reject) => {
      this.failsFast({ failFast: true }, request);
      const impatient = { index: -1, request, reject };
      this.impatient.add(impatient);
      const onSettled = (outcome: CallOutcome): void => {
        this.impatient.delete(impatient);
        if (outcome instanceof DcacheError) reject(outcome);
        else if (answers(request, outcome)) resolve(outcome);
        else reject(mismatchError());
      };
      this.start({ request, timeoutMs, signal: undefined, onSettled });
    });
  }

  /** Runs a call with many keys. `work` passes its argument to `execute` with each request. */
  async executeCompound<Result>(
    options: Omit<CompoundCall, 'serial'>,
    work: (compound: CompoundCall) => Promise<Result>,
  ): Promise<Result> {
    this.checkOpen();
    const compound = this.order.beginCompound(options);
    this.inProgress++;
    try {
      return await work(compound);
    } finally {
      this.order.endCompound(compound);
      this.onEnded();
    }
  }

  /** Submits the writes that compound calls still owe a key. Call it before answering from a local copy or computation. */
  expedite(key: Key): void {
    if (this.order.hasCompoundCalls) this.order.expedite(toLatin1(encodeKey(key)), false);
  }

  /** Resolves once no write with an unknown outcome can take effect any more. */
  async fenceAll({ timeoutMs = this.timeoutMs, signal }: CallOptions = {}): Promise<void> {
    const error = await this.attempts.fenceBefore({ request: { type: 'flush' }, signal }, timeoutMs);
    if (error !== undefined) throw error;
  }

  /** Returns the keys that have unfinished calls, in Latin-1. */
  busyNames(): string[] {
    return this.order.busyNames();
  }

  /**
   * Stops accepting calls, lets those in progress complete, and then closes the connections. Idempotent.
   * @param ownRequests Resolves once nothing calls `executeOwn` and `executeUnordered` any more.
   */
  close(ownRequests?: Promise<void>): Promise<void> {
    this.closing ??= this.drain(ownRequests);
    return this.closing;
  }

  private async drain(ownRequests: Promise<void> | undefined): Promise<void> {
    await ownRequests;
    this.probes.abort();
    if (this.inProgress > 0) await new Promise<void>((resolve) => (this.onIdle = resolve));
    await this.attempts.releaseAll();
    this.connections.close();
  }

  private checkOpen(): void {
    if (this.closing !== undefined) throw new DcacheError('SHUTTING_DOWN', 'the client is closed; create a new one');
  }

  private start({ request, timeoutMs, signal, onSettled }: Submission, isBatch = false): void {
    this.inProgress++;
    const { pin } = this.connections;
    const { epoch } = this.availability;
    this.send(
      { request, timeoutMs, signal, onSettled, isBatch, epoch, pin, startedAtMs: nowMs(), retries: undefined },
      timeoutMs,
    );
  }

  private tryGroup(submission: Submission): boolean {
    const { request } = submission;
    if (!('isGrouped' in request) || !this.connections.groupsSets || !isBulkPart(request)) return false;
    this.setGroups.add(request, submission);
    return true;
  }

  private tryRenew({ request: renewal, timeoutMs, signal, onSettled }: Submission): boolean {
    if (!isRenewal(renewal) || !this.connections.replicatesReplies) return false;
    const startedAtMs = nowMs();
    const ask: Ask = (request) =>
      new Promise((resolve, reject) =>
        this.start({
          request,
          timeoutMs: leftMs({ timeoutMs, startedAtMs }),
          signal,
          onSettled: (outcome) => {
            if (outcome instanceof DcacheError) reject(outcome);
            else if (outcome.type === 'rejected') reject(new DcacheError(outcome.code, outcome.message));
            else resolve(outcome);
          },
        }),
      );
    this.renewals.execute(renewal, ask).then(onSettled, (error: unknown) => onSettled(asDcacheError(error)));
    return true;
  }

  private send(work: Work, timeoutMs = leftMs(work)): void {
    if (work.pin !== this.connections.pin && (work.retries?.mayHaveApplied === true || isBoundToCluster(work.request)))
      return this.settle(work, new DcacheError('WRONG_CLUSTER', 'the cluster has been replaced by a new one'));
    const fencing = this.attempts.fenceBefore(work, timeoutMs);
    if (fencing === undefined) return this.attempts.send(work, this.connections.sessionFor(work.request), timeoutMs);
    void fencing.then((error) =>
      error
        ? this.settle(work, error)
        : this.attempts.send(work, this.connections.sessionFor(work.request), leftMs(work)),
    );
  }

  private settle(work: Work, outcome: CallOutcome): void {
    const isUnknown = work.retries?.mayHaveApplied === true && outcome instanceof DcacheError;
    work.onSettled(isUnknown ? asOutcomeUnknown(outcome) : outcome);
    this.onEnded();
  }

  private onEnded(): void {
    if (--this.inProgress === 0) this.onIdle();
  }

  private onReply(work: Work, reply: KvReply): void {
    const { request } = work;
    if (this.connections.watch.isWatching) this.connections.watch.onHeard();
    this.availability.reset();
    this.shortage ??= { firstMs: -Infinity, lastMs: -Infinity };
    if (request.type !== 'flush' || reply.type !== 'flush' || reply.nextTag === undefined)
      return this.settle(work, reply);
    // The record of an interrupted flush says where to continue (I83 d).
    const onSettled = (outcome: CallOutcome): void => {
      if (outcome instanceof DcacheError) return this.settle(work, asOutcomeUnknown(outcome));
      this.settle(work, outcome.type === 'flush' ? { ...outcome, removed: reply.removed + outcome.removed } : outcome);
    };
    const rest = { ...request, fromTag: reply.nextTag };
    this.start({ request: rest, timeoutMs: leftMs(work), signal: work.signal, onSettled });
  }

  private onFailure(work: Work, node: NodeClient, error: DcacheError): void {
    const { request, signal } = work;
    if (NO_REPLY.includes(error.code)) this.connections.watch.suspect();
    if (!this.mayRetry(error, request)) return this.fail(work, error);
    const retries = (work.retries ??= {
      backoff: new Backoff(BACKOFF),
      round: new Round(),
      lastError: error,
      mayHaveApplied: false,
    });
    const { backoff, round } = retries;
    retries.lastError = error;
    retries.mayHaveApplied ||= mayChange(request) && error.outcome === 'unknown';
    round.add(node.address, error);
    const overloaded = error.code === 'OVERLOADED';
    if (error.code === 'WRONG_NODE') this.connections.onWrongNode(node);
    else if (!overloaded) this.connections.failOver(node, error);
    if (work.isBatch && !retries.mayHaveApplied) return this.settle(work, error);
    // Nodes that get no time to answer would all seem unreachable.
    const endsRound = overloaded || round.triedCount >= this.connections.count || leftMs(work) <= 1;
    if (endsRound && (this.isFinal(round) || backoff.delayMs >= leftMs(work))) return this.fail(work, round.verdict());
    this.noteFailure(work, error, false);
    if (endsRound) retries.round = new Round();
    if (endsRound) void pause(backoff.next(), signal).then(() => this.send(work));
    else queueMicrotask(() => this.send(work));
  }

  private fail(work: Work, error: DcacheError): void {
    this.noteFailure(work, error, true);
    this.settle(work, error);
  }

  private noteFailure(work: Work, { code }: DcacheError, isFinal: boolean): void {
    // The queues of this client can be overloaded too, so that proves nothing.
    if (work.signal?.aborted === true || code === 'OVERLOADED') return;
    // A node that refuses the request itself has answered it.
    if (!NOT_SERVED.includes(code)) this.availability.reset();
    else if (this.availability.onFailure(work, isFinal, nowMs())) this.onOutage();
  }

  private onOutage(): void {
    for (const { request, reject } of [...this.impatient.all]) reject(outageError(mayChange(request)));
  }

  /** Sends a read whose only purpose is that its answer ends the outage. */
  private probe(refused: KvRequest | undefined): void {
    const { signal } = this.probes;
    if (signal.aborted) return;
    const request: KvRequest = refused && 'key' in refused ? { type: 'inspect', key: refused.key } : { type: 'count' };
    this.start({ request, timeoutMs: LIMITS.defaultRequestTimeoutMs, signal, onSettled: () => undefined });
  }

  private isFinal(round: Round): boolean {
    const { shortage } = this;
    if (!round.isFinal || shortage === undefined || round.verdict().code !== 'NOT_ENOUGH_NODES') return round.isFinal;
    if (nowMs() - shortage.lastMs > SHORTAGE_END_MS) shortage.firstMs = nowMs();
    shortage.lastMs = nowMs();
    return shortage.lastMs - shortage.firstMs >= SHORTAGE_GRACE_MS;
  }

  private mayRetry(error: DcacheError, request: KvRequest): boolean {
    if (error.retryable) return error.outcome === 'not-done';
    return error.code === 'OUTCOME_UNKNOWN' && (!mayChange(request) || this.options.retryUnknownWrites);
  }
}

function outageError(mayHaveApplied: boolean): DcacheError {
  if (!mayHaveApplied) return new DcacheError('UNREACHABLE', 'the cluster answers no requests');
  return new DcacheError('OUTCOME_UNKNOWN', 'the cluster answers no requests; the write may or may not be applied');
}

/** Returns whether the request names a write, version or miss, which would mean something else in another cluster. */
function isBoundToCluster(request: KvRequest): boolean {
  if (isRecordRequest(request)) return true;
  if (request.type === 'transaction') return request.unchanged.length > 0 || request.requests.some(isBoundToCluster);
  return 'condition' in request && (request.condition.type === 'version' || 'miss' in request.condition);
}

function leftMs({ timeoutMs, startedAtMs }: Pick<Work, 'timeoutMs' | 'startedAtMs'>): number {
  return Math.max(1, Math.ceil(timeoutMs - (nowMs() - startedAtMs)));
}

function answers<Request extends KvRequest>(request: Request, reply: KvReply): reply is ReplyTo<Request> {
  return reply.type === request.type;
}

/** Keeps the outcome unknown, since an attempt that definitely had no effect says nothing about earlier attempts. */
function asOutcomeUnknown(last: DcacheError): DcacheError {
  if (last.outcome === 'unknown') return last;
  return new DcacheError(
    'OUTCOME_UNKNOWN',
    `an earlier attempt of this write may have been applied; the last attempt: ${last.message}`,
    {
      cause: last,
    },
  );
}

/**
 * Returns the shortage that most nodes report, since a node that disagrees with the others may be partitioned or
 * removed. After a tie, the error has each of the reports.
 */
function agreedShortage(reports: readonly DcacheError[]): DcacheError {
  const votes = new Map<string, number>();
  for (const { message } of reports) votes.set(message, (votes.get(message) ?? 0) + 1);
  const most = Math.max(...votes.values());
  const messages = [...votes].flatMap(([message, count]) => (count === most ? [message] : []));
  return new DcacheError('NOT_ENOUGH_NODES', messages.join('; another node reports: '));
}

interface Failure {
  readonly address: string;
  readonly error: DcacheError;
}

/**
 * Combines the failures of one request across all nodes that the client knows. One node being down says nothing about
 * the others, and their errors tell the caller more than a refused connection does.
 */
export class Round {
  private readonly failures: Failure[] = [];

  /** The number of nodes tried in this round. */
  get triedCount(): number {
    return this.failures.length;
  }

  add(address: string, error: DcacheError): void {
    this.failures.push({ address, error });
  }

  /** Whether a prompt retry is pointless: every node either reported too few nodes up or refused the connection. */
  get isFinal(): boolean {
    return this.failures.every(
      ({ error }) =>
        error.code === 'NOT_ENOUGH_NODES' || (error.code === 'UNREACHABLE' && !(error instanceof UnresponsiveAddress)),
    );
  }

  /** Returns the error for the caller: that of the last node with enough peers, a shortage, or that no node responded. */
  verdict(): DcacheError {
    const errors = this.failures.map(({ error }) => error).filter(({ code }) => code !== 'UNREACHABLE');
    if (errors.length > 0) return errors.findLast(({ code }) => code !== 'NOT_ENOUGH_NODES') ?? agreedShortage(errors);
    const unsafe = this.failures.find(({ error }) => error instanceof UnsafeAddress);
    if (unsafe !== undefined) return unsafe.error;
    const [only, ...others] = this.failures;
    if (only !== undefined && others.length === 0) return only.error;
    const addresses = this.failures.map(({ address }) => address).join(', ');
    const foreign = this.failures.map(({ error }) => error).find((error) => error instanceof ForeignAddress);
    const reason = foreign === undefined ? '' : `; ${foreign.message}`;
    return new DcacheError('UNREACHABLE', `none of ${this.failures.length} nodes is reachable: ${addresses}${reason}`);
  }
}
