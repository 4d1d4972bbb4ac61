/**
 * Values that are computed when the cache does not have them. Callers of one client that miss the same key at the same time share one computation, and
 * each gets an object of his own.
 *
 * The cache is a help here, not a condition: while it cannot be asked, or does not take a value, callers get what was computed. And a computation is a
 * program's own, which may take long or never end: its caller waits for it, the others for no longer than their time, and then the key is free.
 *
 * What a key was invalidated for is not put back: when somebody writes to the key while its value is being computed, that value may be made of
 * what there was before. It is returned to those who asked before the write, and not stored. The cluster knows of the writes of all clients
 * (store/kv-decisions.ts); those of this one also part the callers before from those after.
 */
import { onAbort } from '../system/abort-listeners.js';
import { abortError } from '../links/request-outcomes.js';
import { clearTimeout, setTimeout } from '../system/real-timers.js';
import { toLatin1 } from '../base/bytes.js';
import { asDcacheError, DcacheError, type ErrorCode } from '../base/errors.js';
import { isWrite, type KvRequest, type Lifetime } from '../store/requests.js';
import { copyOf } from './codec.js';
import { checkTimeout, type CallOptions } from './options.js';
import type { ReplyTo, Requester } from './requester.js';

/** Computations of one key that are remembered: those that their callers wait for alone. */
const MOST_A_KEY = 8;

/** A mistake of the program, or its wish: computing would hide it. */
const OF_THE_CALLER = new Set<ErrorCode>([
  'INVALID_ARGUMENT',
  'KEY_TOO_LARGE',
  'CANCELLED',
  'VALUE_UNREADABLE',
  'WRONG_TYPE',
]);

interface Coder<V> {
  readonly encode: (value: V) => Uint8Array;
  /** `bytes` is handed over. */
  readonly decode: (bytes: Uint8Array) => V;
}

export interface Wanted<V> {
  readonly key: Uint8Array;
  readonly produce: () => V | Promise<V>;
  readonly lifetime: Lifetime;
  readonly call: CallOptions;
}

/** What came of a computation. */
type Made<V> = { readonly value: V } | { readonly error: unknown };

interface Computation<V> {
  /** Told when it is over, before the caller whose computation it is. */
  readonly waiting: Set<(made: Made<V>) => void>;
  /** Somebody has waited for it in vain: the next caller does not. */
  isGivenUp: boolean;
  /** Whether the key has been written to since it began. */
  isOutdated: boolean;
}

export class GetOrSet<V> {
  private readonly requester: Requester;
  private readonly coder: Coder<V>;
  /** By key, oldest first; the newest is the one to wait for. None that is outdated. */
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

  /** This client is about to do `request`. One that only adds a value is none to a computation, which finds that value instead of storing its own. */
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
    // Nobody knows any more what has become of it.
    if (others.length > MOST_A_KEY) this.forget(name, others[0]);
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
      this.tell(computation, () => this.ownCopy(value, bytes));
      return value;
    } catch (error) {
      this.forget(name, computation);
      this.tell(computation, () => {
        throw error;
      });
      throw error;
    }
  }

  private tell(computation: Computation<V>, valueForOne: () => V): void {
    for (const waiting of computation.waiting) {
      try {
        waiting({ value: valueForOne() });
      } catch (error) {
        waiting({ error });
      }
    }
  }

  /** What callers cannot change they may share. */
  private ownCopy(value: V, bytes: Uint8Array | undefined): V {
    if (typeof value !== 'object' || value === null) return value;
    return this.coder.decode(copyOf(bytes ?? this.coder.encode(value)));
  }

  /** The value, with its bytes where they are at hand. */
  private async find(
    { key, produce, lifetime, call }: Wanted<V>,
    computation: Computation<V>,
  ): Promise<{ readonly value: V; readonly bytes?: Uint8Array }> {
    const rest = { timeoutMs: call.timeoutMs };
    const cached = await this.ask({ type: 'get', key, notesMiss: true }, rest);
    if (cached !== undefined && cached.value !== null) return this.found(cached.value);
    const value = await produce();
    // Whoever cannot be asked is not waited for a second time.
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

  /** Undefined when the cache cannot answer, or will not do it. */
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
   * For a computation that somebody else began. When it has not ended in time the key is free for the next caller, and this one gets DEADLINE_EXCEEDED
   * if he has said how long he has. If not, he computes for himself, and takes what comes first.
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
        // Whatever it is that `produce` has thrown.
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
