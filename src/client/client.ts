/**
 * Implements the client library. Requests made in the same event-loop iteration are batched and sent directly to the
 * key's primary or the Raft leader once the client knows it. Until then any node forwards them.
 *
 * Every request has one of three outcomes, and `DcacheError.outcome` distinguishes the last two:
 * - done: the promise resolves;
 * - definitely not done: it rejects, and `outcome` is 'not-done';
 * - unknown: it rejects, and `outcome` is 'unknown'. A write may have been applied, or may be applied a moment later.
 *   Read the key to find out.
 *
 * Nothing reads a call's arguments once it has settled, because `encodeKey` and `encodeOwned` copy the caller's bytes.
 */
import { randomInt } from 'node:crypto';
import { inspect } from 'node:util';
import { EMPTY_BYTES } from '../base/bytes.js';
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { type RequestOf, ALWAYS, NO_EXPIRY } from '../protocol/requests.js';
import { clearTimeout, nowMs, setTimeout } from '../platform/system/real-timers.js';
import { textGet } from '../service/text-reads.js';
import { countPrefix, flushPrefix, submitEach } from './compound-calls.js';
import { ClientChannels, listenerOf } from './channels.js';
import { bufferCodec, type Codec, decodeReply, kindOf, stringCodec } from './codec.js';
import { GetOrSet } from './computed/get-or-set.js';
import { executeInPlace, type InPlaceRequest } from './default-ttl.js';
import { type ClientEvents, type EventListener, Events } from './events.js';
import type { IfAnyJson, Typed } from './json-types.js';
import { Keyspace } from './keyspace.js';
import { CallDeadline, forEachKey } from './multi-key.js';
import type { NearStatistics } from './near/near-cache.js';
import { NearReads } from './near/near-reads.js';
import { checkCallOptions } from './option-names.js';
import {
  type CallOptions,
  type CheckedClientOptions,
  checkTimeout,
  checkClientOptions,
  type Compute,
  conditionOf,
  type DcacheClientOptions,
  type DeleteOptions,
  encodeKey,
  type ExpireOptions,
  expireRequest,
  type GetOrSetOptions,
  type Key,
  nearCacheBytes,
  type PrefixOptions,
  type SetOptions,
  timeOf,
  toBigInteger,
  withStaleTime,
} from './options.js';
import type { CompoundCall } from './order/call-order.js';
import { asGrouped } from './order/set-groups.js';
import { type ReplyTo, Requester } from './requester.js';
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

/** A client without options stores strings. */
type NeedsNoCodec<V> = string extends V ? [url?: string] : [V] extends [string] ? [url?: string] : [never];

/**
 * A client for a dcache cluster.
 *
 * All methods reject with a DcacheError. INVALID_ARGUMENT, KEY_TOO_LARGE and VALUE_TOO_LARGE mean that the arguments
 * are invalid and nothing was sent. Reads are linearizable: they see every write that completed before they were
 * called. One client's calls on a key take effect in call order, even if the earlier ones have not resolved.
 * @typeParam V The value type, which follows from the codec: `new DcacheClient()` stores strings, `new DcacheClient({
 *   codec: jsonCodec })` JSON values, and `new DcacheClient({ codec: bufferCodec })` bytes.
 * @typeParam Json Derived from V. It lets a client with `jsonCodec` accept and return values of your own types.
 */
export class DcacheClient<V = string, Json = IfAnyJson<V>> {
  private readonly requester: Requester;
  private readonly channels: ClientChannels;
  private readonly keyspace: Keyspace<V>;
  private readonly computed: GetOrSet<V>;
  private readonly near: NearReads<V> | undefined;
  private readonly events = new Events();
  private readonly options: CheckedClientOptions;

