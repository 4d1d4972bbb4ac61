/**
 * Implements the client library. Requests made in the same event-loop iteration are batched and sent directly to the
 * key's primary or the Raft leader once the client knows it. Until then any node forwards them.
 *
 * Every request has one of three outcomes, and `DcacheError.outcome` distinguishes the last two:
 * - done: the promise resolves;
 * - definitely not done: it rejects, and `outcome` is 'not-done';
 * - unknown: it rejects, and `outcome` is 'unknown'. A write may have been applied, or may be applied a moment later.
 *   Read the key to find out.
 */
import { EMPTY_BYTES } from '../base/bytes.js';
import { asDcacheError, DcacheError } from '../base/errors.js';
import { ALWAYS } from '../core/store/requests.js';
import { queueMicrotask } from '../platform/system/real-timers.js';
import { ClientChannels, listenerOf } from './channels.js';
import { bufferCodec, type Codec, decodeReply, kindOf, stringCodec } from './codec.js';
import { GetOrSet } from './get-or-set.js';
import type { IfAnyJson, Typed } from './json-types.js';
import type { LossEvent } from './loss-watch.js';
import { CallDeadline, forEachKey } from './multi-key.js';
import type { NearStatistics } from './near/near-cache.js';
import { NearReads } from './near/near-reads.js';
import { checkCallOptions } from './option-names.js';
import {
  type CallOptions,
  checkClientOptions,
  conditionOf,
  type DcacheClientOptions,
  type DeleteOptions,
  encodeKey,
  type ExpireOptions,
  type Key,
  lifetimeOf,
  nearCacheBytes,
  type SetOptions,
  timeOf,
  toBigInteger,
} from './options.js';
import { Requester } from './requester.js';
import { type BytesKeys, keyOf, scanEntries, type ScanItem, type ScanOptions } from './scan.js';
import { Transaction } from './transaction.js';

/** A value and its version. The version increases with every change of the value and is never reused for a key. */
export interface Versioned<V> {
  readonly value: V;
  readonly version: number;
}

export interface SetResult<V> {
  /** False if the condition did not hold, in which case nothing was changed. */
  readonly applied: boolean;
  /** The key's current version, or 0 if it does not exist. */
  readonly version: number;
  /** The previous value, or undefined if there was none or it was not requested. */
  readonly old: V | undefined;
}

export interface KeyState {
  readonly version: number;
  readonly valueBytes: number;
  /** The remaining TTL in ms, or null if the key does not expire. */
  readonly ttlMs: number | null;
  /** The expiry time in ms since the Unix epoch, or null if the key does not expire. */
  readonly endsAtMs: number | null;
}

type ComputedOptions = Pick<SetOptions, 'ttlMs' | 'timeoutMs' | 'signal'>;

/**
 * A client for a dcache cluster.
 *
 * All methods reject with a DcacheError. INVALID_ARGUMENT, KEY_TOO_LARGE and VALUE_TOO_LARGE mean that the arguments
 * are invalid and nothing was sent. Reads are linearizable: they see every write that completed before they were
 * called.
 * @typeParam V The value type, which follows from the codec: `new DcacheClient()` stores strings, `new DcacheClient({
 *   codec: jsonCodec })` JSON values, and `new DcacheClient({ codec: bufferCodec })` bytes.
 * @typeParam Json Derived from V. It lets a client with `jsonCodec` accept and return values of your own types.
 */
export class DcacheClient<V = string, Json = IfAnyJson<V>> {
  private readonly requester: Requester;
  private readonly channels: ClientChannels;
  private readonly codec: Codec<V>;
  private readonly computed: GetOrSet<V>;
  private readonly near: NearReads<V> | undefined;
  private readonly lossListeners = new Set<(loss: LossEvent) => void>();

