/**
 * The client library. Requests made in one turn of the event loop travel together, straight to the node that leads once the
 * client knows it; any node takes them there if need be.
 *
 * Every request has one of three outcomes, and `DcacheError.outcome` keeps the last two apart:
 * - done: the promise resolves;
 * - definitely not done: it rejects, `outcome` is 'not-done';
 * - unknown: it rejects, `outcome` is 'unknown'. A write may be done, or be done a moment later. Read the key to find out.
 */
import { queueMicrotask } from '../system/real-timers.js';
import { EMPTY_BYTES } from '../base/bytes.js';
import { asDcacheError, DcacheError } from '../base/errors.js';
import { ALWAYS } from '../store/requests.js';
import { ClientChannels, listenerOf } from './channels.js';
import { bufferCodec, type Codec, decodeReply, kindOf, stringCodec } from './codec.js';
import { GetOrSet } from './get-or-set.js';
import type { IfAnyJson, Typed } from './json-types.js';
import type { LossEvent } from './loss-watch.js';
import { CallTime, forEachKey } from './multi-key.js';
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
  wholeBigInt,
} from './options.js';
import { Requester } from './requester.js';
import { type BytesKeys, keyOf, scanEntries, type ScanItem, type ScanOptions } from './scan.js';
import { Transaction } from './transaction.js';

/** A value and its version, which grows with every change of the value and is never used twice for a key. */
export interface Versioned<V> {
  readonly value: V;
  readonly version: number;
}

export interface SetResult<V> {
  /** False when the condition did not hold; nothing has changed then. */
  readonly applied: boolean;
  /** Version of the value that the key has now, 0 when it does not exist. */
  readonly version: number;
  /** The value before; undefined when there was none or it was not asked for. */
  readonly old: V | undefined;
}

export interface KeyState {
  readonly version: number;
  readonly valueBytes: number;
  /** Time left in ms, null when the key lives for ever. */
  readonly ttlMs: number | null;
  /** When it ends, in ms since 1970; null when it lives for ever. */
  readonly endsAtMs: number | null;
}

type ComputedOptions = Pick<SetOptions, 'ttlMs' | 'timeoutMs' | 'signal'>;

/**
 * @typeParam V type of the values, which follows from the codec: `new DcacheClient()` keeps strings,
 * `new DcacheClient({ codec: jsonCodec })` what JSON can say, `new DcacheClient({ codec: bufferCodec })` bytes.
 * @typeParam Json follows from V; it lets clients of `jsonCodec` take and give values of your own types.
 *
 * All methods reject with a DcacheError. INVALID_ARGUMENT, KEY_TOO_LARGE and VALUE_TOO_LARGE mean that the arguments are
 * wrong and nothing was sent. Reads are linearizable: they see every write that was done before they were called.
 */
export class DcacheClient<V = string, Json = IfAnyJson<V>> {
  private readonly requester: Requester;
  private readonly channels: ClientChannels;
  private readonly codec: Codec<V>;
  private readonly computed: GetOrSet<V>;
  private readonly near: NearReads<V> | undefined;
  private readonly lossListeners = new Set<(loss: LossEvent) => void>();

  /** Connects with the first request. Throws CONFIG_INVALID. */
  constructor(options: DcacheClientOptions<V> = {}) {
    const checked = checkClientOptions(options);
    this.channels = new ClientChannels(checked.endpoints, checked.dialer, checked.timeoutMs);
    this.requester = new Requester(checked, (loss) => {
      for (const listener of [...this.lossListeners]) {
        try {
          listener(loss);
        } catch (error) {
          // It is the program's, as if the listener had been called by itself: neither the client nor other listeners are to suffer from it.
          queueMicrotask(() => {
            throw error;
          });
        }
      }
    });
    // Without a codec there is nothing to infer V from, so that it is its default, string.
    this.codec = options.codec ?? (stringCodec as unknown as Codec<V>);
    const coder = { encode: (value: V) => this.encode(value), decode: (bytes: Uint8Array) => this.decode(bytes) };
    this.computed = new GetOrSet(this.requester, coder);
    const maxBytes = nearCacheBytes(options.nearCache);
    const ofText = Object.is(this.codec, stringCodec) ? (text: string) => text as V : undefined;
    const { requester } = this;
    if (maxBytes > 0) this.near = new NearReads({ ...coder, requester, maxBytes, dialer: checked.dialer, ofText });
    requester.onRequest = (request) => {
      this.computed.onRequest(request);
      return this.near?.cache.onRequest(request);
    };
  }

