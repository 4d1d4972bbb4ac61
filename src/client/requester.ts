/**
 * Carries one request through until it is answered, its time is up, or its caller gives it up.
 *
 * A request that is definitely not done is sent again, to another node where that can help. After "unknown" only reads are
 * sent again: a write could reappear after somebody else's later write.
 */
import { onAbort } from '../system/abort-listeners.js';
import { SilentAddress } from '../grpc/channel.js';
import { abortError } from '../links/request-outcomes.js';
import { clearTimeout, nowMs, setTimeout } from '../system/real-timers.js';
import { toLatin1 } from '../base/bytes.js';
import { asDcacheError, DcacheError, UnsafeAddress } from '../base/errors.js';
import { checkRequest } from '../store/commands/commands.js';
import { isWrite, type KvReply, type KvRequest, largeValueOf } from '../store/requests.js';
import { Connections } from './connections.js';
import type { LossEvent } from './loss-watch.js';
import type { NodeClient } from './node-client.js';
import { checkCallOptions } from './option-names.js';
import { type CallOptions, type CheckedClientOptions, checkTimeout } from './options.js';

export type ReplyTo<Request extends KvRequest> = Extract<KvReply, { type: Request['type'] }>;

const FIRST_PAUSE_MS = 20;
const LONGEST_PAUSE_MS = 250;

/** A request on its way to being answered. */
interface Work {
  readonly request: KvRequest;
  readonly timeoutMs: number;
  /** By nowMs(). */
  readonly startedAtMs: number;
  readonly signal: AbortSignal | undefined;
}

export class Requester {
  readonly connections: Connections;
  private readonly options: CheckedClientOptions;
  /** Told of each request before it is sent. What it returns is called when the request is over. */
  onRequest: (request: KvRequest) => (() => void) | undefined = () => undefined;
  private readonly order = new KeyOrder();
  private inProgress = 0;
  private closing: Promise<void> | undefined;
  private onIdle: () => void = () => undefined;

  /** @param onLoss told of losses of data, once each. */
  constructor(options: CheckedClientOptions, onLoss: (loss: LossEvent) => void) {
    this.options = options;
    this.connections = new Connections(options.endpoints, options.dialer, onLoss);
  }

  /** Of a request that says nothing else. */
  get timeoutMs(): number {
    return this.options.timeoutMs;
  }

  /** Throws when the request cannot be done, whatever the cluster says. @returns how long it may take, in ms */
  check(request: KvRequest, call: CallOptions): number {
    if (this.closing !== undefined) throw new DcacheError('SHUTTING_DOWN', 'the client is closed; create a new one');
    checkCallOptions(request.type, call);
    checkRequest(request);
    return call.timeoutMs === undefined ? this.options.timeoutMs : checkTimeout(call.timeoutMs);
  }

  /** Rejects with a DcacheError; before anything is sent if the request is not valid. The request's buffers are handed over. */
  execute<Request extends KvRequest>(request: Request, call: CallOptions = {}): Promise<ReplyTo<Request>> {
    return new Promise((resolve, reject) => {
      const timeoutMs = this.check(request, call);
      const { signal } = call;
      if (signal?.aborted === true) throw abortError({ request, mayHaveApplied: false });
      const startedAtMs = nowMs();
      const onReply = (reply: KvReply): void => {
        onOver?.();
        this.onOver();
        if (answers(request, reply)) resolve(reply);
        else reject(new DcacheError('OUTCOME_UNKNOWN', 'the reply does not match the request'));
      };
      const onFailed = (error: DcacheError): void => {
        onOver?.();
        this.onOver();
        reject(error);
      };
      const onOver = this.onRequest(request);
      this.inProgress++;
      if (this.order.mustEnter(request)) {
        this.sendInTurn({ request, timeoutMs, startedAtMs, signal }).then(onReply, onFailed);
        return;
      }
      // Nearly always once is enough: what further tries need is made for those that need it.
      const session = this.connections.sessionFor(request);
      session.send(request, timeoutMs, signal, onReply, (error) => {
        this.tryAgainInTurn({ request, timeoutMs, startedAtMs, signal }, session, error).then(onReply, onFailed);
      });
    });
  }