  /** Creates a client, which connects on its first request. Throws CONFIG_INVALID. */
  constructor(options: DcacheClientOptions<V> = {}) {
    const checked = checkClientOptions(options);
    this.channels = new ClientChannels(checked.endpoints, checked.dialer, checked.timeoutMs);
    this.requester = new Requester(checked, (loss) => {
      for (const listener of [...this.lossListeners]) {
        try {
          listener(loss);
        } catch (error) {
          // The application's error is thrown as an uncaught exception, so that it affects neither the client nor other
          // listeners.
          queueMicrotask(() => {
            throw error;
          });
        }
      }
    });
    // Without a codec, V cannot be inferred and defaults to string.
    this.codec = options.codec ?? (stringCodec as unknown as Codec<V>);
    const serializer = { encode: (value: V) => this.encode(value), decode: (bytes: Uint8Array) => this.decode(bytes) };
    this.computed = new GetOrSet(this.requester, serializer);
    const maxBytes = nearCacheBytes(options.nearCache);
    const fromText = Object.is(this.codec, stringCodec) ? (text: string) => text as V : undefined;
    const { requester } = this;
    if (maxBytes > 0)
      this.near = new NearReads({ ...serializer, requester, maxBytes, dialer: checked.dialer, fromText });
    requester.onRequest = (request) => {
      this.computed.onRequest(request);
      return this.near?.cache.onRequest(request);
    };
  }

  /** Returns the near cache's counters and current size, or undefined if there is no near cache. */
  nearStatistics(): NearStatistics | undefined {
    return this.near?.cache.statistics;
  }

  /**
   * Calls `listener` when the cluster has lost data: a loss was declared after more nodes lost their data than the
   * erasure code tolerates, or all nodes restarted empty, or they rolled back to the state on their disks. Afterwards,
   * keys that were never deleted may be missing or have older values. Losses are reported only while the client is
   * connected, that is, from its first request on.
   */
  on(event: 'loss', listener: (loss: LossEvent) => void): this {
    checkEvent(event);
    this.lossListeners.add(listener);
    return this;
  }

  /** Removes a listener. */
  off(event: 'loss', listener: (loss: LossEvent) => void): this {
    checkEvent(event);
    this.lossListeners.delete(listener);
    return this;
  }

  /**
   * Returns the value of a key, or undefined if it does not exist.
   * @typeParam T With `jsonCodec`, here and below: the assumed type of the value, unchecked as with JSON.parse.
   *   Example: `get<User>(key)`.
   */
  get<T = V>(key: Key & Json, options?: CallOptions): Promise<T | undefined>;
  get(key: Key, options?: CallOptions): Promise<V | undefined>;
  async get(key: Key, options?: CallOptions): Promise<V | undefined> {
    if (this.near !== undefined) return this.near.read(key, options, identity);
    const { value } = await this.requester.execute({ type: 'get', key: encodeKey(key) }, options);
    return value === null ? undefined : this.decode(value);
  }

  /** Returns the value of a key with its version, for a later `ifVersion`, or undefined if it does not exist. */
  getWithVersion<T = V>(key: Key & Json, options?: CallOptions): Promise<Versioned<T> | undefined>;
  getWithVersion(key: Key, options?: CallOptions): Promise<Versioned<V> | undefined>;
  async getWithVersion(key: Key, options?: CallOptions): Promise<Versioned<V> | undefined> {
    if (this.near !== undefined) return this.near.read(key, options, withVersion);
    const { value, version } = await this.requester.execute({ type: 'get', key: encodeKey(key) }, options);
    return value === null ? undefined : { value: this.decode(value), version };
  }

  /** Stores a value. A condition that does not hold is not an error; `applied` reports it. */
  async set<T = V>(key: Key, value: V | Typed<Json, T>, options: SetOptions = {}): Promise<SetResult<V>> {
    checkCallOptions('set', options);
    const { applied, version, old } = await this.requester.execute(
      {
        type: 'set',
        key: encodeKey(key),
        value: this.encode(value as V),
        lifetime: lifetimeOf(options),
        condition: conditionOf(options),
        returnOld: options.getOld === true,
      },
      options,
    );
    return { applied, version, old: old === null ? undefined : this.decode(old) };
  }