  /** Creates a client from options or a URL. It connects on its first request. Throws CONFIG_INVALID. */
  constructor(...url: NeedsNoCodec<V>);
  constructor(options: DcacheClientOptions<V> | undefined);
  constructor(given: DcacheClientOptions<V> | string = {}) {
    const options = typeof given === 'string' ? { url: given } : given;
    const checked = checkClientOptions(options);
    const requester = new Requester(checked, this.events);
    this.requester = requester;
    this.options = checked;
    this.channels = new ClientChannels(requester.connections, checked.dialer, checked.timeoutMs);
    // Without a codec, V cannot be inferred and defaults to string.
    const codec = options.codec ?? (stringCodec as unknown as Codec<V>);
    this.keyspace = new Keyspace(codec, checked);
    this.computed = createGetOrSet(requester, this.keyspace, this.events);
    const maxBytes = nearCacheBytes(options.nearCache);
    const fromText = Object.is(codec, stringCodec) ? (text: string) => text as V : undefined;
    const { decode } = this.keyspace;
    if (maxBytes > 0) this.near = new NearReads({ decode, requester, maxBytes, dialer: checked.dialer, fromText });
    requester.onReplaced = () => {
      this.computed.onPrefixFlush(EMPTY_BYTES);
      this.near?.cache.clear();
    };
    requester.onRequest = (request, isOwn) => {
      if (!isOwn) this.computed.onRequest(request);
      return this.near?.cache.onRequest(request);
    };
  }

  /** Returns the near cache's counters and current size, or undefined if there is no near cache. */
  nearStatistics(): NearStatistics | undefined {
    return this.near?.cache.statistics;
  }

  /** Adds a listener for one of the `ClientEvents`, which begin with the client's first request. */
  on<Name extends keyof ClientEvents>(event: Name, listener: EventListener<Name>): this {
    this.events.on(event, listener);
    return this;
  }

  /** Removes a listener. */
  off<Name extends keyof ClientEvents>(event: Name, listener: EventListener<Name>): this {
    this.events.off(event, listener);
    return this;
  }

  /** Connects if necessary, and resolves once the login is accepted and every partition has answered. */
  async ping(options?: CallOptions): Promise<'PONG'> {
    checkCallOptions('read', options);
    await this.requester.execute({ type: 'count' }, options);
    return 'PONG';
  }

  /**
   * Returns the value of a key, or undefined if it does not exist. A JSON document is read as its text.
   * @typeParam T With `jsonCodec`, here and below: the assumed type of the value, unchecked as with JSON.parse.
   *   Example: `get<User>(key)`.
   */
  get<T = V>(key: Key & Json, options?: CallOptions): Promise<T | undefined>;
  get(key: Key, options?: CallOptions): Promise<V | undefined>;
  get(key: Key, options?: CallOptions): Promise<V | undefined> {
    return this.read(key, options);
  }

  /** Returns the value of a key with its version, for a later `ifVersion`, or undefined if it does not exist. */
  getWithVersion<T = V>(key: Key & Json, options?: CallOptions): Promise<Versioned<T> | undefined>;
  getWithVersion(key: Key, options?: CallOptions): Promise<Versioned<V> | undefined>;
  async getWithVersion(key: Key, options?: CallOptions): Promise<Versioned<V> | undefined> {
    checkCallOptions('read', options);
    if (this.near !== undefined) return this.near.read(this.keyspace.withPrefix(key), options, withVersion);
    const { value, version } = await this.requester.execute(textGet(this.keyspace.key(key)), options);
    return value === null ? undefined : { value: this.keyspace.decode(value), version };
  }

  /** Stores a value. A condition that does not hold is not an error; `applied` reports it. */
  async set<T = V>(key: Key, value: V | Typed<Json, T>, options: SetOptions = {}): Promise<SetResult<V>> {
    checkCallOptions('set', options);
    const { applied, version, old } = await this.requester.execute(this.setRequest(key, value as V, options), options);
    return { applied, version, old: old === null ? undefined : this.keyspace.decode(old) };
  }

  /** Deletes a key and returns whether a value was removed. */
  async delete(key: Key, options: DeleteOptions = {}): Promise<boolean> {
    checkCallOptions('delete', options);
    const condition = conditionOf(options);
    return (await this.requester.execute({ type: 'delete', key: this.keyspace.key(key), condition }, options)).deleted;
  }

