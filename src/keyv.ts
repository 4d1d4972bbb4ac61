/**
 * Defines `dcache/keyv`, a Keyv store. It implements the adapter contract of Keyv 5, which cache-manager uses and Keyv 6
 * accepts. It imports the client from its index, so that the bundles of both entry points share its classes.
 */
import { EventEmitter } from 'node:events';
import { LIMITS } from './base/limits.js';
import {
  type DcacheBatchError,
  DcacheClient,
  type DcacheClientOptions,
  type JsonValue,
  type SetOptions,
} from './client/index.js';

/** The default of Keyv 5. Keyv 6 has none, but `clear` must never remove the keys of other applications. */
const DEFAULT_NAMESPACE = 'keyv';
/** Limits the requests that one `hasMany` has in flight. */
const HAS_CONCURRENCY = 512;

type Outcome<Result> = PromiseSettledResult<Result>;

export type KeyvDcacheOptions = Omit<DcacheClientOptions, 'codec'>;

export interface KeyvDcacheEntry {
  readonly key: string;
  readonly value: string;
  /** The TTL in ms. */
  readonly ttl?: number | undefined;
}

/**
 * Stores the entries of one Keyv instance under `namespace::key`. Its methods reject with a DcacheError, and Keyv
 * decides whether its caller sees that. A multi-key call rejects only if all keys fail; otherwise the failed keys get
 * `undefined` or `false`, and the store emits `error`. That event needs no listener.
 */
export class KeyvDcache extends EventEmitter {
  /** Keyv 5 offers `iterator` only for a fixed list of dialects. */
  readonly opts = { dialect: 'redis', url: '' };
  /** Keyv sets this. Keyv 6 does so only if the property exists. */
  namespace: string | undefined = undefined;
  readonly client: DcacheClient;
  private readonly ownsClient: boolean;
  private isInKeyv6 = false;

  /** @param source A URL, the options of a new client, or a client that `disconnect` leaves open. */
  constructor(source: string | KeyvDcacheOptions | DcacheClient | DcacheClient<JsonValue> = {}) {
    super();
    // The store reads and writes only strings, which a JSON client also preserves.
    if (isClient(source)) this.client = source as DcacheClient;
    else this.client = new DcacheClient(typeof source === 'string' ? { url: source } : source);
    this.ownsClient = this.client !== source;
    this.client.on('error', this.onError);
  }

  /**
   * The store declares none of the capabilities of Keyv 6. Only that version asks for them, and it needs another result
   * from `deleteMany` than Keyv 5.
   */
  get capabilities(): undefined {
    this.isInKeyv6 = true;
    return undefined;
  }

  /** @typeParam Value Keyv's contract requires it, here and below. Values are always the strings that were set. */
  get<Value = string>(key: string): Promise<Value | undefined>;
  async get(key: string): Promise<string | undefined> {
    try {
      return await this.client.get(this.keyOf(key));
    } catch (error) {
      // Keyv 5 turns a failed get into a miss without any event.
      this.onError(error);
      throw error;
    }
  }

  getMany<Value = string>(keys: readonly string[]): Promise<(Value | undefined)[]>;
  async getMany(keys: readonly string[]): Promise<(string | undefined)[]> {
    return this.resultsOf(await outcomesOf(this.client.mget(keys.map((key) => this.keyOf(key)))));
  }

  /** @param ttl The TTL in ms. Without one, or with 0, the client's `defaultTtlMs` applies. */
  async set(key: string, value: string, ttl?: number): Promise<boolean> {
    return (await this.client.set(this.keyOf(key), value, expiryOf(ttl))).applied;
  }

  setMany(entries: readonly KeyvDcacheEntry[]): Promise<boolean[]>;
  /** Keyv 5 declares no result, although it returns the result to its caller. */
  setMany(entries: readonly KeyvDcacheEntry[]): Promise<void>;
  async setMany(entries: readonly KeyvDcacheEntry[]): Promise<boolean[] | void> {
    const byTtl = new Map<number | undefined, Map<string, string>>();
    // Grouping changes the order, so only the last entry of each key is kept.
    for (const { key, value, ttl } of new Map(entries.map((entry) => [entry.key, entry])).values())
      byTtl.set(ttl, (byTtl.get(ttl) ?? new Map<string, string>()).set(this.keyOf(key), value));
    const outcomes = await Promise.all(
      Array.from(byTtl, ([ttl, group]) => outcomesOf(this.client.mset(group, expiryOf(ttl)))),
    );
    const versions = this.resultsOf(outcomes.flat());
    const keys = [...byTtl.values()].flatMap((group) => [...group.keys()]);
    const stored = new Set(keys.filter((_, i) => versions[i] !== undefined));
    return entries.map(({ key }) => stored.has(this.keyOf(key)));
  }

