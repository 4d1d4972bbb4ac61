/** Implements transactions: atomic operations on keys in one hash slot, built step by step and sent by `execute`. */
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { ALWAYS, type KeyReply, type KeyRequest, type SeenKey } from '../core/store/requests.js';
import type { IfAnyJson, Typed } from './json-types.js';
import { checkCallOptions } from './option-names.js';
import {
  conditionOf,
  encodeKey,
  lifetimeOf,
  toBigInteger,
  type CallOptions,
  type DeleteOptions,
  type Key,
  type SetOptions,
} from './options.js';
import type { Requester } from './requester.js';

/** A key's state as returned by `inspect`, or undefined if it did not exist. */
export type SeenState = { readonly version: number; readonly endsAtMs: number | null } | undefined;

interface TransactionDeps<V> {
  readonly requester: Requester;
  readonly encode: (value: V) => Uint8Array;
  readonly decode: (bytes: Uint8Array) => V;
}

type Step = readonly [request: KeyRequest, result: (reply: KeyReply) => unknown];
type AnswerTo<Type extends KeyRequest['type']> = Extract<KeyReply, { readonly type: Type }>;
type WriteOptions = Omit<SetOptions, keyof CallOptions | 'getOld'>;

/**
 * @typeParam Json The same as the client's.
 * @typeParam Results The tuple that `execute` resolves with: one result per step, in order. A step that fails because
 *   of the value that it finds, such as incrementing a non-numeric value, has a DcacheError as its result; the other
 *   steps are still applied.
 */
export class Transaction<V, Results extends readonly unknown[] = [], Json = IfAnyJson<V>> {
  private readonly parts: TransactionDeps<V>;
  private readonly seen: SeenKey[] = [];
  private readonly steps: Step[] = [];

  constructor(parts: TransactionDeps<V>) {
    this.parts = parts;
  }

  /**
   * Aborts the transaction unless the key is unchanged, including its TTL.
   * @param state The result of `inspect`.
   */
  ifUnchanged(key: Key, state: SeenState): this {
    this.seen.push({ key: encodeKey(key), version: state?.version ?? 0, expiresAtMs: state?.endsAtMs ?? null });
    return this;
  }

  get(key: Key): Transaction<V, [...Results, V | undefined | DcacheError]> {
    return this.step({ type: 'get', key: encodeKey(key) }, ({ value }) =>
      value === null ? undefined : this.parts.decode(value),
    );
  }

  /** Adds a set. Its result is whether the condition held. */
  set<T = V>(
    key: Key,
    value: V | Typed<Json, T>,
    options: WriteOptions = {},
  ): Transaction<V, [...Results, boolean | DcacheError]> {
    checkCallOptions('set', options);
    const times = { lifetime: lifetimeOf(options), condition: conditionOf(options) };
    const request = {
      type: 'set',
      key: encodeKey(key),
      value: this.parts.encode(value as V),
      returnOld: false,
    } as const;
    return this.step({ ...request, ...times }, ({ applied }) => applied);
  }

  /** Adds a delete. Its result is whether a value existed. */
  delete(
    key: Key,
    options: Pick<DeleteOptions, 'ifVersion'> = {},
  ): Transaction<V, [...Results, boolean | DcacheError]> {
    const condition = options.ifVersion === undefined ? ALWAYS : conditionOf(options);
    return this.step({ type: 'delete', key: encodeKey(key), condition }, ({ deleted }) => deleted);
  }

  /** Adds an increment. Its result is the new value. */
  increment(key: Key, by: bigint | number = 1n): Transaction<V, [...Results, bigint | DcacheError]> {
    return this.step({ type: 'increment', key: encodeKey(key), delta: toBigInteger(by) }, ({ value }) => value);
  }

  /** Adds an append. Its result is the new length of the value in bytes. */
  append(key: Key, value: V): Transaction<V, [...Results, number | DcacheError]> {
    const request = { type: 'append', key: encodeKey(key), value: this.parts.encode(value) } as const;
    return this.step(request, ({ valueBytes }) => valueBytes);
  }

  /** Adds an expire. Its result is whether the key existed. */
  expire(key: Key, ttlMs: number): Transaction<V, [...Results, boolean | DcacheError]> {
    return this.step(
      { type: 'expire', key: encodeKey(key), lifetime: { type: 'ttl', ttlMs } },
      ({ applied }) => applied,
    );
  }

  /**
   * Resolves with the results, or with undefined if a watched key has changed, in which case nothing is applied.
   * Rejects, before anything is applied, if the keys are not in the same hash slot or the transaction exceeds about 1
   * MiB.
   */
  async execute(options?: CallOptions): Promise<Results | undefined> {
    const { seen: unchanged, steps } = this;
    const requests = steps.map(([request]) => request);
    const key = (requests[0] ?? unchanged[0])?.key;
    if (key === undefined)
      throw new DcacheError('INVALID_ARGUMENT', `a transaction has 1 to ${LIMITS.maxTransactionRequests} steps`);
    const request = { type: 'transaction', key, unchanged, requests } as const;
    const { replies } = await this.parts.requester.execute(request, options);
    // The replies are in the order of the steps.
    return replies?.map((reply, i) => resultOf(reply, steps[i])) as unknown as Results | undefined;
  }

  private step<Type extends KeyRequest['type'], Result>(
    request: Extract<KeyRequest, { readonly type: Type }>,
    result: (reply: AnswerTo<Type>) => Result,
  ): Transaction<V, [...Results, Result | DcacheError]> {
    this.steps.push([request, (reply) => result(reply as AnswerTo<Type>)]);
    return this as unknown as Transaction<V, [...Results, Result | DcacheError]>;
  }
}

function resultOf(reply: KeyReply, step: Step | undefined): unknown {
  return reply.type === 'rejected' ? new DcacheError(reply.code, reply.message) : step?.[1](reply);
}