  /**
   * Deletes a key. Of several concurrent callers, only one gets the value.
   * @returns The key's value, or undefined if it did not exist or the condition did not hold.
   */
  getAndDelete<T = V>(key: Key & Json, options?: DeleteOptions): Promise<T | undefined>;
  getAndDelete(key: Key, options?: DeleteOptions): Promise<V | undefined>;
  async getAndDelete(key: Key, options?: DeleteOptions): Promise<V | undefined> {
    checkCallOptions('getAndDelete', options);
    const request = {
      type: 'delete',
      key: this.keyspace.key(key),
      condition: conditionOf(options ?? {}),
      returnOld: true,
    } as const;
    const { deleted, old } = await this.requester.execute(request, options);
    return !deleted || old === null || old === undefined ? undefined : this.keyspace.decode(old);
  }

  /**
   * Returns the value of a key and resets its TTL, as a session store does on each request.
   * @param ttlMs The new TTL, as for `expire`.
   */
  getAndExpire<T = V>(key: Key & Json, ttlMs: number, options?: ExpireOptions): Promise<T | undefined>;
  getAndExpire(key: Key, ttlMs: number, options?: ExpireOptions): Promise<V | undefined>;
  async getAndExpire(key: Key, ttlMs: number, options?: ExpireOptions): Promise<V | undefined> {
    checkCallOptions('getAndExpire', options);
    const request = {
      returnValue: true,
      ...expireRequest(this.keyspace.key(key), { type: 'ttl', ttlMs }, options),
    } as const;
    const { value } = await this.requester.execute(request, options);
    return value === null || value === undefined ? undefined : this.keyspace.decode(value);
  }

  /**
   * Returns an inclusive byte range of a value, or undefined if the key does not exist. Negative offsets count from the
   * end, where -1 is the last byte. The result is bytes regardless of the codec.
   */
  async getRange(key: Key, first: number, last: number, options?: CallOptions): Promise<Buffer | undefined> {
    checkCallOptions('read', options);
    const request = { type: 'get', key: this.keyspace.key(key), range: { first, last } } as const;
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
    checkCallOptions('setRange', options);
    const bytes = typeof value === 'string' ? stringCodec.encode(value) : bufferCodec.encode(Buffer.from(value));
    const request = { type: 'overwrite', key: this.keyspace.key(key), offset, value: bytes } as const;
    return (await this.changeInPlace(request, options)).valueBytes;
  }

  async exists(key: Key, options?: CallOptions): Promise<boolean> {
    return (await this.inspect(key, options)) !== undefined;
  }

  /** Returns a key's metadata without its value, or undefined if it does not exist. */
  async inspect(key: Key, options?: CallOptions): Promise<KeyState | undefined> {
    checkCallOptions('read', options);
    const reply = await this.requester.execute({ type: 'inspect', key: this.keyspace.key(key) }, options);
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
    const request = expireRequest(this.keyspace.key(key), { type: 'ttl', ttlMs }, options);
    return (await this.requester.execute(request, options)).applied;
  }

  /**
   * Works like `expire`, with an absolute expiry time: a Date or ms since the Unix epoch. A time in the past expires
   * the key immediately.
   */
  async expireAt(key: Key, time: Date | number, options: ExpireOptions = {}): Promise<boolean> {
    checkCallOptions('expireAt', options);
    const request = expireRequest(this.keyspace.key(key), { type: 'until', atMs: timeOf(time) }, options);
    return (await this.requester.execute(request, options)).applied;
  }

  /**
   * Removes a key's TTL.
   * @returns Whether the key existed and had a TTL.
   */
  async persist(key: Key, options?: CallOptions): Promise<boolean> {
    checkCallOptions('persist', options);
    return (await this.requester.execute(expireRequest(this.keyspace.key(key), NO_EXPIRY, options), options)).changed;
  }