  /** What the near cache has done, and holds; undefined without one. */
  nearStatistics(): NearStatistics | undefined {
    return this.near?.cache.statistics;
  }

  /**
   * Calls `listener` when the cluster has lost data: a loss was declared after more nodes than the code can bear had lost what they held, or all
   * nodes were started anew, or went back to what their disks had. From then on keys may be missing that were never deleted, or be older. Told while the client is connected, that is
   * from its first request on; a loss from before is not.
   */
  on(event: 'loss', listener: (loss: LossEvent) => void): this {
    checkEvent(event);
    this.lossListeners.add(listener);
    return this;
  }

  /** Takes a listener away. */
  off(event: 'loss', listener: (loss: LossEvent) => void): this {
    checkEvent(event);
    this.lossListeners.delete(listener);
    return this;
  }

  /**
   * The value of a key, undefined when it does not exist.
   * @typeParam T with `jsonCodec`, here and below: what the value is believed to be, as with JSON.parse. `get<User>(key)`
   */
  get<T = V>(key: Key & Json, options?: CallOptions): Promise<T | undefined>;
  get(key: Key, options?: CallOptions): Promise<V | undefined>;
  async get(key: Key, options?: CallOptions): Promise<V | undefined> {
    if (this.near !== undefined) return this.near.read(key, options, asItIs);
    const { value } = await this.requester.execute({ type: 'get', key: encodeKey(key) }, options);
    return value === null ? undefined : this.decode(value);
  }

  /** The value of a key with its version, for a later `ifVersion`; undefined when it does not exist. */
  getWithVersion<T = V>(key: Key & Json, options?: CallOptions): Promise<Versioned<T> | undefined>;
  getWithVersion(key: Key, options?: CallOptions): Promise<Versioned<V> | undefined>;
  async getWithVersion(key: Key, options?: CallOptions): Promise<Versioned<V> | undefined> {
    if (this.near !== undefined) return this.near.read(key, options, withVersion);
    const { value, version } = await this.requester.execute({ type: 'get', key: encodeKey(key) }, options);
    return value === null ? undefined : { value: this.decode(value), version };
  }

  /** Stores a value. A condition that does not hold is no error: `applied` says so. */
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

  /** Whether a value was removed. */
  async delete(key: Key, options: DeleteOptions = {}): Promise<boolean> {
    checkCallOptions('delete', options);
    const condition = conditionOf(options);
    return (await this.requester.execute({ type: 'delete', key: encodeKey(key), condition }, options)).deleted;
  }

  /** Deletes a key. @returns the value that it had, undefined when it did not exist: of several callers one gets it. */
  getAndDelete<T = V>(key: Key & Json, options?: CallOptions): Promise<T | undefined>;
  getAndDelete(key: Key, options?: CallOptions): Promise<V | undefined>;
  async getAndDelete(key: Key, options?: CallOptions): Promise<V | undefined> {
    const request = { type: 'delete', key: encodeKey(key), condition: ALWAYS, returnOld: true } as const;
    const { old } = await this.requester.execute(request, options);
    return old === null || old === undefined ? undefined : this.decode(old);
  }

