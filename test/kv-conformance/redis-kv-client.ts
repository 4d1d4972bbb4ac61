/**
 * Adapts ioredis, standalone or cluster, to the suite's client interface. Each method sends the commands that an
 * application would send.
 */
import { Cluster, type Redis } from 'ioredis';
import {
  DcacheError,
  type BytesKeys,
  type Codec,
  type ExpireOptions,
  type Key,
  type ScanOptions,
  type SetOptions,
} from '../../src/index.js';
import { encodeKey } from '../../src/client/options.js';
import { LIMITS } from '../../src/base/limits.js';
import { errorOfReply } from '../support/redis-errors.js';
import type { KvClient } from './kv-client.js';

/** The node itself retries for five seconds. */
const MAX_WAIT_MS = 30_000;

const CONDITIONS = { none: 'NX', some: 'XX', longer: 'GT', shorter: 'LT' } as const;

type Bytes = Buffer | null;
type Word = string | number | Uint8Array;

export class RedisKvClient<V> implements KvClient<V> {
  private readonly redis: Redis | Cluster;
  private readonly codec: Codec<V>;

  /** @param redis Must return integers as text, since they have 64 bits. */
  constructor(redis: Redis | Cluster, codec: Codec<V>) {
    this.redis = redis;
    this.codec = codec;
    redis.on('error', () => undefined); // The requests report their own failures.
  }

  async get(key: Key): Promise<V | undefined> {
    return this.decode(await this.ask<Bytes>('GET', encodeKey(key)));
  }

  async set(
    key: Key,
    value: V,
    { ttlMs, endsAt, keepTtl, nx, xx, getOld }: SetOptions = {},
  ): Promise<{ applied: boolean; old: V | undefined }> {
    const reply = await this.ask<Bytes>('SET', encodeKey(key), this.codec.encode(value), [
      ...(ttlMs === undefined ? [] : ['PX', ttlMs]),
      ...(endsAt === undefined ? [] : ['PXAT', Number(endsAt)]),
      ...(keepTtl === true ? ['KEEPTTL'] : []),
      ...(nx === true ? ['NX'] : []),
      ...(xx === true ? ['XX'] : []),
      ...(getOld === true ? ['GET'] : []),
    ]);
    // With GET the reply is the previous value, and the condition determines its meaning.
    if (getOld !== true) return { applied: reply !== null, old: undefined };
    const applied = nx === true ? reply === null : xx !== true || reply !== null;
    return { applied, old: this.decode(reply) };
  }

  async delete(key: Key): Promise<boolean> {
    return (await this.callForNumber('DEL', encodeKey(key))) === 1;
  }

  async getAndDelete(key: Key): Promise<V | undefined> {
    return this.decode(await this.ask<Bytes>('GETDEL', encodeKey(key)));
  }

  async getAndExpire(key: Key, ttlMs: number): Promise<V | undefined> {
    return this.decode(await this.ask<Bytes>('GETEX', encodeKey(key), 'PX', ttlMs));
  }

  getRange(key: Key, first: number, last: number): Promise<Buffer> {
    return this.ask<Buffer>('GETRANGE', encodeKey(key), first, last);
  }

  setRange(key: Key, offset: number, value: string): Promise<number> {
    return this.callForNumber('SETRANGE', encodeKey(key), offset, value);
  }

  async exists(key: Key): Promise<boolean> {
    return (await this.callForNumber('EXISTS', encodeKey(key))) === 1;
  }

  async inspect(key: Key): Promise<{ valueBytes: number; ttlMs: number | null } | undefined> {
    const [valueBytes, ttlMs] = await Promise.all([this.callForNumber('STRLEN', encodeKey(key)), this.ttl(key)]);
    return ttlMs === undefined ? undefined : { valueBytes, ttlMs };
  }

  async ttl(key: Key): Promise<number | null | undefined> {
    const ms = await this.callForNumber('PTTL', encodeKey(key));
    return ms === -2 ? undefined : ms === -1 ? null : ms;
  }

  async expire(key: Key, ttlMs: number, { onlyIf }: Pick<ExpireOptions, 'onlyIf'> = {}): Promise<boolean> {
    const condition = onlyIf === undefined ? [] : [CONDITIONS[onlyIf]];
    return (await this.callForNumber('PEXPIRE', encodeKey(key), ttlMs, ...condition)) === 1;
  }

  async expireAt(key: Key, time: Date | number): Promise<boolean> {
    return (await this.callForNumber('PEXPIREAT', encodeKey(key), Number(time))) === 1;
  }

  async persist(key: Key): Promise<boolean> {
    return (await this.callForNumber('PERSIST', encodeKey(key))) === 1;
  }

  async increment(key: Key, by: bigint | number = 1): Promise<bigint> {
    return BigInt(await this.ask<string>('INCRBY', encodeKey(key), String(by)));
  }

  async decrement(key: Key, by: bigint | number = 1): Promise<bigint> {
    return BigInt(await this.ask<string>('DECRBY', encodeKey(key), String(by)));
  }

  async add(key: Key, by: number | string): Promise<string> {
    return (await this.ask<Buffer>('INCRBYFLOAT', encodeKey(key), by)).toString();
  }

  append(key: Key, value: V): Promise<number> {
    return this.callForNumber('APPEND', encodeKey(key), this.codec.encode(value));
  }

