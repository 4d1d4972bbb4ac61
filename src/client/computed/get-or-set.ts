/** Executes what the rules of `getOrSet` decide (computations.ts): requests, timers, signals and the callers' functions. */
import { AsyncResource } from 'node:async_hooks';
import { EMPTY_BYTES, toLatin1 } from '../../base/bytes.js';
import { DcacheError, reasonOf } from '../../base/errors.js';
import { invalidatesKey } from '../../protocol/invalidated-keys.js';
import { isWrite, type KvRequest } from '../../protocol/requests.js';
import { abortError } from '../../net/link/request-outcomes.js';
import { onAbort } from '../../platform/system/abort-listeners.js';
import type { ComputeContext } from '../options.js';
import { CacheAccess, type CacheAccessDeps, type CacheCall, type Encoded } from './cache-access.js';
import { Computations } from './computations.js';
import type { Caller, Computation, Effect, Finding, Flight, Interruption } from './flights.js';

export interface GetOrSetDeps<V> extends CacheAccessDeps<V> {
  /** A random number, after which the client numbers its claims. */
  readonly lastClaimId: number;
  nowMs(): number;
  /** Returns a function that cancels the timer. Only one that `isAwaited` keeps the process alive. */
  after(delayMs: number, task: () => void, isAwaited: boolean): () => void;
}

export interface ComputeRequest<V> extends CacheCall {
  readonly produce: (context: ComputeContext) => V | Promise<V>;
  readonly signal: AbortSignal | undefined;
  /** A read of the near cache that is in progress. If it finds nothing, the cluster is read. */
  readonly nearRead?: Promise<{ readonly value: V } | undefined> | undefined;
}

interface Call<V> extends ComputeRequest<V> {
  readonly resolve: (value: V) => void;
  readonly reject: (error: unknown) => void;
  removeAbortListener: (() => void) | undefined;
  /** The caller's asynchronous context, in which its function runs. A fresh hit needs none. */
  context: AsyncResource | undefined;
}

export class GetOrSet<V> {
  private readonly deps: GetOrSetDeps<V>;
  private readonly cache: CacheAccess<V>;
  private readonly rules: Computations<Call<V>, Encoded<V>>;
  private readonly controllers = new WeakMap<Computation<Call<V>>, AbortController>();
  private readonly timers = new Map<Caller<Call<V>> | Flight<Call<V>>, () => void>();
  /** The requests for claims and their releases that are in flight. */
  private claimRequests = 0;
  private isActing = false;
  private closing: Promise<void> | undefined;
  private onClosed: (() => void) | undefined;

  constructor(deps: GetOrSetDeps<V>) {
    this.deps = deps;
    this.cache = new CacheAccess(deps);
    this.rules = new Computations(deps.lastClaimId);
  }