  /** Accepts nothing more, lets what is under way end, then closes the connections. Idempotent. */
  close(): Promise<void> {
    this.closing ??= this.drain();
    return this.closing;
  }

  private async drain(): Promise<void> {
    if (this.inProgress > 0) await new Promise<void>((resolve) => (this.onIdle = resolve));
    this.connections.close();
  }

  private onOver(): void {
    if (--this.inProgress === 0) this.onIdle();
  }

  /** For a write that others to its key have to wait for, or that has to wait for one. */
  private async sendInTurn(work: Work): Promise<KvReply> {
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
        return await this.tryAgain(work, session, error);
      }
    } finally {
      leave();
    }
  }

  private async tryAgainInTurn(work: Work, session: NodeClient, error: DcacheError): Promise<KvReply> {
    if (!this.mayTryAgain(error, work.request)) throw error;
    const leave = await this.order.enter(work.request, leftMs(work), work.signal);
    if (leave === undefined) throw error;
    try {
      return await this.tryAgain(work, session, error);
    } finally {
      leave();
    }
  }

  private async tryAgain(work: Work, triedSession: NodeClient, firstError: unknown): Promise<KvReply> {
    const { request, timeoutMs, startedAtMs, signal } = work;
    let [session, error] = [triedSession, firstError];
    let pauseMs = FIRST_PAUSE_MS;
    let perhapsDone = false;
    let round = new Round();
    for (;;) {
      const failure = asDcacheError(error);
      const final = (last: DcacheError): DcacheError => (perhapsDone ? unknownAfterAll(last) : last);
      if (!this.mayTryAgain(failure, request)) throw final(failure);
      perhapsDone ||= isWrite(request) && failure.outcome === 'unknown';
      round.add(session.address, failure);
      const overloaded = failure.code === 'OVERLOADED';
      if (failure.code === 'WRONG_NODE') this.connections.onWrongNode(session);
      else if (!overloaded) this.connections.moveOn(session);
      if (overloaded || round.asked >= this.connections.count) {
        if (round.isFinal || nowMs() - startedAtMs + pauseMs >= timeoutMs) throw final(round.verdict());
        round = new Round();
        await pause(pauseMs, signal);
        pauseMs = Math.min(LONGEST_PAUSE_MS, pauseMs * 2);
      }
      session = this.connections.sessionFor(request);
      try {
        return await session.execute(request, leftMs(work), signal);
      } catch (next) {
        error = next;
      }
    }
  }

  private mayTryAgain(error: DcacheError, request: KvRequest): boolean {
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

/** A try that is definitely not done says nothing about the tries before it. */
function unknownAfterAll(last: DcacheError): DcacheError {
  if (last.outcome === 'unknown') return last;
  return new DcacheError(
    'OUTCOME_UNKNOWN',
    `an earlier attempt of this write may have been applied; the last attempt: ${last.message}`,
    {
      cause: last,
    },
  );
}

/** Ends early when the request is given up; the next try then says what that means. */
function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      forgetSignal?.();
      resolve();
    };
    const timer = setTimeout(end, ms);
    const forgetSignal = signal && onAbort(signal, end);
  });
}

/** A write that has the key, or waits for it. */
interface Turn {
  readonly begin: () => void;
}

/**
 * Writes of one client to one key happen in the order in which they were asked for. By itself that is so, but for two kinds that later writes would
 * overtake: one with a large value, which travels in pieces, and one that is being tried again. Such a write takes the key, and those that come after
 * it wait until it is over. Reads wait for nobody.
 */
class KeyOrder {
  /** By key: first who has it, then who waits, in their order. Never empty. */
  private readonly turns = new Map<string, Turn[]>();