  async has(key: string): Promise<boolean> {
    return this.client.exists(this.keyOf(key));
  }

  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    const outcomes: Outcome<boolean>[] = [];
    for (let at = 0; at < keys.length; at += HAS_CONCURRENCY)
      outcomes.push(...(await Promise.allSettled(keys.slice(at, at + HAS_CONCURRENCY).map((key) => this.has(key)))));
    return this.resultsOf(outcomes).map(Boolean);
  }

  async delete(key: string): Promise<boolean> {
    return this.client.delete(this.keyOf(key));
  }

  /** Deletes the keys, and returns whether all of them existed. Keyv 6 gets that result for each key instead. */
  deleteMany(keys: readonly string[]): Promise<boolean>;
  async deleteMany(keys: readonly string[]): Promise<boolean | boolean[]> {
    const outcomes = await outcomesOf(this.client.mdel(keys.map((key) => this.keyOf(key))));
    const existed = this.resultsOf(outcomes).map(Boolean);
    return this.isInKeyv6 ? existed : existed.every(Boolean);
  }

  /** Deletes the keys of the namespace. */
  async clear(): Promise<void> {
    await this.client.flush({ prefix: prefixOf(this.namespace) });
  }

  /** Iterates over a namespace, with the guarantees of the client's `scan`. A collection is no entry of Keyv. */
  async *iterator(namespace = this.namespace): AsyncGenerator<[key: string, value: string], void> {
    const prefix = prefixOf(namespace);
    for await (const { key, value } of this.client.scan({ prefix, skipCollections: true }))
      yield [key.slice(prefix.length), value];
  }

  /** Closes the client, if the store has created it. */
  async disconnect(): Promise<void> {
    this.client.off('error', this.onError);
    if (this.ownsClient) await this.client.close();
  }

  private keyOf(key: string): string {
    return prefixOf(this.namespace) + key;
  }

  /** Returns `undefined` for each failed key, and reports the first failure. Throws that if all keys have failed. */
  private resultsOf<Result>(outcomes: readonly Outcome<Result>[]): (Result | undefined)[] {
    const failure = outcomes.find((outcome) => outcome.status === 'rejected');
    if (failure !== undefined) {
      if (outcomes.every(({ status }) => status === 'rejected')) throw failure.reason;
      this.onError(failure.reason);
    }
    return outcomes.map((outcome) => (outcome.status === 'fulfilled' ? outcome.value : undefined));
  }

  private readonly onError = (error: unknown): void => {
    try {
      this.emit('error', error);
    } catch (thrown) {
      // An emitter without listeners throws the error, as Keyv 6 does. One failed node must not end the process.
      if (thrown !== error) throw thrown;
    }
  };
}

export default KeyvDcache;

/** Tests for methods, because a client from another copy of the package has another class. */
function isClient(source: unknown): source is DcacheClient | DcacheClient<JsonValue> {
  return typeof source === 'object' && source !== null && 'getWithVersion' in source && 'mdel' in source;
}

/** Returns the outcome of each key of a multi-key call. The failed keys share the call's error. */
async function outcomesOf<Result>(call: Promise<Result[]>): Promise<Outcome<Result>[]> {
  try {
    return (await call).map((value) => ({ status: 'fulfilled', value }));
  } catch (reason) {
    const { failures, results } = reason as Partial<DcacheBatchError>;
    if (failures === undefined || results === undefined) throw reason;
    const failed = new Set(failures.map(({ position }) => position));
    return results.map((value, i) =>
      failed.has(i) ? { status: 'rejected', reason } : { status: 'fulfilled', value: value as Result },
    );
  }
}

/** Escapes the colons that could be taken for the separator, so that no namespace contains another. */
function prefixOf(namespace: string | undefined): string {
  return `${(namespace || DEFAULT_NAMESPACE).replace(/%|:(?=:|$)/g, encodeURIComponent)}::`;
}

/** Keyv accepts any number as a TTL, such as the fractions that jitter produces. The client rejects `NaN`. */
function expiryOf(ttl: number | undefined): SetOptions {
  if (ttl === undefined || (!ttl && !Number.isNaN(ttl))) return {};
  if (ttl < 0) return { endsAt: 0 };
  return { ttlMs: ttl > LIMITS.maxTtlMs ? Infinity : Math.ceil(ttl) };
}
