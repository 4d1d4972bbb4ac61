/**
 * Executes a request until it gets a reply, times out or is cancelled by its caller.
 *
 * A request that definitely had no effect is retried, on another node if that can help. If an outcome stays unknown
 * (attempts.ts), only reads are retried, since a write could reappear after another client's later write.
 */
import { Backoff } from '../base/backoff.js';
import { DcacheError, UnsafeAddress } from '../base/errors.js';
import { checkRequest } from '../core/store/operations/commands.js';
import { largeValueOf } from '../core/store/request-sizes.js';
import { type KvReply, type KvRequest, mayChange } from '../core/store/requests.js';
import { UnresponsiveAddress } from '../net/grpc/channel.js';
import { abortError } from '../net/link/request-outcomes.js';
import { onAbort } from '../platform/system/abort-listeners.js';
import { pause } from '../platform/system/pause.js';
import { clearTimeout, nowMs, queueMicrotask, setTimeout } from '../platform/system/real-timers.js';
import { type Attempted, Attempts } from './attempts.js';
import { Connections } from './connections.js';
import type { LossEvent } from './loss-watch.js';
import type { NodeClient } from './node-client.js';
import { checkCallOptions } from './option-names.js';
import { type CallOptions, type CheckedClientOptions, checkTimeout } from './options.js';
import { type Ordered, WriteOrder } from './write-order.js';

export type ReplyTo<Request extends KvRequest> = Extract<KvReply, { type: Request['type'] }>;

const BACKOFF = { initialDelayMs: 20, maxDelayMs: 250 };
/** One reset connection can make a degraded cluster report too few nodes, so a new shortage is retried for this long. */
const SHORTAGE_GRACE_MS = 1_000;
/** A shortage that no request has met for this long is over. */
const SHORTAGE_END_MS = 5_000;

/** A request in progress. */
interface Work extends Ordered, Attempted {
  readonly timeoutMs: number;
  /** The start time according to nowMs(). */
  readonly startedAtMs: number;
  readonly onSettled: (outcome: KvReply | DcacheError) => void;
  /** The first attempt nearly always succeeds, so this is created lazily. */
  retries: Retries | undefined;
  /** Cancels the timeout of its latest wait in a queue. */
  stopWaiting: (() => void) | undefined;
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
  /** Called before each request is sent. The function that it returns is called when the request completes. */
  onRequest: (request: KvRequest) => (() => void) | undefined = () => undefined;
  private readonly order: WriteOrder<Work, NodeClient>;
  private readonly attempts: Attempts<Work>;
  /** When requests first and last met the current shortage of nodes. Undefined until one has been answered. */
  private shortage: { firstMs: number; lastMs: number } | undefined;
  private nextSerial = 1;
  private inProgress = 0;
  private closing: Promise<void> | undefined;
  private onIdle: () => void = () => undefined;

  /** @param onLoss Called once for each data loss. */
  constructor(options: CheckedClientOptions, onLoss: (loss: LossEvent) => void) {
    this.options = options;
    this.connections = new Connections(options.endpoints, options.dialer, onLoss);
    this.order = new WriteOrder({
      pathOf: (request) => this.connections.sessionFor(request),
      keepsOrder: (node, request) => this.connections.keepsOrder(node, request),
      send: (work, node) => this.send(work, node),
    });
    this.attempts = new Attempts({
      connections: this.connections,
      leftMs,
      execute: (request, timeoutMs, signal) =>
        new Promise((resolve, reject) => {
          const onSettled: Work['onSettled'] = (outcome) =>
            outcome instanceof DcacheError ? reject(outcome) : resolve(outcome);
          this.send(this.begin(request, timeoutMs, signal, onSettled));
        }),
      onOutcome: (work, node, outcome) =>
        outcome instanceof DcacheError ? this.onFailure(work, node, outcome) : this.onReply(work, outcome),
    });
  }

  /** The timeout of requests that do not specify their own. */
  get timeoutMs(): number {
    return this.options.timeoutMs;
  }