  /** The value of a key, which lives on for so long from now: what sessions do with each request. @param ttlMs as for `expire` */
  getAndExpire<T = V>(key: Key & Json, ttlMs: number, options?: CallOptions): Promise<T | undefined>;
  getAndExpire(key: Key, ttlMs: number, options?: CallOptions): Promise<V | undefined>;
  async getAndExpire(key: Key, ttlMs: number, options?: CallOptions): Promise<V | undefined> {
    const lifetime = { type: 'ttl', ttlMs } as const;
    const request = { type: 'expire', key: encodeKey(key), lifetime, returnValue: true } as const;
    const { value } = await this.requester.execute(request, options);
    return value === null || value === undefined ? undefined : this.decode(value);
  }

  /**
   * A part of a value, both ends included; negative places count from its end, -1 is the last byte. Undefined when the key does not exist.
   * Bytes, whatever the codec.
   */
  async getRange(key: Key, first: number, last: number, options?: CallOptions): Promise<Buffer | undefined> {
    const request = { type: 'get', key: encodeKey(key), range: { first, last } } as const;
    const { value } = await this.requester.execute(request, options);
    return value === null ? undefined : decodeReply(bufferCodec, value);
  }

  /**
   * Writes over a part of a value, from the byte at `offset` on; bytes that are missing before it become 0. A missing key counts as empty.
   * @param value text, which is written as UTF-8, or bytes. @returns length of the value now, in bytes.
   */
  async setRange(key: Key, offset: number, value: string | Uint8Array, options?: CallOptions): Promise<number> {
    const bytes = typeof value === 'string' ? stringCodec.encode(value) : bufferCodec.encode(Buffer.from(value));
    const request = { type: 'overwrite', key: encodeKey(key), offset, value: bytes } as const;
    return (await this.requester.execute(request, options)).valueBytes;
  }

  async exists(key: Key, options?: CallOptions): Promise<boolean> {
    return (await this.inspect(key, options)) !== undefined;
  }

  /** What there is to know about a key without its value, undefined when it does not exist. */
  async inspect(key: Key, options?: CallOptions): Promise<KeyState | undefined> {
    const reply = await this.requester.execute({ type: 'inspect', key: encodeKey(key) }, options);
    if (!reply.found) return undefined;
    const { version, valueBytes, ttlMs, expiresAtMs: endsAtMs } = reply;
    return { version, valueBytes, ttlMs, endsAtMs };
  }

  /** Time that a key has left in ms, null when it lives for ever, undefined when it does not exist. */
  async ttl(key: Key, options?: CallOptions): Promise<number | null | undefined> {
    return (await this.inspect(key, options))?.ttlMs;
  }

  /**
   * Gives a key a time to live from now on.
   * @param ttlMs a whole number of ms, from 1 to about 100 years. To remove a key now, delete it.
   * @returns whether the key was there, and the condition held.
   */
  async expire(key: Key, ttlMs: number, options: ExpireOptions = {}): Promise<boolean> {
    checkCallOptions('expire', options);
    const request = { type: 'expire', key: encodeKey(key), lifetime: { type: 'ttl', ttlMs } } as const;
    const conditions = options.onlyIf === undefined ? {} : { conditions: [options.onlyIf] };
    const { applied, changed } = await this.requester.execute({ ...request, ...conditions }, options);
    // Nodes of release 0.1.0 tell only whether the end is another one now.
    return applied || changed;
  }

  /** As `expire`, with the time at which the key is to end: a Date, or ms since 1970. One that is over ends it at once. */
  async expireAt(key: Key, time: Date | number, options: ExpireOptions = {}): Promise<boolean> {
    checkCallOptions('expire', options);
    const lifetime = { type: 'until', atMs: timeOf(time) } as const;
    const conditions = options.onlyIf === undefined ? {} : { conditions: [options.onlyIf] };
    const request = { type: 'expire', key: encodeKey(key), lifetime, ...conditions } as const;
    return (await this.requester.execute(request, options)).applied;
  }