  /** Deletes a key and returns whether a value was removed. */
  async delete(key: Key, options: DeleteOptions = {}): Promise<boolean> {
    checkCallOptions('delete', options);
    const condition = conditionOf(options);
    return (await this.requester.execute({ type: 'delete', key: encodeKey(key), condition }, options)).deleted;
  }

  /**
   * Deletes a key. Of several concurrent callers, only one gets the value.
   * @returns The key's value, or undefined if it did not exist.
   */
  getAndDelete<T = V>(key: Key & Json, options?: CallOptions): Promise<T | undefined>;
  getAndDelete(key: Key, options?: CallOptions): Promise<V | undefined>;
  async getAndDelete(key: Key, options?: CallOptions): Promise<V | undefined> {
    const request = { type: 'delete', key: encodeKey(key), condition: ALWAYS, returnOld: true } as const;
    const { old } = await this.requester.execute(request, options);
    return old === null || old === undefined ? undefined : this.decode(old);
  }

  /**
   * Returns the value of a key and resets its TTL, as a session store does on each request.
   * @param ttlMs The new TTL, as for `expire`.
   */
  getAndExpire<T = V>(key: Key & Json, ttlMs: number, options?: CallOptions): Promise<T | undefined>;
  getAndExpire(key: Key, ttlMs: number, options?: CallOptions): Promise<V | undefined>;
  async getAndExpire(key: Key, ttlMs: number, options?: CallOptions): Promise<V | undefined> {
    const lifetime = { type: 'ttl', ttlMs } as const;
    const request = { type: 'expire', key: encodeKey(key), lifetime, returnValue: true } as const;
    const { value } = await this.requester.execute(request, options);
    return value === null || value === undefined ? undefined : this.decode(value);
  }

  /**
   * Returns an inclusive byte range of a value, or undefined if the key does not exist. Negative offsets count from the
   * end, where -1 is the last byte. The result is bytes regardless of the codec.
   */
  async getRange(key: Key, first: number, last: number, options?: CallOptions): Promise<Buffer | undefined> {
    const request = { type: 'get', key: encodeKey(key), range: { first, last } } as const;
    const { value } = await this.requester.execute(request, options);
    return value === null ? undefined : decodeReply(bufferCodec, value);
  }

  /**
   * Overwrites part of a value, starting at byte `offset`. Any gap before it is filled with zero bytes. A missing key
   * counts as empty.
   * @param value Text, which is written as UTF-8, or bytes.
   * @returns The new length of the value in bytes.
   */
  async setRange(key: Key, offset: number, value: string | Uint8Array, options?: CallOptions): Promise<number> {
    const bytes = typeof value === 'string' ? stringCodec.encode(value) : bufferCodec.encode(Buffer.from(value));
    const request = { type: 'overwrite', key: encodeKey(key), offset, value: bytes } as const;
    return (await this.requester.execute(request, options)).valueBytes;
  }

  async exists(key: Key, options?: CallOptions): Promise<boolean> {
    return (await this.inspect(key, options)) !== undefined;
  }

  /** Returns a key's metadata without its value, or undefined if it does not exist. */
  async inspect(key: Key, options?: CallOptions): Promise<KeyState | undefined> {
    const reply = await this.requester.execute({ type: 'inspect', key: encodeKey(key) }, options);
    if (!reply.found) return undefined;
    const { version, valueBytes, ttlMs, expiresAtMs: endsAtMs } = reply;
    return { version, valueBytes, ttlMs, endsAtMs };
  }

  /** Returns a key's remaining TTL in ms, null if it does not expire, or undefined if it does not exist. */
  async ttl(key: Key, options?: CallOptions): Promise<number | null | undefined> {
    return (await this.inspect(key, options))?.ttlMs;
  }