  /** Whether a request has to `enter` before it is sent. */
  mustEnter(request: KvRequest): boolean {
    if (this.turns.size === 0 && largeValueOf(request) === undefined) return false;
    const key = keyOf(request);
    return key !== undefined && (largeValueOf(request) !== undefined || this.turns.has(key));
  }

  /**
   * Resolves when it is the turn of `request`, with what has to be called when it is over; with undefined when its turn has not come in
   * `withinMs`, or before it was given up. What is no write to a key has its turn at once.
   */
  enter(request: KvRequest, withinMs: number, signal: AbortSignal | undefined): Promise<(() => void) | undefined> {
    const key = keyOf(request);
    if (key === undefined) return Promise.resolve(() => undefined);
    return new Promise((resolve) => {
      const end = (leave?: () => void): void => {
        clearTimeout(timer);
        forgetSignal?.();
        resolve(leave);
      };
      const leave = (): void => this.leave(key, turn);
      const giveUp = (): void => {
        leave();
        end();
      };
      const turn = { begin: () => end(leave) };
      const others = this.turns.get(key);
      const timer = others && setTimeout(giveUp, withinMs);
      const forgetSignal = others && signal && onAbort(signal, giveUp);
      if (others !== undefined) others.push(turn);
      else {
        this.turns.set(key, [turn]);
        turn.begin();
      }
    });
  }

  private leave(key: string, turn: Turn): void {
    const turns = this.turns.get(key) ?? [];
    const at = turns.indexOf(turn);
    if (at === -1) return;
    turns.splice(at, 1);
    if (turns.length === 0) this.turns.delete(key);
    else if (at === 0) turns[0]?.begin();
  }
}

function keyOf(request: KvRequest): string | undefined {
  return isWrite(request) && 'key' in request ? toLatin1(request.key) : undefined;
}

/** One that misses many others may be cut off, or was removed: of several who lack nodes, who sees the most is believed. */
function nodesSeen({ code, message }: DcacheError): number {
  const count = code === 'NOT_ENOUGH_NODES' ? /^(\d+) of \d+ nodes up/.exec(message)?.[1] : undefined;
  return count === undefined ? Infinity : Number(count);
}

interface Failure {
  readonly address: string;
  readonly error: DcacheError;
}

/**
 * The failures of one request at each of the nodes that a client knows: what they mean together. One node that is down says
 * nothing about the others, and what the others say tells a caller more than that nobody listens at some address.
 */
export class Round {
  private readonly failures: Failure[] = [];

  /** Nodes asked in this round. */
  get asked(): number {
    return this.failures.length;
  }

  add(address: string, error: DcacheError): void {
    this.failures.push({ address, error });
  }

  /** Whether waiting will not help soon: every node said that too few nodes are up, or nobody listens there. */
  get isFinal(): boolean {
    return this.failures.every(
      ({ error }) =>
        error.code === 'NOT_ENOUGH_NODES' || (error.code === 'UNREACHABLE' && !(error instanceof SilentAddress)),
    );
  }

  /** What to tell the caller: the word of the last node that answered, or that nobody did. */
  verdict(): DcacheError {
    const answers = this.failures.filter(({ error }) => error.code !== 'UNREACHABLE');
    const most = Math.max(...answers.map(({ error }) => nodesSeen(error)));
    const answer = answers.findLast(({ error }) => nodesSeen(error) === most);
    if (answer !== undefined) return answer.error;
    const unsafe = this.failures.find(({ error }) => error instanceof UnsafeAddress);
    if (unsafe !== undefined) return unsafe.error;
    const [only, ...others] = this.failures;
    if (only !== undefined && others.length === 0) return only.error;
    const addresses = this.failures.map(({ address }) => address).join(', ');
    return new DcacheError('UNREACHABLE', `none of ${this.failures.length} nodes is reachable: ${addresses}`);
  }
}