  /** Lets a key live for ever. @returns whether it was there and had a time to live. */
  async persist(key: Key, options?: CallOptions): Promise<boolean> {
    const lifetime = { type: 'forever' } as const;
    return (await this.requester.execute({ type: 'expire', key: encodeKey(key), lifetime }, options)).changed;
  }

  /**
   * Adds to a decimal 64-bit signed integer; a missing key counts as 0. The value is kept as decimal text, whatever the codec.
   * Rejects with INVALID_ARGUMENT, and changes nothing, when the value is no such integer or the sum does not fit.
   * @param by a bigint, or a whole number that is exact (Number.isSafeInteger).
   */
  async increment(key: Key, by: bigint | number = 1n, options?: CallOptions): Promise<bigint> {
    const request = { type: 'increment', key: encodeKey(key), delta: wholeBigInt(by) } as const;
    return (await this.requester.execute(request, options)).value;
  }

  /** `increment` the other way. */
  async decrement(key: Key, by: bigint | number = 1n, options?: CallOptions): Promise<bigint> {
    return this.increment(key, -wholeBigInt(by), options);
  }

  /**
   * Adds to a decimal number, exactly to 17 places; a missing key counts as 0. The value is kept as decimal text, whatever the codec.
   * Rejects as `increment` does.
   * @param by a number, or text for what a number is not exact for. @returns the sum as text.
   */
  async add(key: Key, by: number | string, options?: CallOptions): Promise<string> {
    return (await this.requester.execute({ type: 'add', key: encodeKey(key), delta: String(by) }, options)).value;
  }

  /**
   * Several operations that happen at once, or not at all: nobody sees a part of them, whatever fails. For keys of one slot, which keys with the
   * same part in braces are.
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
   * Adds bytes at the end of a value; a missing key counts as empty.
   * @param value the encoded bytes are added, so that the codec has to make sense of the two behind one another, as strings and
   * Buffers do and JSON does not.
   * @returns length of the value now, in bytes.
   */
  async append(key: Key, value: V, options?: CallOptions): Promise<number> {
    const request = { type: 'append', key: encodeKey(key), value: this.encode(value) } as const;
    return (await this.requester.execute(request, options)).valueBytes;
  }

  /**
   * The values of keys, in their order, undefined where there is none. Each key is read for itself. `timeoutMs` is for all of them; left out, the
   * call takes as long as it has to while keys are answered.
   */
  mget<T = V>(keys: Iterable<Key & Json>, options?: CallOptions): Promise<(T | undefined)[]>;
  mget(keys: Iterable<Key>, options?: CallOptions): Promise<(V | undefined)[]>;
  async mget(keys: Iterable<Key>, options?: CallOptions): Promise<(V | undefined)[]> {
    const time = new CallTime(options, this.requester.timeoutMs);
    return forEachKey(listOf('keys', keys), (key) => time.run((rest) => this.get(key, rest)));
  }

  /**
   * Sets keys, each atomically and for itself: others can see some of them set and some not yet.
   * Rejects with a DcacheBatchError that says which failed; the others are set then. `timeoutMs` as for `mget`.
   * @param entries pairs, such as a Map. @returns versions, in the order of the entries.
   */
  async mset<T = V>(
    entries: Iterable<readonly [Key, V | Typed<Json, T>]>,
    options?: Pick<SetOptions, 'ttlMs' | 'keepTtl' | 'timeoutMs' | 'signal'>,
  ): Promise<number[]> {
    const time = new CallTime(options, this.requester.timeoutMs);
    const results = await forEachKey(listOf('entries', entries), ([key, value]) =>
      time.run((rest) => this.set(key, value, rest)),
    );
    return results.map(({ version }) => version);
  }

  /** Deletes keys, each for itself. @returns for each whether it was there. Rejects as `mset` does. */
  async mdel(keys: Iterable<Key>, options?: CallOptions): Promise<boolean[]> {
    const time = new CallTime(options, this.requester.timeoutMs);
    return forEachKey(listOf('keys', keys), (key) => time.run((rest) => this.delete(key, rest)));
  }

