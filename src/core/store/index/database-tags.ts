/**
 * Lists the tags of the keys of small databases, so that a command on one of them need not walk the whole index.
 *
 * The lists are a cache, and not part of a store's state. Invariant: a list has only tags of keys that its database's
 * count includes. It is therefore complete once it is as long as that count. A list gains the keys that are created, and
 * after a failover or restore those that a scan passes. Two keys with one tag leave it incomplete, which costs only time.
 */
import { DATABASES, databaseOf, type OtherDbCounts } from '../../../protocol/databases.js';
import type { HashIndex, IndexCursor } from './hash-index.js';

/** A database is small if it has at most this share of a store's keys, within the following bounds. */
const SMALL_SHARE = 1 / 16;
const MIN_LISTED = 1_024;
/** An insert moves half of a list. */
const MAX_LISTED = 32_768;

/** A traversal of some or all index entries, in tag order. */
export type IndexWalk = Pick<HashIndex, 'seek' | 'advance'>;

export interface KeyCounts {
  readonly keyCount: number;
  readonly otherDbKeys: OtherDbCounts;
}

export class DatabaseTags {
  /**
   * Whether the count of database 0 is known to be exact. A loss makes it too low, unlike those of the others, until the
   * keys have been recounted.
   */
  isCountExact = false;
  private readonly counts: KeyCounts;
  /** The ascending tags, by database. */
  private readonly lists = new Map<number, number[]>();

  constructor(counts: KeyCounts) {
    this.counts = counts;
  }

  get isEmpty(): boolean {
    return this.lists.size === 0;
  }

  countOf(database: number): number {
    const { keyCount, otherDbKeys } = this.counts;
    if (database > 0) return otherDbKeys[database - 1] ?? 0;
    return otherDbKeys.reduce((left, count) => left - count, keyCount);
  }

  /** Returns the ascending tags of all keys of a database, or undefined if they are unknown. Any write may change them. */
  of(database: number): readonly number[] | undefined {
    if (database >= DATABASES || (database === 0 && !this.isCountExact)) return undefined;
    const tags = this.lists.get(database) ?? [];
    return tags.length === this.countOf(database) ? tags : undefined;
  }

  /** Returns whether the tags of a database are worth listing. */
  isSmall(database: number): boolean {
    const { keyCount, otherDbKeys } = this.counts;
    const maxKeys = Math.min(MAX_LISTED, Math.max(MIN_LISTED, keyCount * SMALL_SHARE));
    return otherDbKeys.length > 0 && this.countOf(database) <= maxKeys;
  }

  /** Notes a key that exists and is counted. */
  add(key: Uint8Array, tag: number): void {
    const database = databaseOf(key);
    if (!this.isSmall(database)) return void this.lists.delete(database);
    const tags = this.lists.get(database) ?? [];
    this.lists.set(database, tags);
    const at = lowerBound(tags, tag);
    if (tags[at] !== tag) tags.splice(at, 0, tag);
  }

  remove(key: Uint8Array, tag: number): void {
    const database = databaseOf(key);
    const tags = this.lists.get(database);
    if (tags === undefined) return;
    const at = lowerBound(tags, tag);
    if (tags[at] === tag) tags.splice(at, 1);
    if (tags.length === 0) this.lists.delete(database);
  }

  /** Call it when keys that are not named have left the counts. */
  clear(): void {
    this.lists.clear();
  }

  /** Returns a traversal that includes all keys of a database. It is valid until the next write. */
  walk(index: HashIndex, database: number): IndexWalk {
    const tags = this.of(database);
    return tags === undefined ? index : new TagWalk(index, tags);
  }
}

/** Visits only the entries with the given ascending tags. */
export class TagWalk implements IndexWalk {
  private readonly index: HashIndex;
  private readonly tags: readonly number[];

  constructor(index: HashIndex, tags: readonly number[]) {
    this.index = index;
    this.tags = tags;
  }

  seek(cursor: IndexCursor, from: number): boolean {
    for (let at = lowerBound(this.tags, from); at < this.tags.length; at++) {
      const tag = this.tags[at] ?? 0;
      if (this.index.seek(cursor, tag) && cursor.tag === tag) return true;
    }
    return false;
  }

  advance(cursor: IndexCursor): boolean {
    const { tag } = cursor;
    return (this.index.advance(cursor) && cursor.tag === tag) || this.seek(cursor, tag + 1);
  }
}

function lowerBound(tags: readonly number[], tag: number): number {
  let [low, high] = [0, tags.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((tags[middle] ?? 0) < tag) low = middle + 1;
    else high = middle;
  }
  return low;
}
