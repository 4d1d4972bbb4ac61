/**
 * Computes values on a cache miss. Concurrent callers on one client that miss the same key share one computation, and
 * each gets its own object.
 *
 * The cache is optional here: if it is unavailable or refuses a value, callers get the computed value. A computation is
 * application code that may be slow or never finish. Its own caller waits for it; other callers wait only until their
 * timeout, after which the key is free for a new computation.
 *
 * An invalidated value is never written back. If the key is written while its value is being computed, the value may be
 * based on stale data, so it is returned to callers from before the write but not stored. The cluster tracks the writes
 * of all clients (store/kv-decisions.ts). This client's own writes also separate earlier callers from later ones.
 */
import { toLatin1 } from '../base/bytes.js';
import { asDcacheError, DcacheError, type ErrorCode } from '../base/errors.js';
import { isWrite, type KvRequest, type Lifetime } from '../core/store/requests.js';
import { abortError } from '../net/link/request-outcomes.js';
import { onAbort } from '../platform/system/abort-listeners.js';
import { clearTimeout, setTimeout } from '../platform/system/real-timers.js';
import { copyOf } from './codec.js';
import { checkTimeout, type CallOptions } from './options.js';
import type { ReplyTo, Requester } from './requester.js';

/** The maximum number of computations tracked per key, including those that only their own caller still awaits. */
const MAX_PER_KEY = 8;

/** Errors caused by an application bug or a deliberate cancellation, which computing the value would hide. */
const OF_THE_CALLER = new Set<ErrorCode>([
  'INVALID_ARGUMENT',
  'KEY_TOO_LARGE',
  'CANCELLED',
  'VALUE_UNREADABLE',
  'WRONG_TYPE',
]);

interface Coder<V> {
  readonly encode: (value: V) => Uint8Array;
  /** Takes ownership of `bytes`. */
  readonly decode: (bytes: Uint8Array) => V;
}

export interface Wanted<V> {
  readonly key: Uint8Array;
  readonly produce: () => V | Promise<V>;
  readonly lifetime: Lifetime;
  readonly call: CallOptions;
}

/** The outcome of a computation. */
type Made<V> = { readonly value: V } | { readonly error: unknown };

interface Computation<V> {
  /** The waiters, which are notified on completion before the caller that started the computation. */
  readonly waiting: Set<(made: Made<V>) => void>;
  /** Set once a caller has timed out waiting for the computation. Later callers do not wait for it. */
  isGivenUp: boolean;
  /** Whether the key has been written since the computation started. */
  isOutdated: boolean;
}

export class GetOrSet<V> {
  private readonly requester: Requester;
  private readonly coder: Coder<V>;
  /** The computations by key, oldest first, excluding outdated ones. Callers wait for the newest. */
  private readonly computations = new Map<string, Computation<V>[]>();

  constructor(requester: Requester, coder: Coder<V>) {
    this.requester = requester;
    this.coder = coder;
  }

  run(wanted: Wanted<V>): Promise<V> {
    const { key, call } = wanted;
    if (call.signal?.aborted === true) {
      return Promise.reject(abortError({ request: { type: 'get', key }, mayHaveApplied: false }));
    }
    const inProgress = this.computations.get(toLatin1(key))?.at(-1);
    const mayWait = inProgress !== undefined && !inProgress.isGivenUp;
    return mayWait ? this.waitFor(inProgress, wanted) : this.begin(wanted);
  }

  /**
   * Notes that this client is about to send `request`. A set-if-absent does not invalidate a computation, which then
   * finds that value instead of storing its own.
   */
  onRequest(request: KvRequest): void {
    if (this.computations.size === 0 || !isWrite(request)) return;
    if (request.type === 'set' && request.condition.type === 'absent') return;
    if (request.type === 'transaction') request.requests.forEach((part) => this.onRequest(part));
    else if ('key' in request) this.outdate(toLatin1(request.key));
    else for (const name of [...this.computations.keys()]) this.outdate(name);
  }

  private outdate(name: string): void {
    for (const computation of this.computations.get(name) ?? []) computation.isOutdated = true;
    this.computations.delete(name);
  }

  private begin(wanted: Wanted<V>): Promise<V> {
    const name = toLatin1(wanted.key);
    const computation: Computation<V> = { waiting: new Set(), isGivenUp: false, isOutdated: false };
    const others = this.computations.get(name) ?? [];
    others.push(computation);
    this.computations.set(name, others);
    // The oldest computation is assumed to be lost.
    if (others.length > MAX_PER_KEY) this.forget(name, others[0]);
    const made = this.make(wanted, computation);
    const { signal } = wanted.call;
    return signal === undefined ? made : unlessAborted(made, signal);
  }

  private forget(name: string, computation: Computation<V> | undefined): void {
    const computations = this.computations.get(name);
    const at = computation === undefined ? -1 : (computations?.indexOf(computation) ?? -1);
    if (computations === undefined || computation === undefined || at === -1) return;
    computation.isOutdated = true;
    computations.splice(at, 1);
    if (computations.length === 0) this.computations.delete(name);
  }