  /** Must not be called after `close`. */
  run(request: ComputeRequest<V>): Promise<V> {
    const { key, lifetime, staleMs, timeoutMs, computeOnce, computeTimeoutMs, maxWaitMs } = request;
    const { produce, signal, nearRead } = request;
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) throw errorOf('cancelled', request);
      // A literal gives all calls one shape.
      const call: Call<V> = {
        key,
        lifetime,
        staleMs,
        timeoutMs,
        computeOnce,
        computeTimeoutMs,
        maxWaitMs,
        produce,
        signal,
        resolve,
        reject,
        removeAbortListener: undefined,
        context: undefined,
      };
      const caller = this.rules.begin(toLatin1(key), call);
      call.removeAbortListener = signal && onAbort(signal, () => this.step((now) => this.rules.onAborted(caller, now)));
      const read =
        nearRead?.then((near) => (near === undefined ? this.cache.read(call) : nearFinding(near.value))) ??
        this.cache.read(call);
      read.then(
        (finding) => {
          if (finding.type !== 'value' || finding.staleTicket !== undefined) call.context = new AsyncResource('dcache');
          this.step((now) => this.rules.onRead(caller, finding, now));
        },
        (error: unknown) => this.step(() => this.rules.onReadFailed(caller, error)),
      );
    });
  }

  /** Notes that the application is about to send `request`. */
  onRequest(request: KvRequest): void {
    if (this.rules.keys.size === 0 || !isWrite(request)) return;
    if (request.type === 'transaction') request.requests.forEach((part) => this.onRequest(part));
    else if (request.type === 'flush') this.rules.onPrefixWrite('');
    else if (invalidatesKey(request)) this.rules.onWrite(toLatin1(request.key));
  }

  /** A flush of a prefix sends no request for a key that is missing, as those being computed are. */
  onPrefixFlush(prefix: Uint8Array): void {
    this.rules.onPrefixWrite(toLatin1(prefix));
  }

  /** Resolves once no further request will be sent. Idempotent. */
  close(): Promise<void> {
    this.closing ??= new Promise((resolve) => (this.onClosed = resolve));
    this.step((now) => this.rules.close(now));
    return this.closing;
  }

  /** Passes an event to the rules, and executes the effects. Application code may cause further events meanwhile. */
  private step(event: (nowMs: number) => void): void {
    event(this.deps.nowMs());
    if (this.isActing) return;
    this.isActing = true;
    const { effects } = this.rules;
    try {
      for (const effect of effects) this.act(effect);
    } finally {
      effects.length = 0;
      this.isActing = false;
    }
    if (this.rules.isIdle && this.claimRequests === 0) this.onClosed?.();
  }

  private act(effect: Effect<Call<V>, Encoded<V>>): void {
    const { rules, cache } = this;
    switch (effect.type) {
      case 'resolve':
        effect.call.removeAbortListener?.();
        try {
          return effect.call.resolve(effect.isOwn ? effect.result.value : cache.copyOf(effect.result));
        } catch (error) {
          return effect.call.reject(error);
        }
      case 'reject':
      case 'interrupt':
        effect.call.removeAbortListener?.();
        return effect.call.reject(effect.type === 'reject' ? effect.error : errorOf(effect.reason, effect.call));
      case 'compute':
        return inContextOf(effect.computation, () => this.compute(effect.computation));
      case 'abort':
        return inContextOf(effect.computation, () => this.controllers.get(effect.computation)?.abort());
      case 'store': {
        const { computation, ticket, result } = effect;
        const stored = cache.store(computation.starter.call, ticket, result.bytes);
        return this.whenDone(stored, (outcome, now) => rules.onStored(computation, result, outcome, now));
      }
      case 'claim': {
        const { claim, ticket } = effect;
        const { call, isRefresh } = claim.asker;
        // A node holds a reply for at most half of its timeout.
        const timeoutMs = claim.flight.isContested || call.maxWaitMs === Infinity ? undefined : call.maxWaitMs;
        this.claimRequests++;
        return this.whenDone(cache.claim(call, claim.id, ticket, isRefresh, timeoutMs), (answer, now) => {
          this.claimRequests--;
          rules.onClaimAnswered(claim, answer.finding, answer.isGranted, now);
        });
      }
      case 'release':
        this.claimRequests++;
        return this.whenDone(
          cache.release(effect.claim.asker.call, effect.claim.id, effect.isShared),
          () => this.claimRequests--,
        );
      case 'refresh-failed': {
        const message = `the stale value could not be refreshed: ${reasonOf(effect.error)}`;
        return this.deps.onError(new DcacheError('REFRESH_FAILED', message, { cause: effect.error }));
      }
      case 'wake':
        return this.setTimer(effect.subject, effect.atMs);
    }
  }

  private compute(computation: Computation<Call<V>>): void {
    const controller = new AbortController();
    this.controllers.set(computation, controller);
    const { produce } = computation.starter.call;
    const produceEncoded = async (): Promise<Encoded<V>> => {
      const value = await produce({ signal: controller.signal });
      return { value, bytes: this.deps.encode(value) };
    };
    produceEncoded().then(
      (result) => this.step(() => this.rules.onComputed(computation, result)),
      (error: unknown) => this.step((now) => this.rules.onFailed(computation, error, now)),
    );
  }

  /** @param work Never rejects. */
  private whenDone<Answer>(work: Promise<Answer>, event: (answer: Answer, nowMs: number) => void): void {
    void work.then((answer) => this.step((now) => event(answer, now)));
  }

  private setTimer(subject: Caller<Call<V>> | Flight<Call<V>>, atMs: number): void {
    this.timers.get(subject)?.();
    this.timers.delete(subject);
    if (atMs === Infinity) return;
    const onTime = (): void => {
      this.timers.delete(subject);
      this.step((now) => this.rules.onWake(subject, now));
    };
    const isAwaited = 'call' in subject || this.closing !== undefined;
    this.timers.set(subject, this.deps.after(Math.max(1, Math.ceil(atMs - this.deps.nowMs())), onTime, isAwaited));
  }
}

/** Only the call that has read the value gets it, so no copy is made from its bytes. */
function nearFinding<V>(value: V): Finding<Encoded<V>> {
  return { type: 'value', result: { value, bytes: EMPTY_BYTES } };
}

function inContextOf<V>({ starter }: Computation<Call<V>>, task: () => void): void {
  const { context } = starter.call;
  if (context === undefined) task();
  else context.runInAsyncScope(task);
}

function errorOf(reason: Interruption, { key, maxWaitMs }: CacheCall): DcacheError {
  switch (reason) {
    case 'cancelled':
      return abortError({ request: { type: 'get', key }, mayHaveApplied: false });
    case 'aborted':
      return new DcacheError('OUTCOME_UNKNOWN', 'aborted; the value may still be computed and set');
    case 'deadline':
      return new DcacheError('DEADLINE_EXCEEDED', `the value is still being computed after ${maxWaitMs} ms`);
    case 'closed':
      return new DcacheError('SHUTTING_DOWN', 'the client was closed before the value had been computed');
  }
}
