/** Holds the hash part of a large table. A single Map would double its capacity in one long step. */
import { fnv1aOfText } from '../../base/fnv.js';

const SHARDS = 256;
/** Only this many characters at each end of a string select its shard. */
const HASHED_LENGTH = 32;

export class ShardedMap<Key, Item> {
  size = 0;
  private readonly shards: Map<Key, Item>[] = [];

  constructor(entries: Iterable<readonly [Key, Item]>) {
    for (const [key, item] of entries) this.set(key, item);
  }

  get(key: Key): Item | undefined {
    return this.shards[shardOf(key)]?.get(key);
  }

  /** @param key Must be new. */
  set(key: Key, item: Item): void {
    (this.shards[shardOf(key)] ??= new Map()).set(key, item);
    this.size++;
  }
}

function shardOf(key: unknown): number {
  if (typeof key === 'number') return (Math.imul(key ^ ((key % 1) * 2 ** 31), 0x9e3779b1) >>> 24) % SHARDS;
  if (typeof key !== 'string') return 0;
  const ends = key.length <= 2 * HASHED_LENGTH ? key : key.slice(0, HASHED_LENGTH) + key.slice(-HASHED_LENGTH);
  return (fnv1aOfText(ends) >>> 16) % SHARDS;
}