  /**
   * Adds to a signed 64-bit decimal integer; a missing key counts as 0. The value is stored as decimal text regardless
   * of the codec. Rejects with INVALID_ARGUMENT, and changes nothing, if the value is not such an integer or the sum
   * overflows.
   * @param by A bigint or a safe integer (Number.isSafeInteger).
   */
  async increment(key: Key, by: bigint | number = 1n, options?: CallOptions): Promise<bigint> {
    checkCallOptions('increment', options);
    const request = { type: 'increment', key: this.keyspace.key(key), delta: toBigInteger(by) } as const;
    return (await this.changeInPlace(request, options)).value;
  }

  /** Works like `increment`, but subtracts. */
  async decrement(key: Key, by: bigint | number = 1n, options?: CallOptions): Promise<bigint> {
    checkCallOptions('decrement', options);
    return this.increment(key, -toBigInteger(by), options);
  }

  /**
   * Adds to a decimal number, exactly to 17 decimal places; a missing key counts as 0. The value is stored as decimal
   * text regardless of the codec. Rejects like `increment`.
   * @param by A number, or a string for values that a number cannot represent exactly.
   * @returns The sum as a string.
   */
  async add(key: Key, by: number | string, options?: CallOptions): Promise<string> {
    checkCallOptions('add', options);
    return (await this.changeInPlace({ type: 'add', key: this.keyspace.key(key), delta: String(by) }, options)).value;
  }

  /**
   * Starts a transaction, whose operations are applied atomically: no client sees a partial result, whatever fails. All
   * keys must be in the same hash slot, as keys with the same hash tag in braces are.
   *
   *   const [left] = (await client.transaction().increment('{shop}stock', -1).append('{shop}log', 'sold').execute()) ?? [];
   */
  transaction(): Transaction<V> {
    return new Transaction(this.requester, this.keyspace);
  }

  /**
   * Appends bytes to a value; a missing key counts as empty.
   * @param value Its encoded bytes are appended, so the codec must be able to decode the concatenation. That holds for
   *   strings and Buffers, but not for JSON.
   * @returns The new length of the value in bytes.
   */
  async append(key: Key, value: V, options?: CallOptions): Promise<number> {
    checkCallOptions('append', options);
    const request = { type: 'append', key: this.keyspace.key(key), value: this.keyspace.encode(value) } as const;
    return (await this.changeInPlace(request, options)).valueBytes;
  }

  /**
   * Returns the values of the keys in order, with undefined for missing keys. Each key is read independently.
   * `timeoutMs` covers the whole call; without it, the call continues as long as replies keep arriving.
   */
  mget<T = V>(keys: Iterable<Key & Json>, options?: CallOptions): Promise<(T | undefined)[]>;
  mget(keys: Iterable<Key>, options?: CallOptions): Promise<(V | undefined)[]>;
  async mget(keys: Iterable<Key>, options?: CallOptions): Promise<(V | undefined)[]> {
    checkCallOptions('read', options);
    const list = listOf('keys', keys);
    return this.forKeys('mget', list.length, list[0], options, (time) => {
      // Reads through the near cache are not ordered before later writes.
      if (this.near !== undefined) return forEachKey(list, (key) => time.run((rest) => this.get(key, rest)));
      return submitEach(this.requester, list, {
        effect: 'reads',
        keyOf: (key) => this.keyspace.tryWithPrefix(key),
        submit: (key, compound) => time.run((rest) => this.read(key, rest, compound)),
      });
    });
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
    options: Pick<SetOptions, 'ttlMs' | 'keepTtl' | keyof CallOptions> = {},
  ): Promise<number[]> {
    checkCallOptions('mset', options);
    const list = listOf('entries', entries);
    let isShort = false;
    return this.forKeys('mset', list.length, list[0]?.[0], options, (time) =>
      submitEach(this.requester, list, {
        effect: 'creates',
        extendsWave: () => isShort && this.requester.connections.groupsSets,
        keyOf: (entry) => this.keyspace.tryWithPrefix(entry?.[0]),
        submit: async (entry, compound) => {
          if (!isIterable(entry))
            throw new DcacheError('INVALID_ARGUMENT', `an entry is ${kindOf(entry)}; it must be [key, value]`);
          const [key, value] = entry;
          const request = asGrouped(this.setRequest(key, value as V, options));
          isShort = request.value.length <= LIMITS.borrowedValueBytes;
          return (await time.run((rest) => this.requester.execute(request, rest, compound))).version;
        },
      }),
    );
  }

