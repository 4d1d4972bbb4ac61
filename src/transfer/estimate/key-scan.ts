/** Scans one database of a Redis for the types and sizes of its keys, without reading values. */
import { LIMITS } from '../../base/limits.js';
import { DATA_TYPES, type DataType, isCollection, typeNamed } from '../../protocol/data-types.js';
import type { RedisConnection } from '../redis-source/connection.js';
import { memoryUsageOf } from '../redis-source/key-sizes.js';
import { type Keyspace, scanKeys } from '../redis-source/primaries.js';
import { replyProblem } from '../redis-source/problems.js';
import { TRANSFER_TYPES } from '../types/table.js';

/** The sizes that are assumed without MEMORY USAGE. They only affect the probability of being sampled. */
const ASSUMED_KEY_BYTES = 64;
const ASSUMED_ELEMENT_BYTES = 64;

export interface SizedKey {
  readonly name: Buffer;
  /** A data type, or the reply to TYPE if dcache lacks it. */
  readonly type: string;
  /** The key's memory in Redis. It is a guess from its length unless `isMeasured`. */
  readonly bytes: number;
  readonly isMeasured: boolean;
  /** The length of a string. It may be undefined if that is below all limits. */
  readonly stringBytes: number | undefined;
}

export const isSupportedType = (type: string): type is DataType => Object.hasOwn(DATA_TYPES, type);

const isStringLike = (type: string): boolean => isSupportedType(type) && !isCollection(type);

export class KeyScan {
  readonly keyspace: Keyspace;
  /** The number of keys so far, the sum of their sizes, and the sum of the squares of those. */
  scanned = 0;
  bytes = 0;
  squares = 0;
  private hasEnded = false;
  private readonly pages: AsyncGenerator<readonly Buffer[]>;

  constructor(keyspace: Keyspace) {
    this.keyspace = keyspace;
    this.pages = scanKeys((redisCall) => keyspace.connection.sendOne(redisCall));
  }

  /**
   * The number of keys that each scanned one stands for, or NaN if the server does not say how many there are. SCAN
   * returns keys in the order of their hashes, so the first ones are a random sample.
   */
  get factor(): number {
    return this.hasEnded ? 1 : Math.max(1, (this.keyspace.keys ?? NaN) / Math.max(1, this.scanned));
  }

  /** Yields further keys, until about `total` have been scanned in all. */
  async *continueTo(total: number): AsyncGenerator<readonly SizedKey[], void> {
    const { connection, database } = this.keyspace;
    await connection.select(database);
    while (!this.hasEnded && this.scanned < total) {
      const page = await this.pages.next();
      this.hasEnded = page.done === true;
      if (page.done === true) return;
      const keys = await sizesOf(connection, page.value);
      this.scanned += page.value.length;
      for (const { bytes } of keys) {
        this.bytes += bytes;
        this.squares += bytes ** 2;
      }
      yield keys;
    }
  }
}

/** Leaves out the keys that no longer exist. */
async function sizesOf(connection: RedisConnection, names: readonly Buffer[]): Promise<readonly SizedKey[]> {
  const [types, usages] = await Promise.all([
    connection.sendAll(names.map((name) => ['type', name])),
    memoryUsageOf(connection, names),
  ]);
  const keys = names.flatMap((name, i) => {
    const type = types[i];
    if (type instanceof Error) throw replyProblem(connection.name, type);
    return type === 'none' ? [] : { name, type: typeNamed(type) ?? String(type), usage: usages[i] ?? 0 };
  });
  const asked = keys.flatMap(({ name, type, usage }) => {
    const needsLength = usage === 0 || (type === 'string' && usage > LIMITS.maxAssembledBytes);
    return needsLength && isSupportedType(type) ? [[TRANSFER_TYPES[type].lengthCall(name), name] as const] : [];
  });
  const replies = await connection.sendAll(asked.map(([redisCall]) => redisCall));
  const lengths = new Map(asked.map(([, name], i) => [name, replies[i]]));
  return keys.map(({ name, type, usage }) => {
    const reply = lengths.get(name);
    if (reply instanceof Error && !isWrongType(reply)) throw replyProblem(connection.name, reply);
    const length = typeof reply === 'number' ? reply : undefined;
    const guess = ASSUMED_KEY_BYTES + name.length + (length ?? 0) * (isStringLike(type) ? 1 : ASSUMED_ELEMENT_BYTES);
    const stringBytes = type === 'string' ? length : undefined;
    return { name, type, bytes: usage || guess, isMeasured: usage > 0, stringBytes };
  });
}

/** Returns whether the reply means that a key has been replaced since its type was asked. RedisJSON has its own. */
export const isWrongType = ({ message }: Error): boolean => /^(?:WRONGTYPE|Existing key has wrong)/.test(message);
