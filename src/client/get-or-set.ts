/**
 * Lets the concurrent callers of `getOrSet` on one client share a computation (cache-fill.ts). Each gets its own object.
 *
 * A computation is application code that may be slow or never finish. Its own caller waits for it; other callers wait
 * only for a limited time, after which the key is free for a new computation. This client's own writes separate earlier
 * callers from later ones.
 */
import { toLatin1 } from '../base/bytes.js';
import { DcacheError } from '../base/errors.js';
import { invalidatesKey } from '../protocol/invalidated-keys.js';
import { isWrite, type KvRequest } from '../protocol/requests.js';
import { abortError } from '../net/link/request-outcomes.js';
import { onAbort } from '../platform/system/abort-listeners.js';
import { clearTimeout, setTimeout } from '../platform/system/real-timers.js';
import { CacheFill, type ComputeRequest, type Serializer, type Validity } from './cache-fill.js';
import { copyOf } from './codec.js';
import type { Events } from './events.js';
import { checkTimeout } from './options.js';
import type { Requester } from './requester.js';

/** The maximum number of computations tracked per key, including those that only their own caller still awaits. */
const MAX_PER_KEY = 8;

/** The outcome of a computation. */
type Outcome<V> = { readonly value: V } | { readonly error: unknown };

interface Computation<V> extends Validity {
  /** The waiters, which are notified on completion before the caller that started the computation. */
  readonly waiting: Set<(outcome: Outcome<V>) => void>;
  /** Set once a caller has timed out waiting for the computation. Later callers do not wait for it. */
  isAbandoned: boolean;
}

export class GetOrSet<V> {
  private readonly requester: Requester;
  private readonly serializer: Serializer<V>;
  private readonly fill: CacheFill<V>;
  /** The computations by key, oldest first, excluding outdated ones. Callers wait for the newest. */
  private readonly computations = new Map<string, Computation<V>[]>();

  constructor(requester: Requester, serializer: Serializer<V>, events: Events) {
    this.fill = new CacheFill(requester, serializer, events);
    this.requester = requester;
    this.serializer = serializer;
  }

  run(request: ComputeRequest<V>): Promise<V> {
    const { key, call } = request;
    if (call.signal?.aborted === true) {
      return Promise.reject(abortError({ request: { type: 'get', key }, mayHaveApplied: false }));
    }
    this.requester.expedite(key);
    const name = toLatin1(key);
    const inProgress = this.computations.get(name)?.at(-1);
    const mayWait = inProgress !== undefined && !inProgress.isAbandoned;
    return mayWait ? this.waitFor(inProgress, request) : this.begin(name, request);
  }

  /**
   * Notes that this client is about to send `request`. A set-if-absent does not invalidate a computation, which then
   * finds that value instead of storing its own.
   */
  onRequest(request: KvRequest): void {
    if (this.computations.size === 0 || !isWrite(request)) return;
    if (request.type === 'set' && request.condition.type === 'absent') return;
    if (request.type === 'transaction') request.requests.forEach((part) => this.onRequest(part));
    else if (request.type === 'flush') for (const name of [...this.computations.keys()]) this.invalidate(name);
    else if (invalidatesKey(request)) this.invalidate(toLatin1(request.key));
  }

  /** A flush of a prefix sends no request for a key that is missing, as those being computed are. */
  onPrefixFlush(prefix: Uint8Array): void {
    const start = toLatin1(prefix);
    for (const name of this.computations.keys()) if (name.startsWith(start)) this.invalidate(name);
  }

  private invalidate(name: string): void {
    for (const computation of this.computations.get(name) ?? []) computation.isStale = true;
    this.computations.delete(name);
  }

  private begin(name: string, request: ComputeRequest<V>): Promise<V> {
    const computation: Computation<V> = { waiting: new Set(), isAbandoned: false, isStale: false };
    const others = this.computations.get(name) ?? [];
    others.push(computation);
    this.computations.set(name, others);
    // The oldest computation is assumed to be lost.
    if (others.length > MAX_PER_KEY) this.remove(name, others[0]);
    const outcome = this.make(name, request, computation);
    const { signal } = request.call;
    return signal ? unlessAborted(outcome, signal) : outcome;
  }

  private remove(name: string, computation: Computation<V> | undefined): void {
    const computations = this.computations.get(name);
    const at = computation === undefined ? -1 : (computations?.indexOf(computation) ?? -1);
    if (computations === undefined || computation === undefined || at === -1) return;
    computation.isStale = true;
    computations.splice(at, 1);
    if (computations.length === 0) this.computations.delete(name);
  }

  private async make(name: string, request: ComputeRequest<V>, computation: Computation<V>): Promise<V> {
    try {
      const { value, bytes } = await this.fill.find(request, computation);
      this.remove(name, computation);
      this.deliver(computation, () => this.ownCopy(value, bytes));
      return value;
    } catch (error) {
      this.remove(name, computation);
      this.deliver(computation, () => {
        throw error;
      });
      throw error;
    }
  }

  private deliver(computation: Computation<V>, valueForCaller: () => V): void {
    for (const waiting of computation.waiting) {
      try {
        waiting({ value: valueForCaller() });
      } catch (error) {
        waiting({ error });
      }
    }
  }

  /** Returns a private copy of the value. Immutable values are shared. */
  private ownCopy(value: V, bytes: Uint8Array | undefined): V {
    if (typeof value !== 'object' || value === null) return value;
    return this.serializer.decode(copyOf(bytes ?? this.serializer.encode(value)));
  }

  /**
   * Waits for a computation that another caller started. On timeout the key is freed for the next caller, and this
   * caller gets DEADLINE_EXCEEDED if it is impatient. Otherwise it starts its own computation and takes
   * whichever result comes first.
   */
  private waitFor(computation: Computation<V>, request: ComputeRequest<V>): Promise<V> {
    const { key, call } = request;
    const { signal } = call;
    const timeoutMs = request.isImpatient ? checkTimeout(call.timeoutMs ?? 0) : request.computeTimeoutMs;
    return new Promise((resolve, reject) => {
      const settle = (outcome: Outcome<V>): void => {
        clearTimeout(timer);
        removeAbortListener?.();
        computation.waiting.delete(settle);
        if ('value' in outcome) resolve(outcome.value);
        // `produce` may have thrown any value.
        // eslint-disable-next-line @typescript-eslint/prefer-promise-reject-errors
        else reject(outcome.error);
      };
      const onTimeout = (): void => {
        const name = toLatin1(key);
        if (!request.isImpatient) {
          const newest = this.computations.get(name)?.at(-1);
          const next =
            newest === undefined || newest === computation ? this.begin(name, request) : this.waitFor(newest, request);
          next.then(
            (value) => settle({ value }),
            (error: unknown) => settle({ error }),
          );
          return;
        }
        computation.isAbandoned = true;
        const message = `the value is still being computed after ${timeoutMs} ms`;
        settle({ error: new DcacheError('DEADLINE_EXCEEDED', message) });
      };
      const timer = setTimeout(onTimeout, timeoutMs);
      const removeAbortListener = signal && onAbort(signal, () => settle({ error: abortedWhileWaiting() }));
      computation.waiting.add(settle);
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
    const removeAbortListener = onAbort(signal, () => reject(abortedWhileWaiting()));
    work.then(resolve, reject).finally(removeAbortListener);
  });
}
