/**
 * Makes one client's calls on a key take effect in call order (docs/internals/exactly-once.md, I98).
 *
 * A key has either one write or any number of reads in flight, so it does not matter in which order a node executes
 * requests. The other calls wait in the queues of their keys, and leave as a batch. A flush counts as a write to
 * every key.
 */
import { assert } from '../../base/assert.js';
import { toLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { NO_ITEMS } from '../../base/short-lists.js';
import { isWrite, type KvRequest, mayChange } from '../../protocol/requests.js';
import { abortError, timeoutError } from '../../net/link/request-outcomes.js';
import { GRACE_MS, type RpcCall, RpcChannel } from '../../net/link/rpc-channel.js';
import { onAbort } from '../../platform/system/abort-listeners.js';
import { Batch, type CallOutcome, mismatchError } from './batches.js';
import { KeyQueue } from './key-queue.js';

export interface Submission {
  readonly request: KvRequest;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** Called once. */
  readonly onSettled: (outcome: CallOutcome) => void;
}

export interface CallOrderDeps {
  readonly scheduler: Scheduler;
  canBatch(): boolean;
  /** Executes a request with retries. A batch that had no effect is not retried, since some of its calls may have ended. */
  send(submission: Submission, isBatch: boolean): void;
}

/** A call with too many keys to submit them at once. All its requests take its position in call order. */
export interface CompoundCall {
  readonly serial: number;
  readonly effect: 'reads' | 'creates' | 'deletes';
  /** Submits its remaining requests for a key now, because a later call needs that key. */
  expedite(name: string, self: CompoundCall): void;
}

interface Call extends Submission, RpcCall {
  readonly serial: number;
  readonly names: readonly string[];
  /** The queues of its keys. It has none while it is held. */
  queues: readonly KeyQueue<Call>[];
  state: 'waiting' | 'sent' | 'batched' | 'settled';
  /** The most calls of a batch that begins with this one. */
  maxBatch: number;
  /** The number of its queues in which it is known to be next. */
  readyQueues: number;
  removeAbortListener: (() => void) | undefined;
  /** Tells its batch that it has ended first. */
  onLeft: (() => void) | undefined;
}

export class CallOrder {
  private readonly deps: CallOrderDeps;
  /** The keys that have calls waiting or in flight. */
  private readonly queues = new Map<string, KeyQueue<Call>>();
  /** The deadlines of waiting and batched calls. `send` enforces that of a call which is sent alone. */
  private readonly deadlines: RpcChannel<Call>;
  /** The compound calls in progress, oldest first. */
  private readonly compoundCalls: CompoundCall[] = [];
  /** The oldest unfinished flush. */
  private flush: Call | undefined;
  /** The calls that wait for that flush or for a compound call. */
  private readonly held = new Set<Call>();
  /** The queues whose first call may have become ready. */
  private readonly changed: KeyQueue<Call>[] = [];
  private isAdvancing = false;
  private mayReleaseHeld = false;
  private nextSerial = 1;

  constructor(deps: CallOrderDeps) {
    this.deps = deps;
    const onTimeout = (call: Call): void => this.end(call, timeoutOf(call));
    this.deadlines = new RpcChannel({ scheduler: deps.scheduler, sweepMs: 20, reusesIds: true, onTimeout });
  }

  /** @param compound The compound call to which the request belongs. */
  submit(submission: Submission, compound?: CompoundCall): void {
    const { request, timeoutMs, signal, onSettled } = submission;
    const names = namesOf(request);
    if (names.length === 0 && request.type !== 'flush' && compound === undefined)
      return this.deps.send(submission, false);
    const serial = compound?.serial ?? this.nextSerial++;
    if (this.hasCompoundCalls) for (const name of names) this.expedite(name, isWrite(request), serial);
    const call: Call = {
      id: 0,
      sequence: 0,
      request,
      timeoutMs,
      signal,
      onSettled,
      deadlineMs: this.deps.scheduler.nowMs() + timeoutMs + GRACE_MS,
      serial,
      names,
      queues: NO_ITEMS,
      state: 'waiting',
      maxBatch: Infinity,
      readyQueues: 0,
      removeAbortListener: undefined,
      onLeft: undefined,
    };
    this.enqueue(call);
    this.advance();
    if (call.state !== 'waiting' && call.state !== 'batched') return;
    this.deadlines.add(call);
    call.removeAbortListener = signal && onAbort(signal, () => this.end(call, abortOf(call)));
  }

  get hasCompoundCalls(): boolean {
    return this.compoundCalls.length > 0;
  }

  /** Makes the compound calls before `serial` submit their requests for a key. Reads need no order among themselves. */
  expedite(name: string, isForWrite: boolean, serial = Infinity): void {
    for (const compound of this.compoundCalls)
      if (compound.serial < serial && (isForWrite || compound.effect !== 'reads')) compound.expedite(name, compound);
  }

  beginCompound(options: Omit<CompoundCall, 'serial'>): CompoundCall {
    const compound = { ...options, serial: this.nextSerial++ };
    this.compoundCalls.push(compound);
    return compound;
  }

  endCompound(compound: CompoundCall): void {
    this.compoundCalls.splice(this.compoundCalls.indexOf(compound), 1);
    this.mayReleaseHeld = true;
    this.advance();
  }

  /** Returns the keys that have unfinished calls, in Latin-1. */
  busyNames(): string[] {
    return [...this.queues.keys(), ...[...this.held].flatMap(({ names }) => names)];
  }

  private enqueue(call: Call): void {
    if (this.mustHold(call)) this.held.add(call);
    else if (call.request.type === 'flush') this.flush = call;
    else if (call.names.length === 0) this.sendAlone(call);
    else {
      call.queues = call.names.map((name) => this.queueOf(name));
      for (const queue of call.queues) queue.push(call);
      this.markChanged(call);
    }
  }

  /** The scan of a compound call must find the keys that earlier ones have yet to create. */
  private mustHold({ serial, request }: Call): boolean {
    if (this.flush !== undefined && this.flush.serial < serial) return true;
    return (
      request.type === 'scan' &&
      this.compoundCalls.some((compound) => compound.effect === 'creates' && compound.serial < serial)
    );
  }

  private queueOf(name: string): KeyQueue<Call> {
    let queue = this.queues.get(name);
    if (queue === undefined) this.queues.set(name, (queue = new KeyQueue(name)));
    return queue;
  }

  private markChanged({ queues }: Call): void {
    for (const queue of queues) this.changed.push(queue);
  }

  /** Sends what has become ready. It loops instead of recursing, because `send` may fail at once. */
  private advance(): void {
    if (this.isAdvancing) return;
    this.isAdvancing = true;
    try {
      do {
        if (this.mayReleaseHeld) this.releaseHeld();
        for (let queue = this.changed.pop(); queue; queue = this.changed.pop()) this.advanceQueue(queue);
        this.maybeSendFlush();
      } while (this.mayReleaseHeld);
    } finally {
      this.isAdvancing = false;
    }
  }

  private releaseHeld(): void {
    this.mayReleaseHeld = false;
    if (this.flush?.state === 'settled') this.flush = undefined;
    const calls = [...this.held].sort((a, b) => a.serial - b.serial);
    this.held.clear();
    for (const call of calls) this.enqueue(call);
  }

  private maybeSendFlush(): void {
    const { flush } = this;
    if (flush?.state !== 'waiting' || this.queues.size > 0) return;
    if (!this.compoundCalls.some(({ serial }) => serial < flush.serial) && !this.endIfOverdue(flush))
      this.sendAlone(flush);
  }

  private advanceQueue(queue: KeyQueue<Call>): void {
    for (let call = queue.first(); call !== undefined; call = queue.first()) {
      if (!isReady(call)) return;
      if (this.endIfOverdue(call)) continue;
      if (isWrite(call.request)) this.sendWrites(call, queue);
      else {
        queue.readers++;
        this.sendAlone(call);
      }
    }
    if (queue.isIdle && this.queues.get(queue.name) === queue) this.queues.delete(queue.name);
  }

  /** Sends a write, and with it as many of the calls behind it as possible. */
  private sendWrites(first: Call, queue: KeyQueue<Call>): void {
    const calls: Call[] = [];
    lock(first, calls);
    const batch = queue.first() !== undefined && this.deps.canBatch() ? new Batch() : undefined;
    if (batch?.tryAdd(first.request) !== true) return this.sendAlone(first);
    for (let next = queue.first(); next !== undefined && calls.length < first.maxBatch; next = queue.first()) {
      if (this.endIfOverdue(next)) continue;
      if (!mayJoin(next, calls) || !batch.tryAdd(next.request)) break;
      lock(next, calls);
    }
    if (calls.length === 1) return this.sendAlone(first);
    assert('key' in first.request, 'a queued call has a key');
    const last = calls.reduce((a, b) => (a.deadlineMs > b.deadlineMs ? a : b));
    const signal = signalOf(calls);
    const unlock = (): void => {
      for (const { queues } of calls) for (const each of queues) each.writers = undefined;
      for (const call of calls) this.markChanged(call);
      this.advance();
    };
    const onSettled = (outcome: CallOutcome): void => {
      if (outcome instanceof DcacheError) {
        this.onBatchFailed(calls, outcome);
        return unlock();
      }
      queue.outage = undefined;
      const outcomes = batch.outcomesOf(outcome);
      calls.forEach((call, i) => this.settle(call, outcomes[i] ?? mismatchError()));
      // The callers' next calls then form one batch. Otherwise the first of them would leave alone.
      this.deps.scheduler.nextIteration(unlock);
    };
    const request = batch.toRequest(first.request.key);
    this.deps.send({ request, timeoutMs: Math.max(1, this.leftMs(last)), signal, onSettled }, true);
  }

  /**
   * No call fails because of its neighbours. After a transient error, the first call retries alone. A refused batch is
   * halved until the call at fault is alone.
   */
  private onBatchFailed(calls: readonly Call[], error: DcacheError): void {
    if (error.outcome === 'unknown') for (const call of calls) if (mayChange(call.request)) this.settle(call, error);
    const remaining = calls.filter(({ state }) => state !== 'settled');
    for (const call of remaining.toReversed()) {
      if (!error.retryable) call.maxBatch = calls.length >> 1;
      else if (call === remaining[0]) call.maxBatch = 1;
      call.state = 'waiting';
      call.readyQueues = 0;
      call.onLeft = undefined;
      for (const queue of call.queues) queue.unshift(call);
    }
  }

  private sendAlone(call: Call): void {
    const { request, signal } = call;
    const timeoutMs = hasWaited(call) ? Math.max(1, this.leftMs(call)) : call.timeoutMs;
    call.state = 'sent';
    this.stopWaiting(call);
    const onSettled = (outcome: CallOutcome): void => {
      for (const queue of call.queues) {
        if (isWrite(request)) queue.writers = undefined;
        else queue.readers--;
        queue.outage = outcome instanceof DcacheError && outcome.retryable ? outcome : undefined;
      }
      this.end(call, outcome);
    };
    this.deps.send({ request, timeoutMs, signal, onSettled }, false);
  }

  /** Keeps a call from being sent between its deadline and the next sweep, or while a shared signal notifies others. */
  private endIfOverdue(call: Call): boolean {
    if (call.signal?.aborted === true) this.settle(call, abortOf(call));
    else if (hasWaited(call) && this.leftMs(call) < 1) this.settle(call, timeoutOf(call));
    return call.state === 'settled';
  }

  private leftMs({ deadlineMs }: Call): number {
    return Math.ceil(deadlineMs - GRACE_MS - this.deps.scheduler.nowMs());
  }

  private end(call: Call, outcome: CallOutcome): void {
    const wasBatched = call.state === 'batched';
    this.settle(call, outcome);
    if (wasBatched) call.onLeft?.();
    this.advance();
  }

  /** A batched call that ends early leaves its keys locked until the batch ends. */
  private settle(call: Call, outcome: CallOutcome): void {
    if (call.state === 'settled') return;
    call.state = 'settled';
    this.stopWaiting(call);
    if (call.queues.length === 0) this.held.delete(call);
    this.mayReleaseHeld ||= call === this.flush;
    this.markChanged(call);
    call.onSettled(outcome);
  }

  private stopWaiting(call: Call): void {
    if (hasWaited(call) && this.deadlines.finish(call)) call.removeAbortListener?.();
  }
}

function hasWaited({ id }: Call): boolean {
  return id !== 0;
}

/** A call that is next in an idle queue stays so, and each queue of a wide transaction is thus checked once. */
function isReady(call: Call): boolean {
  for (let queue = call.queues[call.readyQueues]; queue !== undefined; queue = call.queues[++call.readyQueues]) {
    const isFree = isWrite(call.request) ? queue.isIdle : queue.writers === undefined;
    if (!isFree || queue.first() !== call) return false;
  }
  return true;
}

function mayJoin(call: Call, batch: readonly Call[]): boolean {
  return call.queues.every((queue) => queue.first() === call && (queue.isIdle || queue.writers === batch));
}

function lock(call: Call, batch: Call[]): void {
  for (const queue of call.queues) {
    assert(queue.isIdle || queue.writers === batch, 'a key has one write in flight');
    queue.writers = batch;
  }
  call.state = 'batched';
  batch.push(call);
}

/** Returns a signal that aborts a batch once all its calls have ended, if all of them can be aborted. */
function signalOf(calls: readonly Call[]): AbortSignal | undefined {
  if (calls.some(({ signal }) => signal === undefined)) return undefined;
  const controller = new AbortController();
  let left = calls.length;
  const onLeft = (): void => {
    if (--left === 0) controller.abort();
  };
  for (const call of calls) call.onLeft = onLeft;
  return controller.signal;
}

function namesOf(request: KvRequest): readonly string[] {
  if (request.type !== 'transaction') return 'key' in request ? [toLatin1(request.key)] : NO_ITEMS;
  return [...new Set([...request.unchanged, ...request.requests].map(({ key }) => toLatin1(key)))];
}

function abortOf({ request, state }: Call): DcacheError {
  return abortError({ request, mayHaveApplied: state === 'batched' });
}

function timeoutOf({ request, state, timeoutMs, queues }: Call): DcacheError {
  if (state === 'batched') return timeoutError({ request, mayHaveApplied: true }, 'the cluster', timeoutMs);
  const reason = 'earlier calls of this client for the same keys are still in progress';
  return queues[0]?.outage ?? new DcacheError('OVERLOADED', `not sent within ${timeoutMs} ms: ${reason}`);
}
