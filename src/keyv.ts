/**
 * Defines `dcache/keyv`, a Keyv store. It implements the adapter contract of Keyv 5, which cache-manager uses and Keyv 6
 * accepts. It imports the client from index.ts, so that the bundles of both entry points share its classes.
 */
import { EventEmitter } from 'node:events';
import { LIMITS } from './base/limits.js';
import { DcacheClient, type DcacheClientOptions, type JsonValue, type SetOptions } from './index.js';

/** The default of Keyv 5. Keyv 6 has none, but `clear` must never remove the keys of other applications. */
const DEFAULT_NAMESPACE = 'keyv';
/** Limits the requests that one `hasMany` has in flight. */
const HAS_CONCURRENCY = 512;

export type KeyvDcacheOptions = Omit<DcacheClientOptions, 'codec'>;

export interface KeyvDcacheEntry {
  readonly key: string;
  readonly value: string;
  /** The TTL in ms. */
  readonly ttl?: number | undefined;
}

/**
 * Stores the entries of one Keyv instance under `namespace::key`. Its methods reject with a DcacheError, and Keyv
 * decides whether its caller sees that. The `error` event needs no listener.
 */
export class KeyvDcache extends EventEmitter {
  /** Keyv 5 offers `iterator` only for a fixed list of dialects. */
  readonly opts = { dialect: 'redis', url: '' };
  /** Keyv sets this. Keyv 6 does so only if the property exists. */
  namespace: string | undefined = undefined;
  readonly client: DcacheClient;
  private readonly ownsClient: boolean;

  /** @param source A URL, the options of a new client, or a client that `disconnect` leaves open. */
  constructor(source: string | KeyvDcacheOptions | DcacheClient | DcacheClient<JsonValue> = {}) {
    super();
    // The store reads and writes only strings, which a JSON client also preserves.
    if (source instanceof DcacheClient) this.client = source as DcacheClient;
    else this.client = new DcacheClient(typeof source === 'string' ? { url: source } : source);
    this.ownsClient = this.client !== source;
    this.client.on('error', this.onError);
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
    return this.client.mget(keys.map((key) => this.keyOf(key)));
  }

  /** @param ttl The TTL in ms. Without one, or with 0, the client's `defaultTtlMs` applies. */
  async set(key: string, value: string, ttl?: number): Promise<boolean> {
    return (await this.client.set(this.keyOf(key), value, expiryOf(ttl))).applied;
  }

  /** Sets each key independently. If any fails, it rejects after all have ended. */
  setMany(entries: readonly KeyvDcacheEntry[]): Promise<boolean[]>;
  /** Keyv 5 declares no result, although it returns the result to its caller. */
  setMany(entries: readonly KeyvDcacheEntry[]): Promise<void>;
  async setMany(entries: readonly KeyvDcacheEntry[]): Promise<boolean[] | void> {
    const byTtl = new Map<number | undefined, Map<string, string>>();
    // Grouping changes the order, so only the last entry of each key is kept.
    for (const { key, value, ttl } of new Map(entries.map((entry) => [entry.key, entry])).values())
      byTtl.set(ttl, (byTtl.get(ttl) ?? new Map<string, string>()).set(this.keyOf(key), value));
    const writes = Array.from(byTtl, ([ttl, group]) => this.client.mset(group, expiryOf(ttl)));
    await Promise.allSettled(writes);
    await Promise.all(writes);
    return entries.map(() => true);
  }

  async has(key: string): Promise<boolean> {
    return this.client.exists(this.keyOf(key));
  }

  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    const found: boolean[] = [];
    for (let at = 0; at < keys.length; at += HAS_CONCURRENCY)
      found.push(...(await Promise.all(keys.slice(at, at + HAS_CONCURRENCY).map((key) => this.has(key)))));
    return found;
  }

  async delete(key: string): Promise<boolean> {
    return this.client.delete(this.keyOf(key));
  }

  /** Deletes the keys, and returns whether all of them existed. */
  async deleteMany(keys: readonly string[]): Promise<boolean> {
    return (await this.client.mdel(keys.map((key) => this.keyOf(key)))).every(Boolean);
  }

  /** Deletes the keys of the namespace. */
  async clear(): Promise<void> {
    await this.client.flush({ prefix: prefixOf(this.namespace) });
  }

  /** Iterates over a namespace, with the guarantees of the client's `scan`. */
  async *iterator(namespace = this.namespace): AsyncGenerator<[key: string, value: string], void> {
    const prefix = prefixOf(namespace);
    for await (const { key, value } of this.client.scan({ prefix })) yield [key.slice(prefix.length), value];
  }

  /** Closes the client, if the store has created it. */
  async disconnect(): Promise<void> {
    this.client.off('error', this.onError);
    if (this.ownsClient) await this.client.close();
  }

  private keyOf(key: string): string {
    return prefixOf(this.namespace) + key;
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

/** Escapes the colons that could be taken for the separator, so that no namespace contains another. */
function prefixOf(namespace: string | undefined): string {
  return `${(namespace || DEFAULT_NAMESPACE).replace(/%|:(?=:|$)/g, encodeURIComponent)}::`;
}

/** Keyv accepts any number as a TTL, such as the fractions that jitter produces. */
function expiryOf(ttl: number | undefined): SetOptions {
  if (!ttl) return {};
  if (ttl < 0) return { endsAt: 0 };
  return { ttlMs: ttl > LIMITS.maxTtlMs ? Infinity : Math.ceil(ttl) };
}