  /**
   * Deletes several keys, each independently. Rejects like `mset`.
   * @returns For each key, whether it existed.
   */
  async mdel(keys: Iterable<Key>, options?: DeleteOptions): Promise<boolean[]> {
    checkCallOptions('mdel', options);
    const list = listOf('keys', keys);
    return this.forKeys('mdel', list.length, list[0], options, (time) =>
      submitEach(this.requester, list, {
        effect: 'deletes',
        keyOf: (key) => this.keyspace.tryWithPrefix(key),
        submit: async (key, compound) => {
          const request = {
            type: 'delete',
            key: this.keyspace.key(key),
            condition: conditionOf(options ?? {}),
          } as const;
          return (await time.run((rest) => this.requester.execute(request, rest, compound))).deleted;
        },
      }),
    );
  }

  /**
   * Iterates over the keys with a prefix and their values, in unspecified order. A key that exists throughout the scan
   * is returned at least once; one that is set or deleted meanwhile may or may not be. Each value is one that the key
   * had during the scan. JSON documents are read as their text. A collection ends the scan with WRONG_TYPE, unless
   * `skipCollections` is set.
   */
  scan(options: ScanOptions & BytesKeys): AsyncIterableIterator<ScanItem<Buffer, V>>;
  scan(options?: ScanOptions): AsyncIterableIterator<ScanItem<string, V>>;
  async *scan(options: ScanOptions & Partial<BytesKeys> = {}): AsyncIterableIterator<ScanItem<string | Buffer, V>> {
    checkCallOptions('scan', options);
    const prefix = this.keyspace.prefixOf(options);
    for await (const entry of scanEntries(this.requester, { ...options, prefix }, true)) {
      const { version, ttlMs } = entry;
      yield {
        key: keyOf(this.keyspace.withoutPrefix(entry.key), options),
        value: this.keyspace.decode(entry.value),
        version,
        ttlMs,
      };
    }
  }

  /** Iterates over the keys with a prefix, with the same guarantees as `scan`. */
  keys(options: ScanOptions & BytesKeys): AsyncIterableIterator<Buffer>;
  keys(options?: ScanOptions): AsyncIterableIterator<string>;
  async *keys(options: ScanOptions & Partial<BytesKeys> = {}): AsyncIterableIterator<string | Buffer> {
    checkCallOptions('scan', options);
    const prefix = this.keyspace.prefixOf(options);
    for await (const entry of scanEntries(this.requester, { ...options, prefix }, false))
      yield keyOf(this.keyspace.withoutPrefix(entry.key), options);
  }

  /** Returns the number of keys. With a prefix it scans them, and `timeoutMs` works as for `mget`. */
  async count(options: PrefixOptions = {}): Promise<number> {
    checkCallOptions('count', options);
    const prefix = this.keyspace.prefixOf(options);
    if (prefix.length > 0)
      return this.requester.traceCall({ operation: 'count' }, options, (call) =>
        countPrefix(this.requester, prefix, call),
      );
    return (await this.requester.execute({ type: 'count' }, options)).keys;
  }

  /**
   * Removes every key. With a prefix it scans for those keys and deletes them one by one, and `timeoutMs` works as for
   * `mget`.
   * @returns The number of keys removed.
   */
  async flush(options: PrefixOptions = {}): Promise<number> {
    checkCallOptions('flush', options);
    const prefix = this.keyspace.prefixOf(options);
    if (prefix.length === 0) return (await this.requester.execute({ type: 'flush' }, options)).removed;
    this.computed.onPrefixFlush(prefix);
    return this.requester.traceCall({ operation: 'flush' }, options, (call) =>
      flushPrefix(this.requester, prefix, call),
    );
  }