  /**
   * Keys of a prefix with their values, in no order that you may rely on. A key that is there all the time comes at least once,
   * one that is set or deleted meanwhile may come or not; each value is one that the key had meanwhile.
   */
  scan(options: ScanOptions & BytesKeys): AsyncIterableIterator<ScanItem<Buffer, V>>;
  scan(options?: ScanOptions): AsyncIterableIterator<ScanItem<string, V>>;
  async *scan(options: ScanOptions & Partial<BytesKeys> = {}): AsyncIterableIterator<ScanItem<string | Buffer, V>> {
    for await (const entry of scanEntries(this.requester, options, true)) {
      const { version, ttlMs } = entry;
      yield { key: keyOf(entry, options), value: this.decode(entry.value), version, ttlMs };
    }
  }

  /** Keys of a prefix; otherwise as `scan`. */
  keys(options: ScanOptions & BytesKeys): AsyncIterableIterator<Buffer>;
  keys(options?: ScanOptions): AsyncIterableIterator<string>;
  async *keys(options: ScanOptions & Partial<BytesKeys> = {}): AsyncIterableIterator<string | Buffer> {
    for await (const entry of scanEntries(this.requester, options, false)) yield keyOf(entry, options);
  }

  /** How many keys there are. */
  async count(options?: CallOptions): Promise<number> {
    return (await this.requester.execute({ type: 'count' }, options)).keys;
  }

  /** Removes every key of the whole cache. @returns how many there were. */
  async flush(options?: CallOptions): Promise<number> {
    return (await this.requester.execute({ type: 'flush' }, options)).removed;
  }

  /**
   * The value of a key or, when it does not exist, what `produce` makes, which is stored. Callers of one client that miss the same
   * key at the same time share one `produce`, and each gets an object of his own. Of several clients the first to store wins, and all get its value.
   * Rejects with what `produce` throws; nothing is stored then.
   *
   * While the cache cannot be asked, and when it does not take the value, callers get what `produce` has made. A value is not stored when
   * anybody has written to the key since `produce` began, since it may be made of what there was before.
   * @param options `timeoutMs` is for each request, and for waiting for a `produce` that another caller has begun: DEADLINE_EXCEEDED then. Without it a
   * caller who has waited for the client's `timeoutMs` calls his own `produce`, too.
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
   * Tells all who listen to a channel, at whichever node, by this library or by Redis' clients. @returns how many they are. Nothing is kept. Wait for the
   * writes that it tells of first.
   */
  async publish<T = V>(channel: Key, value: V | Typed<Json, T>): Promise<number> {
    return this.channels.publish(encodeKey(channel), this.encode(value as V));
  }

  /**
   * Calls `listener` with each value that is published on a channel, or with `{ pattern: 'news:*' }` on all channels whose names fit.
   * @param onMissed called when something may have been missed since the connection was lost for a moment, or could not be read
   * @returns when it listens, what ends that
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

  /** Accepts nothing more, waits for what is under way (no longer than its deadlines), and disconnects. Idempotent. */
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

function asItIs<V>(value: V | undefined): V | undefined {
  return value;
}

function withVersion<V>(value: V | undefined, version: number): Versioned<V> | undefined {
  return value === undefined ? undefined : { value, version };
}

/** From JavaScript anything may come. */
function checkEvent(event: string): void {
  if (event !== 'loss')
    throw new DcacheError('INVALID_ARGUMENT', `there is no event "${event}"; the only event is "loss"`);
}

/** A string is an iterable too, of its letters, which nobody means. */
function listOf<T>(what: string, items: Iterable<T>): T[] {
  if (typeof items === 'object' && items !== null && Symbol.iterator in items) return [...items];
  throw new DcacheError(
    'INVALID_ARGUMENT',
    `the ${what} are ${kindOf(items)}; they must be an array or another iterable`,
  );
}