  /**
   * Validates a request locally, and throws if it cannot succeed on any cluster.
   * @returns The request's timeout in ms.
   */
  check(request: KvRequest, call: CallOptions): number {
    if (this.closing !== undefined) throw new DcacheError('SHUTTING_DOWN', 'the client is closed; create a new one');
    checkCallOptions(request.type, call);
    checkRequest(request);
    return call.timeoutMs === undefined ? this.options.timeoutMs : checkTimeout(call.timeoutMs);
  }

  /**
   * Executes a request and takes ownership of its buffers. Rejects with a DcacheError; an invalid request is rejected
   * before anything is sent.
   */
  execute<Request extends KvRequest>(request: Request, call: CallOptions = {}): Promise<ReplyTo<Request>> {
    return new Promise((resolve, reject) => {
      const timeoutMs = this.check(request, call);
      const { signal } = call;
      if (signal?.aborted === true) throw abortError({ request, mayHaveApplied: false });
      const onComplete = this.onRequest(request);
      const work = this.begin(request, timeoutMs, signal, (outcome) => {
        onComplete?.();
        if (outcome instanceof DcacheError) reject(outcome);
        else if (answers(request, outcome)) resolve(outcome);
        else reject(new DcacheError('OUTCOME_UNKNOWN', 'the reply does not match the request'));
      });
      if (this.order.add(work)) this.limitWait(work);
      else this.send(work);
    });
  }

  /** Stops accepting requests, lets those in flight complete, and then closes the connections. Idempotent. */
  close(): Promise<void> {
    this.closing ??= this.drain();
    return this.closing;
  }

  private async drain(): Promise<void> {
    if (this.inProgress > 0) await new Promise<void>((resolve) => (this.onIdle = resolve));
    await this.attempts.releaseAll();
    this.connections.close();
  }

  private begin(request: KvRequest, timeoutMs: number, signal: Work['signal'], onSettled: Work['onSettled']): Work {
    this.inProgress++;
    return {
      request,
      timeoutMs,
      signal,
      onSettled,
      startedAtMs: nowMs(),
      serial: this.nextSerial++,
      // A large value is sent in pieces, between other requests.
      isExclusive: largeValueOf(request) !== undefined,
      hasLocks: false,
      state: 'queued',
      slot: undefined,
      wasInDoubt: false,
      retries: undefined,
      stopWaiting: undefined,
    };
  }

  private send(work: Work, node = this.connections.sessionFor(work.request)): void {
    const { retries, stopWaiting } = work;
    stopWaiting?.();
    work.state = 'in-flight';
    if (work.wasInDoubt && this.order.isOvertaken(work)) {
      const message = 'the write was not applied, and a later write of this client to the same key was';
      return this.settle(work, new DcacheError('NO_LEADER', message));
    }
    this.attempts.send(work, node, retries === undefined && stopWaiting === undefined ? work.timeoutMs : leftMs(work));
  }

  /** Applies the timeout and the signal to a request, if it is queued. */
  private limitWait(work: Work): void {
    if (work.state !== 'queued') return;
    const { request, signal, timeoutMs, retries } = work;
    const giveUp = (): void => {
      if (signal?.aborted === true) return this.settle(work, abortError({ request, mayHaveApplied: false }));
      const message = `not sent within ${timeoutMs} ms: earlier writes of this client to the same hash slot are still in flight`;
      this.settle(work, retries?.lastError ?? new DcacheError('OVERLOADED', message));
    };
    if (signal?.aborted === true) return giveUp();
    work.stopWaiting?.();
    const timer = setTimeout(giveUp, leftMs(work));
    const removeAbortListener = signal && onAbort(signal, giveUp);
    work.stopWaiting = (): void => {
      work.stopWaiting = undefined;
      clearTimeout(timer);
      removeAbortListener?.();
    };
  }

  private settle(work: Work, outcome: KvReply | DcacheError): void {
    if (work.state === 'settled') return;
    work.stopWaiting?.();
    if (work.state === 'in-flight') this.order.onAttemptEnded(work, false);
    work.state = 'settled';
    const isUnknown = work.retries?.mayHaveApplied === true && outcome instanceof DcacheError;
    work.onSettled(isUnknown ? asOutcomeUnknown(outcome) : outcome);
    // Queued requests that all fail at once, as with a shared signal, would otherwise recurse.
    if (outcome instanceof DcacheError) queueMicrotask(() => this.order.advance(work));
    else this.order.advance(work);
    if (--this.inProgress === 0) this.onIdle();
  }

