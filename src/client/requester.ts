/**
 * Executes a request until it gets a reply, times out or is cancelled by its caller.
 *
 * A request that definitely had no effect is retried, on another node if that can help. After an unknown outcome only
 * reads are retried, since a write could reappear after another client's later write.
 */
import { Backoff } from '../base/backoff.js';
import { toLatin1 } from '../base/bytes.js';
import { asDcacheError, DcacheError, UnsafeAddress } from '../base/errors.js';
import { checkRequest } from '../core/store/operations/commands.js';
import { largeValueOf } from '../core/store/request-sizes.js';
import { isWrite, type KvReply, type KvRequest } from '../core/store/requests.js';
import { UnresponsiveAddress } from '../net/grpc/channel.js';
import { abortError } from '../net/link/request-outcomes.js';
import { onAbort } from '../platform/system/abort-listeners.js';
import { pause } from '../platform/system/pause.js';
import { clearTimeout, nowMs, setTimeout } from '../platform/system/real-timers.js';
import { Connections } from './connections.js';
import type { LossEvent } from './loss-watch.js';
import type { NodeClient } from './node-client.js';
import { checkCallOptions } from './option-names.js';
import { type CallOptions, type CheckedClientOptions, checkTimeout } from './options.js';

export type ReplyTo<Request extends KvRequest> = Extract<KvReply, { type: Request['type'] }>;

const BACKOFF = { initialDelayMs: 20, maxDelayMs: 250 };

/** A request in progress. */
interface Work {
  readonly request: KvRequest;
  readonly timeoutMs: number;
  /** The start time according to nowMs(). */
  readonly startedAtMs: number;
  readonly signal: AbortSignal | undefined;
}

export class Requester {
  readonly connections: Connections;
  private readonly options: CheckedClientOptions;
  /** Called before each request is sent. The function that it returns is called when the request completes. */
  onRequest: (request: KvRequest) => (() => void) | undefined = () => undefined;
  private readonly order = new KeyOrder();
  private inProgress = 0;
  private closing: Promise<void> | undefined;
  private onIdle: () => void = () => undefined;