  /**
   * Sets a key's TTL, counted from now.
   * @param ttlMs An integer number of ms, from 1 to about 100 years. To remove a key immediately, delete it.
   * @returns Whether the key existed and the condition held.
   */
  async expire(key: Key, ttlMs: number, options: ExpireOptions = {}): Promise<boolean> {
    checkCallOptions('expire', options);
    const request = { type: 'expire', key: encodeKey(key), lifetime: { type: 'ttl', ttlMs } } as const;
    const conditions = options.onlyIf === undefined ? {} : { conditions: [options.onlyIf] };
    const { applied, changed } = await this.requester.execute({ ...request, ...conditions }, options);
    // Nodes of release 0.1.0 report only whether the expiry time has changed.
    return applied || changed;
  }

  /**
   * Works like `expire`, with an absolute expiry time: a Date or ms since the Unix epoch. A time in the past expires
   * the key immediately.
   */
  async expireAt(key: Key, time: Date | number, options: ExpireOptions = {}): Promise<boolean> {
    checkCallOptions('expire', options);
    const lifetime = { type: 'until', atMs: timeOf(time) } as const;
    const conditions = options.onlyIf === undefined ? {} : { conditions: [options.onlyIf] };
    const request = { type: 'expire', key: encodeKey(key), lifetime, ...conditions } as const;
    return (await this.requester.execute(request, options)).applied;
  }

  /**
   * Removes a key's TTL.
   * @returns Whether the key existed and had a TTL.
   */
  async persist(key: Key, options?: CallOptions): Promise<boolean> {
    const lifetime = { type: 'forever' } as const;
    return (await this.requester.execute({ type: 'expire', key: encodeKey(key), lifetime }, options)).changed;
  }

  /**
   * Adds to a signed 64-bit decimal integer; a missing key counts as 0. The value is stored as decimal text regardless
   * of the codec. Rejects with INVALID_ARGUMENT, and changes nothing, if the value is not such an integer or the sum
   * overflows.
   * @param by A bigint or a safe integer (Number.isSafeInteger).
   */
  async increment(key: Key, by: bigint | number = 1n, options?: CallOptions): Promise<bigint> {
    const request = { type: 'increment', key: encodeKey(key), delta: toBigInteger(by) } as const;
    return (await this.requester.execute(request, options)).value;
  }

  /** Works like `increment`, but subtracts. */
  async decrement(key: Key, by: bigint | number = 1n, options?: CallOptions): Promise<bigint> {
    return this.increment(key, -toBigInteger(by), options);
  }

  /**
   * Adds to a decimal number, exactly to 17 decimal places; a missing key counts as 0. The value is stored as decimal
   * text regardless of the codec. Rejects like `increment`.
   * @param by A number, or a string for values that a number cannot represent exactly.
   * @returns The sum as a string.
   */
  async add(key: Key, by: number | string, options?: CallOptions): Promise<string> {
    return (await this.requester.execute({ type: 'add', key: encodeKey(key), delta: String(by) }, options)).value;
  }

  /**
   * Starts a transaction, whose operations are applied atomically: no client sees a partial result, whatever fails. All
   * keys must be in the same hash slot, as keys with the same hash tag in braces are.
   *
   *   const [left] = (await client.transaction().increment('{shop}stock', -1).append('{shop}log', 'sold').execute()) ?? [];
   */
  transaction(): Transaction<V> {
    const { requester } = this;
    return new Transaction({
      requester,
      encode: (value: V) => this.encode(value),
      decode: (bytes: Uint8Array) => this.decode(bytes),
    });
  }

  /**
   * Appends bytes to a value; a missing key counts as empty.
   * @param value Its encoded bytes are appended, so the codec must be able to decode the concatenation. That holds for
   *   strings and Buffers, but not for JSON.
   * @returns The new length of the value in bytes.
   */
  async append(key: Key, value: V, options?: CallOptions): Promise<number> {
    const request = { type: 'append', key: encodeKey(key), value: this.encode(value) } as const;
    return (await this.requester.execute(request, options)).valueBytes;
  }

