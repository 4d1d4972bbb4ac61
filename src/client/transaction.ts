/** Implements transactions: atomic operations on keys in one hash slot, built step by step and sent by `execute`. */
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { KeyReply } from '../protocol/replies.js';
import type { KeyRequest, SeenKey } from '../protocol/requests.js';
import { creationFor, type InPlaceRequest } from './default-ttl.js';
import type { IfAnyJson, Typed } from './json-types.js';
import type { Keyspace } from './keyspace.js';
import { checkCallOptions, type Method } from './option-names.js';
import {
  conditionOf,
  checkTimeout,
  expireRequest,
  type ExpireOptions,
  toBigInteger,
  type CallOptions,
  type DeleteOptions,
  type Key,
  type SetOptions,
} from './options.js';
import type { Requester } from './requester.js';

/** A key's state as returned by `inspect`, or undefined if it did not exist. */
export type SeenState = { readonly version: number; readonly endsAtMs: number | null } | undefined;

/** A step that the client has added by itself has no result. */
type Step = readonly [request: KeyRequest, result?: (reply: KeyReply) => unknown];
type AnswerTo<Type extends KeyRequest['type']> = Extract<KeyReply, { readonly type: Type }>;
type WriteOptions = Omit<SetOptions, 'getOld'>;

/**
 * @typeParam Json The same as the client's.
 * @typeParam Results The tuple that `execute` resolves with: one result per step, in order. A step that fails because
 *   of the value that it finds, such as incrementing a non-numeric value, has a DcacheError as its result; the other
 *   steps are still applied.
 */
export class Transaction<V, Results extends readonly unknown[] = [], Json = IfAnyJson<V>> {
  private readonly requester: Requester;
  private readonly keyspace: Keyspace<V>;
  private readonly seen: SeenKey[] = [];
  private readonly steps: Step[] = [];
  /** The signals of the steps, each of which aborts the whole transaction. */
  private readonly signals = new Set<AbortSignal>();
  /** The shortest timeout of a step, which applies unless `execute` has one. */
  private timeoutMs: number | undefined;
  private readonly stepOptions = new Set<unknown>();

  /** @internal */
  constructor(requester: Requester, keyspace: Keyspace<V>) {
    this.requester = requester;
    this.keyspace = keyspace;
  }

  /**
   * Aborts the transaction unless the key is unchanged, including its TTL.
   * @param state The result of `inspect`.
   */
  ifUnchanged(key: Key, state: SeenState): this {
    this.seen.push({ key: this.keyspace.key(key), version: state?.version ?? 0, expiresAtMs: state?.endsAtMs ?? null });
    return this;
  }

  get(key: Key, options?: CallOptions): Transaction<V, [...Results, V | undefined | DcacheError]> {
    this.accept('read', options);
    return this.step({ type: 'get', key: this.keyspace.key(key) }, ({ value }) =>
      value === null ? undefined : this.keyspace.decode(value),
    );
  }

  /** Adds a set. Its result is whether the condition held. */
  set<T = V>(
    key: Key,
    value: V | Typed<Json, T>,
    options: WriteOptions = {},
  ): Transaction<V, [...Results, boolean | DcacheError]> {
    this.accept('set', options);
    const times = { lifetime: this.keyspace.lifetimeOf(options), condition: conditionOf(options) };
    const request = {
      type: 'set',
      key: this.keyspace.key(key),
      value: this.keyspace.encode(value as V),
      returnOld: false,
    } as const;
    return this.step({ ...request, ...times }, ({ applied }) => applied);
  }

  /** Adds a delete. Its result is whether a value existed. */
  delete(key: Key, options: DeleteOptions = {}): Transaction<V, [...Results, boolean | DcacheError]> {
    this.accept('delete', options);
    const condition = conditionOf(options);
    return this.step({ type: 'delete', key: this.keyspace.key(key), condition }, ({ deleted }) => deleted);
  }

  /** Adds an increment. Its result is the new value. */
  increment(
    key: Key,
    by: bigint | number = 1n,
    options?: CallOptions,
  ): Transaction<V, [...Results, bigint | DcacheError]> {
    this.accept('increment', options);
    const request = { type: 'increment', key: this.keyspace.key(key), delta: toBigInteger(by) } as const;
    this.maybeCreate(request);
    return this.step(request, ({ value }) => value);
  }

  /** Adds an append. Its result is the new length of the value in bytes. */
  append(key: Key, value: V, options?: CallOptions): Transaction<V, [...Results, number | DcacheError]> {
    this.accept('append', options);
    const request = { type: 'append', key: this.keyspace.key(key), value: this.keyspace.encode(value) } as const;
    this.maybeCreate(request);
    return this.step(request, ({ valueBytes }) => valueBytes);
  }

  /** Adds an expire. Its result is whether the key existed. */
  expire(key: Key, ttlMs: number, options?: ExpireOptions): Transaction<V, [...Results, boolean | DcacheError]> {
    this.accept('expire', options);
    return this.step(expireRequest(this.keyspace.key(key), { type: 'ttl', ttlMs }, options), ({ applied }) => applied);
  }

  /**
   * Resolves with the results, or with undefined if a watched key has changed, in which case nothing is applied.
   * Rejects, before anything is applied, if the keys are not in the same hash slot or the transaction exceeds about 1
   * MiB.
   */
  async execute(options?: CallOptions): Promise<Results | undefined> {
    // An object that a step has honoured may be passed again.
    if (!this.stepOptions.has(options)) checkCallOptions('execute', options);
    const { seen: unchanged, steps } = this;
    const requests = steps.map(([request]) => request);
    const key = (requests[0] ?? unchanged[0])?.key;
    if (key === undefined)
      throw new DcacheError('INVALID_ARGUMENT', `a transaction has 1 to ${LIMITS.maxTransactionRequests} steps`);
    const request = { type: 'transaction', key, unchanged: [...unchanged], requests } as const;
    const signals = [...new Set([options?.signal ?? [], ...this.signals].flat())];
    const { timeoutMs = this.timeoutMs } = options ?? {};
    const signal = signals.length > 1 ? AbortSignal.any(signals) : signals[0];
    const { replies } = await this.requester.execute(request, { timeoutMs, signal, failFast: options?.failFast });
    // The replies are in the order of the steps.
    return replies?.flatMap((reply, i) => resultsOf(reply, steps[i])) as unknown as Results | undefined;
  }

  private accept(method: Method, options: CallOptions = {}): void {
    checkCallOptions(method, options);
    this.stepOptions.add(options);
    const { signal, timeoutMs } = options;
    if (signal) this.signals.add(signal);
    if (timeoutMs !== undefined) this.timeoutMs = Math.min(this.timeoutMs ?? Infinity, checkTimeout(timeoutMs));
  }

  private maybeCreate(request: InPlaceRequest): void {
    const creation = creationFor(request, this.keyspace.defaultLifetime);
    if (creation !== undefined) this.steps.push([creation]);
  }

  private step<Type extends KeyRequest['type'], Result>(
    request: Extract<KeyRequest, { readonly type: Type }>,
    result: (reply: AnswerTo<Type>) => Result,
  ): Transaction<V, [...Results, Result | DcacheError]> {
    this.steps.push([request, (reply) => result(reply as AnswerTo<Type>)]);
    return this as unknown as Transaction<V, [...Results, Result | DcacheError]>;
  }
}

function resultsOf(reply: KeyReply, step: Step | undefined): readonly unknown[] {
  const result = step?.[1];
  if (result === undefined) return [];
  return [reply.type === 'rejected' ? new DcacheError(reply.code, reply.message) : result(reply)];
}