  /**
   * Returns the value of a key. If it does not exist or cannot be decoded, calls `produce`, and stores and returns the
   * result. Concurrent callers on one client that miss the same key share one `produce` call, and each gets its own
   * object. Among several clients, the first to store wins and all get its value. Rejects with whatever `produce`
   * throws, or with INVALID_ARGUMENT if its result cannot be encoded.
   *
   * If the cache is unavailable or refuses the value, callers still get the result of `produce`. The value is not
   * stored if the key has been written since `produce` began, because it may be based on stale data.
   * @param options `timeoutMs` applies to each request. Without `computeTimeoutMs`, it also limits the wait for the
   *   `produce` of another caller or process, which then fails with DEADLINE_EXCEEDED.
   */
  getOrSet(key: Key, produce: Compute<V>, options?: GetOrSetOptions): Promise<V>;
  getOrSet<T>(key: Key, produce: Compute<Typed<Json, T>>, options?: GetOrSetOptions): Promise<T>;
  async getOrSet(key: Key, produce: Compute<V>, options: GetOrSetOptions = {}): Promise<V> {
    checkCallOptions('getOrSet', options);
    const { staleMs = 0, computeOnce = this.options.computeOnce, timeoutMs } = options;
    const lifetime = withStaleTime(this.keyspace.lifetimeOf(options), staleMs);
    const computeTimeoutMs = checkTimeout(options.computeTimeoutMs ?? this.options.computeTimeoutMs);
    const bytes = this.keyspace.key(key);
    const set = { type: 'set', key: bytes, value: EMPTY_BYTES, lifetime, condition: ALWAYS, returnOld: false } as const;
    const checkedMs = this.requester.check(set, options);
    const maxWaitMs = timeoutMs !== undefined && options.computeTimeoutMs === undefined ? checkedMs : Infinity;
    this.requester.expedite(bytes);
    // A near copy does not tell whether it is stale.
    const nearRead = staleMs === 0 ? this.tryNearRead(key, options) : undefined;
    if (nearRead !== undefined && !(nearRead instanceof Promise)) return nearRead.value;
    const signal = options.signal ?? undefined;
    // Awaiting the promise takes fewer microtasks than returning it.
    return await this.requester.traceCall({ operation: 'getOrSet', key: bytes }, undefined, () =>
      this.computed.run({
        key: bytes,
        lifetime,
        staleMs,
        timeoutMs,
        computeOnce,
        computeTimeoutMs,
        maxWaitMs,
        produce,
        signal,
        nearRead,
      }),
    );
  }

  /**
   * Publishes a value to all subscribers of a channel on any node, whether they use this library or a Redis client.
   * Messages are not stored. Await any writes that the message announces before publishing it.
   * @returns The number of subscribers.
   */
  async publish<T = V>(channel: Key, value: V | Typed<Json, T>, options?: CallOptions): Promise<number> {
    checkCallOptions('publish', options);
    this.requester.failsFast(options);
    return this.channels.publish(encodeKey(channel), this.keyspace.encode(value as V), options);
  }

  /**
   * Calls `listener` with each value published on a channel, or, with `{ pattern: 'news:*' }`, on all matching
   * channels.
   * @param onMissed Called after each reconnect, once during an outage that outlasts the client's timeout, and for a
   *   message that cannot be decoded.
   * @param options They apply until the subscription is active.
   * @returns An unsubscribe function, once the subscription is active.
   */
  async subscribe<T = V>(
    channel: Key | { readonly pattern: Key },
    listener: (value: T, channel: string) => void,
    onMissed: (why: DcacheError) => void = () => undefined,
    options?: CallOptions,
  ): Promise<() => Promise<void>> {
    checkCallOptions('read', options);
    return this.channels.listen(
      listenerOf(channel, onMissed, (data, name) => listener(this.keyspace.decode(data) as unknown as T, name)),
      options,
    );
  }

  /**
   * Stops accepting calls, waits for those in progress until their deadlines at most, and disconnects. It waits for the
   * computations of `getOrSet` for their `computeTimeoutMs`, and then aborts them. Idempotent.
   */
  close(): Promise<void> {
    this.channels.close();
    this.near?.cache.close();
    return this.requester.close(this.computed.close());
  }