  private async make(wanted: Wanted<V>, computation: Computation<V>): Promise<V> {
    const name = toLatin1(wanted.key);
    try {
      const { value, bytes } = await this.find(wanted, computation);
      this.forget(name, computation);
      this.deliver(computation, () => this.ownCopy(value, bytes));
      return value;
    } catch (error) {
      this.forget(name, computation);
      this.deliver(computation, () => {
        throw error;
      });
      throw error;
    }
  }

  private deliver(computation: Computation<V>, valueForOne: () => V): void {
    for (const waiting of computation.waiting) {
      try {
        waiting({ value: valueForOne() });
      } catch (error) {
        waiting({ error });
      }
    }
  }

  /** Returns a private copy of the value. Immutable values are shared. */
  private ownCopy(value: V, bytes: Uint8Array | undefined): V {
    if (typeof value !== 'object' || value === null) return value;
    return this.coder.decode(copyOf(bytes ?? this.coder.encode(value)));
  }

  /** Returns the value, with its encoded bytes if they are available. */
  private async find(
    { key, produce, lifetime, call }: Wanted<V>,
    computation: Computation<V>,
  ): Promise<{ readonly value: V; readonly bytes?: Uint8Array }> {
    const rest = { timeoutMs: call.timeoutMs };
    const cached = await this.ask({ type: 'get', key, notesMiss: true }, rest);
    if (cached !== undefined && cached.value !== null) return this.found(cached.value);
    const value = await produce();
    // A cluster that could not be read is not asked to store the value.
    if (cached === undefined) return { value };
    if (computation.isOutdated) {
      const newer = await this.ask({ type: 'get', key }, rest);
      return newer === undefined || newer.value === null ? { value } : this.found(newer.value);
    }
    const bytes = this.coder.encode(value);
    const { miss } = cached;
    const request = {
      type: 'set',
      key,
      value: bytes,
      lifetime,
      condition: { type: 'absent', ...(miss === undefined ? {} : { miss }) },
      returnOld: true,
    } as const;
    const stored = await this.ask(request, rest);
    return stored === undefined || stored.applied || stored.old === null ? { value, bytes } : this.found(stored.old);
  }

  private found(bytes: Uint8Array): { readonly value: V; readonly bytes: Uint8Array } {
    return { value: this.coder.decode(bytes), bytes };
  }

  /** Returns undefined if the cache cannot answer or rejects the request. */
  private async ask<Request extends KvRequest>(
    request: Request,
    call: CallOptions,
  ): Promise<ReplyTo<Request> | undefined> {
    try {
      return await this.requester.execute(request, call);
    } catch (error) {
      const failure = asDcacheError(error);
      if (OF_THE_CALLER.has(failure.code)) throw failure;
      return undefined;
    }
  }

  /**
   * Waits for a computation that another caller started. On timeout the key is freed for the next caller, and this
   * caller gets DEADLINE_EXCEEDED if it specified a timeout. Otherwise it starts its own computation and takes
   * whichever result comes first.
   */
  private waitFor(computation: Computation<V>, wanted: Wanted<V>): Promise<V> {
    const { key, call } = wanted;
    const { signal } = call;
    const timeoutMs = call.timeoutMs === undefined ? this.requester.timeoutMs : checkTimeout(call.timeoutMs);
    return new Promise((resolve, reject) => {
      const end = (made: Made<V>): void => {
        clearTimeout(timer);
        forgetSignal?.();
        computation.waiting.delete(end);
        if ('value' in made) resolve(made.value);
        // `produce` may have thrown any value.
        // eslint-disable-next-line @typescript-eslint/prefer-promise-reject-errors
        else reject(made.error);
      };
      const onLate = (): void => {
        const name = toLatin1(key);
        if (call.timeoutMs === undefined) {
          const newest = this.computations.get(name)?.at(-1);
          const next =
            newest === undefined || newest === computation ? this.begin(wanted) : this.waitFor(newest, wanted);
          next.then(
            (value) => end({ value }),
            (error: unknown) => end({ error }),
          );
          return;
        }
        computation.isGivenUp = true;
        const message = `the value is still being computed after ${timeoutMs} ms`;
        end({ error: new DcacheError('DEADLINE_EXCEEDED', message) });
      };
      const timer = setTimeout(onLate, timeoutMs);
      const forgetSignal = signal && onAbort(signal, () => end({ error: abortedWhileWaiting() }));
      computation.waiting.add(end);
    });
  }
}

function abortedWhileWaiting(): DcacheError {
  return new DcacheError(
    'OUTCOME_UNKNOWN',
    'aborted; the value may still be set, because other callers may be waiting for it',
  );
}

function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const forgetSignal = onAbort(signal, () => reject(abortedWhileWaiting()));
    work.then(resolve, reject).finally(forgetSignal);
  });
}