  private onReply(work: Work, reply: KvReply): void {
    const { request } = work;
    this.shortage ??= { firstMs: -Infinity, lastMs: -Infinity };
    if (work.wasInDoubt) this.order.onApplied(work);
    if (request.type !== 'flush' || reply.type !== 'flush' || reply.nextTag === undefined)
      return this.settle(work, reply);
    // The record of an interrupted flush says where to continue (I83 d).
    const rest = this.begin({ ...request, fromTag: reply.nextTag }, leftMs(work), work.signal, (outcome) => {
      if (outcome instanceof DcacheError) return this.settle(work, asOutcomeUnknown(outcome));
      this.settle(work, outcome.type === 'flush' ? { ...outcome, removed: reply.removed + outcome.removed } : outcome);
    });
    this.send(rest);
  }

  private onFailure(work: Work, node: NodeClient, error: DcacheError): void {
    const { request, signal } = work;
    if (!this.mayRetry(error, request)) return this.settle(work, error);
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
    else if (!overloaded) this.connections.failOver(node);
    const endsRound = overloaded || round.triedCount >= this.connections.count;
    if (endsRound && (this.isFinal(round) || backoff.delayMs >= leftMs(work)))
      return this.settle(work, round.verdict());
    if (endsRound) retries.round = new Round();
    this.order.onAttemptEnded(work, true);
    work.state = 'backing-off';
    // A node that has refused it may do so again, and accept the next write.
    work.isExclusive ||= !work.wasInDoubt && error.code !== 'UNREACHABLE';
    if (endsRound) void pause(backoff.next(), signal).then(() => this.retry(work));
    else queueMicrotask(() => this.retry(work));
  }

  private isFinal(round: Round): boolean {
    const { shortage } = this;
    if (!round.isFinal || shortage === undefined || round.verdict().code !== 'NOT_ENOUGH_NODES') return round.isFinal;
    if (nowMs() - shortage.lastMs > SHORTAGE_END_MS) shortage.firstMs = nowMs();
    shortage.lastMs = nowMs();
    return shortage.lastMs - shortage.firstMs >= SHORTAGE_GRACE_MS;
  }

  private retry(work: Work): void {
    if (work.slot === undefined) return this.send(work);
    work.state = 'queued';
    this.order.advance(work);
    this.limitWait(work);
  }

  private mayRetry(error: DcacheError, request: KvRequest): boolean {
    if (error.retryable) return error.outcome === 'not-done';
    return error.code === 'OUTCOME_UNKNOWN' && (!mayChange(request) || this.options.retryUnknownWrites);
  }
}

function leftMs({ timeoutMs, startedAtMs }: Work): number {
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
 * Returns how many nodes the failing node could see. A node that misses many others may be partitioned or removed, so
 * the error of the node that reaches the most peers is preferred.
 */
function nodesSeen({ code, message }: DcacheError): number {
  const count = code === 'NOT_ENOUGH_NODES' ? /^(\d+) of \d+ nodes up/.exec(message)?.[1] : undefined;
  return count === undefined ? Infinity : Number(count);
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

  /** Returns the error for the caller: that of the last node that responded, or that no node did. */
  verdict(): DcacheError {
    const answers = this.failures.filter(({ error }) => error.code !== 'UNREACHABLE');
    const max = Math.max(...answers.map(({ error }) => nodesSeen(error)));
    const answer = answers.findLast(({ error }) => nodesSeen(error) === max);
    if (answer !== undefined) return answer.error;
    const unsafe = this.failures.find(({ error }) => error instanceof UnsafeAddress);
    if (unsafe !== undefined) return unsafe.error;
    const [only, ...others] = this.failures;
    if (only !== undefined && others.length === 0) return only.error;
    const addresses = this.failures.map(({ address }) => address).join(', ');
    return new DcacheError('UNREACHABLE', `none of ${this.failures.length} nodes is reachable: ${addresses}`);
  }
}
