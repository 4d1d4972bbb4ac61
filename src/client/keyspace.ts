/** Applies a client's key prefix, default TTL and codec to the arguments and results of its calls. */
import { asDcacheError, DcacheError } from '../base/errors.js';
import { keyIn } from '../protocol/databases.js';
import type { Lifetime } from '../protocol/requests.js';
import { type Codec, decodeReply, encodeOwned } from './codec.js';
import { type CheckedClientOptions, encodeKey, type Key, lifetimeOf, type SetOptions } from './options.js';

export class Keyspace<V> {
  private readonly codec: Codec<V>;
  private readonly prefix: string;
  private prefixBytes: Uint8Array;
  private database = 0;
  private readonly defaultTtlMs: number | undefined;
  readonly defaultLifetime: Lifetime;

  constructor(codec: Codec<V>, { keyPrefix, defaultTtlMs }: CheckedClientOptions) {
    this.codec = codec;
    this.prefix = keyPrefix;
    this.prefixBytes = encodeKey(keyPrefix);
    this.defaultTtlMs = defaultTtlMs;
    this.defaultLifetime = this.lifetimeOf({});
  }

  /** Selects a Redis database, whose mark precedes the prefix. */
  select(database: number): void {
    this.database = database;
    this.prefixBytes = keyIn(database, encodeKey(this.prefix));
  }

  withPrefix(key: Key): Key {
    if (this.prefixBytes.length === 0) return key;
    return typeof key === 'string' && this.database === 0
      ? this.prefix + key
      : Buffer.concat([this.prefixBytes, encodeKey(key)]);
  }

  /** Returns undefined for anything but a key. */
  tryWithPrefix(key: unknown): Key | undefined {
    return typeof key === 'string' || key instanceof Uint8Array ? this.withPrefix(key) : undefined;
  }

  withoutPrefix(stored: Uint8Array): Uint8Array {
    return stored.subarray(this.prefixBytes.length);
  }

  /** Returns a key as the cluster stores it. */
  key(key: Key): Uint8Array {
    return encodeKey(this.withPrefix(key));
  }

  /** Returns what the stored keys of a scan, count or flush begin with. */
  prefixOf({ prefix = '' }: { readonly prefix?: Key | undefined }): Uint8Array {
    return this.key(prefix);
  }

  lifetimeOf(options: SetOptions): Lifetime {
    return lifetimeOf(options, this.defaultTtlMs);
  }

  /** The result shares no memory with `value`. */
  readonly encode = (value: V): Uint8Array => {
    try {
      return encodeOwned(this.codec, value);
    } catch (cause) {
      if (cause instanceof DcacheError) throw cause;
      throw new DcacheError('INVALID_ARGUMENT', `the value cannot be encoded: ${asDcacheError(cause).message}`, {
        cause,
      });
    }
  };

  /** Takes ownership of `bytes`. */
  readonly decode = (bytes: Uint8Array): V => {
    try {
      return decodeReply(this.codec, bytes);
    } catch (cause) {
      const reason = asDcacheError(cause).message;
      throw new DcacheError('VALUE_UNREADABLE', `the value exists but cannot be decoded: ${reason}`, { cause });
    }
  };
}
