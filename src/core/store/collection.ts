/**
 * This module defines the kinds of collections. All are stored like hashes, and the data types built on them
 * (core/types/) define what their fields mean. A request for one kind is refused on a key of another kind.
 */
import { assert } from '../../base/assert.js';

/** The kinds. Their indexes are their numbers in records, logs and messages, and must never change. */
export const COLLECTIONS = ['hash', 'set', 'zset', 'list', 'stream'] as const;
export type Collection = (typeof COLLECTIONS)[number];

/** The number in the first record of a hash that may have expiring fields. It appears nowhere else. */
export const EXPIRING_HASH = 5;

export function collectionNumber(collection: Collection): number {
  return COLLECTIONS.indexOf(collection);
}

export function collectionOf(number: number): Collection {
  const found = COLLECTIONS[number];
  assert(found !== undefined, 'only known kinds of collections are stored');
  return found;
}