  /**
   * Returns the values of the keys in order, with undefined for missing keys. Each key is read independently.
   * `timeoutMs` covers the whole call; without it, the call continues as long as replies keep arriving.
   */
  mget<T = V>(keys: Iterable<Key & Json>, options?: CallOptions): Promise<(T | undefined)[]>;
  mget(keys: Iterable<Key>, options?: CallOptions): Promise<(V | undefined)[]>;
  async mget(keys: Iterable<Key>, options?: CallOptions): Promise<(V | undefined)[]> {
    const time = new CallDeadline(options, this.requester.timeoutMs);
    return forEachKey(listOf('keys', keys), (key) => time.run((rest) => this.get(key, rest)));
  }

  /**
   * Sets several keys. Each write is atomic, but the call as a whole is not: other clients can see some keys set before
   * others. Rejects with a DcacheBatchError that lists the failed keys; the rest are set. `timeoutMs` works as for
   * `mget`.
   * @param entries Key-value pairs, such as a Map.
   * @returns The versions, in the order of the entries.
   */
  async mset<T = V>(
    entries: Iterable<readonly [Key, V | Typed<Json, T>]>,
    options?: Pick<SetOptions, 'ttlMs' | 'keepTtl' | 'timeoutMs' | 'signal'>,
  ): Promise<number[]> {
    const time = new CallDeadline(options, this.requester.timeoutMs);
    const results = await forEachKey(listOf('entries', entries), ([key, value]) =>
      time.run((rest) => this.set(key, value, rest)),
    );
    return results.map(({ version }) => version);
  }

  /**
   * Deletes several keys, each independently. Rejects like `mset`.
   * @returns For each key, whether it existed.
   */
  async mdel(keys: Iterable<Key>, options?: CallOptions): Promise<boolean[]> {
    const time = new CallDeadline(options, this.requester.timeoutMs);
    return forEachKey(listOf('keys', keys), (key) => time.run((rest) => this.delete(key, rest)));
  }

  /**
   * Iterates over the keys with a prefix and their values, in unspecified order. A key that exists throughout the scan
   * is returned at least once; one that is set or deleted meanwhile may or may not be. Each value is one that the key
   * had during the scan.
   */
  scan(options: ScanOptions & BytesKeys): AsyncIterableIterator<ScanItem<Buffer, V>>;
  scan(options?: ScanOptions): AsyncIterableIterator<ScanItem<string, V>>;
  async *scan(options: ScanOptions & Partial<BytesKeys> = {}): AsyncIterableIterator<ScanItem<string | Buffer, V>> {
    for await (const entry of scanEntries(this.requester, options, true)) {
      const { version, ttlMs } = entry;
      yield { key: keyOf(entry, options), value: this.decode(entry.value), version, ttlMs };
    }
  }

  /** Iterates over the keys with a prefix, with the same guarantees as `scan`. */
  keys(options: ScanOptions & BytesKeys): AsyncIterableIterator<Buffer>;
  keys(options?: ScanOptions): AsyncIterableIterator<string>;
  async *keys(options: ScanOptions & Partial<BytesKeys> = {}): AsyncIterableIterator<string | Buffer> {
    for await (const entry of scanEntries(this.requester, options, false)) yield keyOf(entry, options);
  }

  /** Returns the number of keys. */
  async count(options?: CallOptions): Promise<number> {
    return (await this.requester.execute({ type: 'count' }, options)).keys;
  }

  /**
   * Removes every key in the whole cache.
   * @returns The number of keys removed.
   */
  async flush(options?: CallOptions): Promise<number> {
    return (await this.requester.execute({ type: 'flush' }, options)).removed;
  }

