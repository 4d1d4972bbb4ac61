/**
 * The client interface that the suite uses, independent of the protocol. `DcacheClient` implements it directly;
 * redis-kv-client.ts adapts the Redis clients.
 */
import type { BytesKeys, CallOptions, ExpireOptions, Key, ScanOptions, SetOptions } from '../../src/index.js';

export interface KvClient<V = string> {
  get(key: Key, options?: CallOptions): Promise<V | undefined>;
  set(
    key: Key,
    value: V,
    options?: Omit<SetOptions, 'ifVersion' | 'signal'>,
  ): Promise<{ readonly applied: boolean; readonly old: V | undefined }>;
  delete(key: Key): Promise<boolean>;
  getAndDelete(key: Key): Promise<V | undefined>;
  getAndExpire(key: Key, ttlMs: number): Promise<V | undefined>;
  /** Redis answers an empty value for a missing key. */
  getRange(key: Key, first: number, last: number): Promise<Buffer | undefined>;
  setRange(key: Key, offset: number, value: string): Promise<number>;
  exists(key: Key): Promise<boolean>;
  /** Undefined for a missing key. */
  inspect(key: Key): Promise<{ readonly valueBytes: number; readonly ttlMs: number | null } | undefined>;
  /** Returns null for a key without a TTL, and undefined for a missing key. */
  ttl(key: Key): Promise<number | null | undefined>;
  expire(key: Key, ttlMs: number, options?: Pick<ExpireOptions, 'onlyIf'>): Promise<boolean>;
  expireAt(key: Key, time: Date | number): Promise<boolean>;
  persist(key: Key): Promise<boolean>;
  increment(key: Key, by?: bigint | number): Promise<bigint>;
  decrement(key: Key, by?: bigint | number): Promise<bigint>;
  add(key: Key, by: number | string): Promise<string>;
  append(key: Key, value: V, options?: CallOptions): Promise<number>;
  mget(keys: readonly Key[]): Promise<(V | undefined)[]>;
  mset(entries: readonly (readonly [Key, V])[], options?: Pick<SetOptions, 'ttlMs' | 'timeoutMs'>): Promise<unknown>;
  mdel(keys: readonly Key[]): Promise<boolean[]>;
  scan(options?: ScanOptions): AsyncIterable<{ readonly key: string; readonly value: V }>;
  keys(options: ScanOptions & BytesKeys): AsyncIterable<Buffer>;
  keys(options?: ScanOptions): AsyncIterable<string>;
  count(): Promise<number>;
  flush(): Promise<unknown>;
  close(): Promise<void>;
}