  async mget(keys: readonly Key[]): Promise<(V | undefined)[]> {
    return (await this.ask<Bytes[]>('MGET', ...keys.map(encodeKey))).map((value) => this.decode(value));
  }

  async mset(entries: readonly (readonly [Key, V])[], { ttlMs }: Pick<SetOptions, 'ttlMs'> = {}): Promise<void> {
    if (ttlMs !== undefined) await Promise.all(entries.map(([key, value]) => this.set(key, value, { ttlMs })));
    else await this.ask('MSET', ...entries.flatMap(([key, value]) => [encodeKey(key), this.codec.encode(value)]));
  }

  /** DEL returns only a count, so the keys are checked for existence first. */
  async mdel(keys: readonly Key[]): Promise<boolean[]> {
    const found = await Promise.all(keys.map((key) => this.exists(key)));
    const deleted = await this.callForNumber('DEL', ...keys.map(encodeKey));
    const expected = found.filter(Boolean).length;
    if (deleted !== expected) throw new Error(`DEL has deleted ${deleted} keys of ${expected}`);
    return found;
  }

  async *scan(options: ScanOptions = {}): AsyncGenerator<{ key: string; value: V }> {
    for await (const { node, keys } of this.pages(options)) {
      const values = keys.length === 0 ? [] : ((await node.callBuffer('MGET', ...keys)) as Bytes[]);
      for (const [i, key] of keys.entries()) {
        const value = this.decode(values[i] ?? null);
        if (value !== undefined) yield { key: key.toString(), value };
      }
    }
  }

  keys(options: ScanOptions & BytesKeys): AsyncGenerator<Buffer>;
  keys(options?: ScanOptions): AsyncGenerator<string>;
  async *keys(options: ScanOptions & Partial<BytesKeys> = {}): AsyncGenerator<string | Buffer> {
    for await (const { keys } of this.pages(options)) {
      yield* options.keyType === 'bytes' ? keys : keys.map((key) => key.toString());
    }
  }

  async count(): Promise<number> {
    const sizes = await Promise.all(this.primaries.map((node) => node.dbsize()));
    return sizes.reduce((sum, size) => sum + Number(size), 0);
  }

  /** Returns the number of new fields. */
  setFields(key: Key, fields: Readonly<Record<string, string>>): Promise<number> {
    return this.callForNumber('HSET', encodeKey(key), ...Object.entries(fields).flat());
  }

  async getFields(key: Key, names: readonly string[]): Promise<(string | undefined)[]> {
    const values = await this.ask<Bytes[]>('HMGET', encodeKey(key), ...names);
    return values.map((value) => value?.toString());
  }

  async allFields(key: Key): Promise<Record<string, string>> {
    const items = (await this.ask<Buffer[]>('HGETALL', encodeKey(key))).map(String);
    return Object.fromEntries(items.flatMap((name, i) => (i % 2 === 0 ? [[name, items[i + 1] ?? '']] : [])));
  }

  /** Returns the number of deleted fields. */
  deleteFields(key: Key, names: readonly string[]): Promise<number> {
    return this.callForNumber('HDEL', encodeKey(key), ...names);
  }

  incrementField(key: Key, name: string): Promise<number> {
    return this.callForNumber('HINCRBY', encodeKey(key), name, 1);
  }

  flush(): Promise<unknown> {
    return this.ask('FLUSHALL');
  }

  close(): Promise<void> {
    this.redis.disconnect();
    return Promise.resolve();
  }

  /** Returns the nodes to scan. A node reports only its own keys to cluster clients. */
  private get primaries(): Redis[] {
    return this.redis instanceof Cluster ? this.redis.nodes('master') : [this.redis];
  }

  private async *pages({ prefix = '', pageSize = LIMITS.defaultScanPage }: ScanOptions): AsyncGenerator<{
    readonly node: Redis;
    readonly keys: readonly Buffer[];
  }> {
    const pattern = Buffer.concat([escapeGlob(Buffer.from(prefix)), Buffer.from('*')]);
    for (const node of this.primaries) {
      let cursor: Buffer | string = '0';
      do {
        const page = await node.callBuffer('SCAN', cursor, 'MATCH', pattern, 'COUNT', pageSize);
        const [next, keys] = page as [Buffer, Buffer[]];
        yield { node, keys };
        cursor = next;
      } while (cursor.toString() !== '0');
    }
  }

  private decode(value: Bytes): V | undefined {
    return value === null ? undefined : this.codec.decode(value);
  }

  private async callForNumber(command: string, ...args: Word[]): Promise<number> {
    return Number(await this.ask<string>(command, ...args));
  }

  /** Retries a request that had no effect, as the client library does. */
  private async ask<Reply>(command: string, ...args: (Word | Word[])[]): Promise<Reply> {
    const deadlineMs = performance.now() + MAX_WAIT_MS;
    for (;;) {
      try {
        return (await this.redis.callBuffer(command, ...(args.flat() as (string | Buffer)[]))) as Reply;
      } catch (thrown) {
        const error = thrown instanceof Error && thrown.name === 'ReplyError' ? errorOfReply(thrown.message) : thrown;
        const mayRetry = error instanceof DcacheError && error.retryable && performance.now() < deadlineMs;
        if (!mayRetry) throw error;
      }
    }
  }
}

function escapeGlob(text: Buffer): Buffer {
  return Buffer.from(text.toString('latin1').replace(/[*?[\]\\]/g, '\\$&'), 'latin1');
}