  /**
   * Returns the value of a key. If it does not exist, calls `produce`, and stores and returns the result. Concurrent
   * callers on one client that miss the same key share one `produce` call, and each gets its own object. Among several
   * clients, the first to store wins and all get its value. Rejects with whatever `produce` throws, in which case
   * nothing is stored.
   *
   * If the cache is unavailable or refuses the value, callers still get the result of `produce`. The value is not
   * stored if the key has been written since `produce` began, because it may be based on stale data.
   * @param options `timeoutMs` applies to each request, and to waiting for another caller's `produce`, which then fails
   *   with DEADLINE_EXCEEDED. Without it, a caller that has waited for the client's `timeoutMs` also calls its own
   *   `produce`.
   */
  getOrSet(key: Key, produce: () => V | Promise<V>, options?: ComputedOptions): Promise<V>;
  getOrSet<T>(key: Key, produce: () => Typed<Json, T> | Promise<Typed<Json, T>>, options?: ComputedOptions): Promise<T>;
  async getOrSet(key: Key, produce: () => V | Promise<V>, options: ComputedOptions = {}): Promise<V> {
    checkCallOptions('set', options);
    const lifetime = lifetimeOf(options);
    const bytes = encodeKey(key);
    const request = {
      type: 'set',
      key: bytes,
      value: EMPTY_BYTES,
      lifetime,
      condition: ALWAYS,
      returnOld: false,
    } as const;
    this.requester.check(request, options);
    const near = this.near && (await this.near.read(key, options, withVersion, true));
    if (near !== undefined) return near.value;
    return this.computed.run({ key: bytes, produce, lifetime, call: options });
  }

  /**
   * Publishes a value to all subscribers of a channel on any node, whether they use this library or a Redis client.
   * Messages are not stored. Await any writes that the message announces before publishing it.
   * @returns The number of subscribers.
   */
  async publish<T = V>(channel: Key, value: V | Typed<Json, T>): Promise<number> {
    return this.channels.publish(encodeKey(channel), this.encode(value as V));
  }

  /**
   * Calls `listener` with each value published on a channel, or, with `{ pattern: 'news:*' }`, on all matching
   * channels.
   * @param onMissed Called if messages may have been missed during a brief disconnect, or a message could not be
   *   decoded.
   * @returns An unsubscribe function, once the subscription is active.
   */
  async subscribe<T = V>(
    channel: Key | { readonly pattern: Key },
    listener: (value: T, channel: string) => void,
    onMissed: (why: DcacheError) => void = () => undefined,
  ): Promise<() => Promise<void>> {
    return this.channels.listen(
      listenerOf(channel, onMissed, (data, name) => listener(this.decode(data) as unknown as T, name)),
    );
  }

  /** Stops accepting requests, waits for those in flight until their deadlines at most, and disconnects. Idempotent. */
  close(): Promise<void> {
    this.channels.close();
    this.near?.cache.close();
    return this.requester.close();
  }

  private encode(value: V): Uint8Array {
    try {
      return this.codec.encode(value);
    } catch (error) {
      if (error instanceof DcacheError) throw error;
      throw new DcacheError('INVALID_ARGUMENT', `the value cannot be encoded: ${asDcacheError(error).message}`, {
        cause: error,
      });
    }
  }

  private decode(bytes: Uint8Array): V {
    try {
      return decodeReply(this.codec, bytes);
    } catch (error) {
      const reason = asDcacheError(error).message;
      throw new DcacheError('VALUE_UNREADABLE', `the value exists but cannot be decoded: ${reason}`, {
        cause: error,
      });
    }
  }
}

function identity<V>(value: V | undefined): V | undefined {
  return value;
}

function withVersion<V>(value: V | undefined, version: number): Versioned<V> | undefined {
  return value === undefined ? undefined : { value, version };
}

/** Validates the event name, since JavaScript callers can pass anything. */
function checkEvent(event: string): void {
  if (event !== 'loss')
    throw new DcacheError('INVALID_ARGUMENT', `there is no event "${event}"; the only event is "loss"`);
}

/** Converts an iterable to an array. A string is rejected, since iterating over its characters is never intended. */
function listOf<T>(what: string, items: Iterable<T>): T[] {
  if (typeof items === 'object' && items !== null && Symbol.iterator in items) return [...items];
  throw new DcacheError(
    'INVALID_ARGUMENT',
    `the ${what} are ${kindOf(items)}; they must be an array or another iterable`,
  );
}