  /** Describes the client to loggers, without its credentials, connections and cached values. */
  toJSON(): { readonly endpoints: readonly string[] } {
    return this.requester.toJSON();
  }

  /** @internal */
  [inspect.custom](): string {
    return `DcacheClient ${inspect(this.toJSON())}`;
  }

  /** Closes the client at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  private async read(key: Key, options?: CallOptions, compound?: CompoundCall): Promise<V | undefined> {
    checkCallOptions('read', options);
    if (this.near !== undefined) return this.near.read(this.keyspace.withPrefix(key), options, identity);
    const { value } = await this.requester.execute(textGet(this.keyspace.key(key)), options, compound);
    return value === null ? undefined : this.keyspace.decode(value);
  }

  private tryNearRead(key: Key, options: CallOptions): Versioned<V> | undefined | Promise<Versioned<V> | undefined> {
    if (this.near === undefined || this.requester.isUnavailable) return undefined;
    try {
      const found = this.near.read(this.keyspace.withPrefix(key), options, withVersion, true);
      return found instanceof Promise ? found.catch(missed) : found;
    } catch {
      return missed();
    }
  }

  private changeInPlace<Request extends InPlaceRequest>(
    request: Request,
    options?: CallOptions,
  ): Promise<ReplyTo<Request>> {
    return executeInPlace(this.requester, request, this.keyspace.defaultLifetime, options);
  }

  /** Runs a call on many keys under one deadline and one trace. */
  private forKeys<Result>(
    operation: string,
    stepCount: number,
    firstKey: unknown,
    options: CallOptions | undefined,
    work: (time: CallDeadline<CallOptions>) => Promise<Result>,
  ): Promise<Result> {
    const { requester } = this;
    const first = this.keyspace.tryWithPrefix(firstKey);
    const key = typeof first === 'string' ? Buffer.from(first) : first;
    return requester.traceCall({ operation, key, stepCount }, options, async (call) =>
      work(new CallDeadline(call, requester.timeoutMs)),
    );
  }

  private setRequest(key: Key, value: V, options: SetOptions): RequestOf<'set'> {
    return {
      type: 'set',
      key: this.keyspace.key(key),
      value: this.keyspace.encode(value),
      lifetime: this.keyspace.lifetimeOf(options),
      condition: conditionOf(options),
      returnOld: options.getOld === true,
    };
  }
}

function createGetOrSet<V>(requester: Requester, { encode, decode }: Keyspace<V>, events: Events): GetOrSet<V> {
  // With a short timeout, waiting for a claim would turn into polling.
  const claimTimeoutMs = Math.max(requester.timeoutMs, LIMITS.defaultRequestTimeoutMs);
  return new GetOrSet({
    execute: (request, timeoutMs) => requester.executeOwn(request, timeoutMs),
    executeUnordered: (request, timeoutMs = claimTimeoutMs) => requester.executeUnordered(request, timeoutMs),
    encode,
    decode,
    onError: (error) => events.emit('error', error),
    lastClaimId: randomInt(2 ** 48 - 1),
    nowMs,
    after: (delayMs, task, isAwaited) => {
      const timer = setTimeout(task, delayMs);
      if (!isAwaited) timer.unref();
      return () => clearTimeout(timer);
    },
  });
}

/** Lets `getOrSet` continue with a normal read, which handles every cause of an error. */
function missed(): undefined {
  return undefined;
}

function identity<V>(value: V | undefined): V | undefined {
  return value;
}

function withVersion<V>(value: V | undefined, version: number): Versioned<V> | undefined {
  return value === undefined ? undefined : { value, version };
}

/** A string does not count, since iterating over its characters is never intended. */
function isIterable(items: unknown): boolean {
  return typeof items === 'object' && items !== null && Symbol.iterator in items;
}

function listOf<T>(what: string, items: Iterable<T>): T[] {
  if (isIterable(items)) return [...items];
  throw new DcacheError(
    'INVALID_ARGUMENT',
    `the ${what} are ${kindOf(items)}; they must be an array or another iterable`,
  );
}