  /** @param onLoss Called once for each data loss. */
  constructor(options: CheckedClientOptions, onLoss: (loss: LossEvent) => void) {
    this.options = options;
    this.connections = new Connections(options.endpoints, options.dialer, onLoss);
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
      const startedAtMs = nowMs();
      const onReply = (reply: KvReply): void => {
        onComplete?.();
        this.onRequestDone();
        if (answers(request, reply)) resolve(reply);
        else reject(new DcacheError('OUTCOME_UNKNOWN', 'the reply does not match the request'));
      };
      const onFailed = (error: DcacheError): void => {
        onComplete?.();
        this.onRequestDone();
        reject(error);
      };
      const onComplete = this.onRequest(request);
      this.inProgress++;
      if (this.order.mustEnter(request)) {
        this.sendInOrder({ request, timeoutMs, startedAtMs, signal }).then(onReply, onFailed);
        return;
      }
      // The first attempt nearly always succeeds, so the state for retries is created lazily.
      const session = this.connections.sessionFor(request);
      session.send(request, timeoutMs, signal, onReply, (error) => {
        this.retryInOrder({ request, timeoutMs, startedAtMs, signal }, session, error).then(onReply, onFailed);
      });
    });
  }

  /** Stops accepting requests, lets those in flight complete, and then closes the connections. Idempotent. */
  close(): Promise<void> {
    this.closing ??= this.drain();
    return this.closing;
  }

  private async drain(): Promise<void> {
    if (this.inProgress > 0) await new Promise<void>((resolve) => (this.onIdle = resolve));
    this.connections.close();
  }

  private onRequestDone(): void {
    if (--this.inProgress === 0) this.onIdle();
  }

  /** Sends a write that must wait for another write to its key, or that others must wait for. */
  private async sendInOrder(work: Work): Promise<KvReply> {
    const { request, timeoutMs, signal } = work;
    const leave = await this.order.enter(request, timeoutMs, signal);
    if (leave === undefined) {
      if (signal?.aborted === true) throw abortError({ request, mayHaveApplied: false });
      const message = `not sent within ${timeoutMs} ms: earlier writes of this client to the same key are still in flight`;
      throw new DcacheError('OVERLOADED', message);
    }
    try {
      const session = this.connections.sessionFor(request);
      try {
        return await session.execute(request, leftMs(work), signal);
      } catch (error) {
        return await this.retry(work, session, error);
      }
    } finally {
      leave();
    }
  }

  private async retryInOrder(work: Work, session: NodeClient, error: DcacheError): Promise<KvReply> {
    if (!this.mayRetry(error, work.request)) throw error;
    const leave = await this.order.enter(work.request, leftMs(work), work.signal);
    if (leave === undefined) throw error;
    try {
      return await this.retry(work, session, error);
    } finally {
      leave();
    }
  }

  private async retry(work: Work, triedSession: NodeClient, firstError: unknown): Promise<KvReply> {
    const { request, timeoutMs, startedAtMs, signal } = work;
    let [session, error] = [triedSession, firstError];
    const backoff = new Backoff(BACKOFF);
    let mayHaveApplied = false;
    let round = new Round();
    for (;;) {
      const failure = asDcacheError(error);
      const final = (last: DcacheError): DcacheError => (mayHaveApplied ? asOutcomeUnknown(last) : last);
      if (!this.mayRetry(failure, request)) throw final(failure);
      mayHaveApplied ||= isWrite(request) && failure.outcome === 'unknown';
      round.add(session.address, failure);
      const overloaded = failure.code === 'OVERLOADED';
      if (failure.code === 'WRONG_NODE') this.connections.onWrongNode(session);
      else if (!overloaded) this.connections.failOver(session);
      if (overloaded || round.triedCount >= this.connections.count) {
        if (round.isFinal || nowMs() - startedAtMs + backoff.delayMs >= timeoutMs) throw final(round.verdict());
        round = new Round();
        await pause(backoff.next(), signal);
      }
      session = this.connections.sessionFor(request);
      try {
        return await session.execute(request, leftMs(work), signal);
      } catch (next) {
        error = next;
      }
    }
  }

  private mayRetry(error: DcacheError, request: KvRequest): boolean {
    if (error.retryable) return error.outcome === 'not-done';
    return error.code === 'OUTCOME_UNKNOWN' && (!isWrite(request) || this.options.retryUnknownWrites);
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

/** A write that holds a key's lock or is waiting for it. */
interface LockWaiter {
  readonly begin: () => void;
}

/**
 * Keeps one client's writes to a key in the order in which they were issued. That holds by itself except for two kinds
 * of write that later ones could overtake: one with a large value, which is sent in pieces, and one that is being
 * retried. Such a write locks the key, and later writes wait until it completes. Reads never wait.
 */
class KeyOrder {
  /** The queue for each key: the current owner, then the waiters in order. No queue is empty. */
  private readonly queues = new Map<string, LockWaiter[]>();

  /** Returns whether a request must call `enter` before it is sent. */
  mustEnter(request: KvRequest): boolean {
    if (this.queues.size === 0 && largeValueOf(request) === undefined) return false;
    const key = keyOf(request);
    return key !== undefined && (largeValueOf(request) !== undefined || this.queues.has(key));
  }

  /**
   * Resolves when `request` may proceed, with a function to call when it has finished. Resolves with undefined if
   * `withinMs` elapses or the request is aborted first. A request that is not a write to a key proceeds immediately.
   */
  enter(request: KvRequest, withinMs: number, signal: AbortSignal | undefined): Promise<(() => void) | undefined> {
    const key = keyOf(request);
    if (key === undefined) return Promise.resolve(() => undefined);
    return new Promise((resolve) => {
      const end = (leave?: () => void): void => {
        clearTimeout(timer);
        removeAbortListener?.();
        resolve(leave);
      };
      const leave = (): void => this.leave(key, waiter);
      const giveUp = (): void => {
        leave();
        end();
      };
      const waiter = { begin: () => end(leave) };
      const others = this.queues.get(key);
      const timer = others && setTimeout(giveUp, withinMs);
      const removeAbortListener = others && signal && onAbort(signal, giveUp);
      if (others !== undefined) others.push(waiter);
      else {
        this.queues.set(key, [waiter]);
        waiter.begin();
      }
    });
  }

  private leave(key: string, waiter: LockWaiter): void {
    const queue = this.queues.get(key) ?? [];
    const at = queue.indexOf(waiter);
    if (at === -1) return;
    queue.splice(at, 1);
    if (queue.length === 0) this.queues.delete(key);
    else if (at === 0) queue[0]?.begin();
  }
}

function keyOf(request: KvRequest): string | undefined {
  return isWrite(request) && 'key' in request ? toLatin1(request.key) : undefined;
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
