/**
 * Kinds of collections. All are stored as hashes are; what their fields mean is the business of those who make commands of them (redis/collections/).
 * Whoever asks for one kind is refused another.
 */
import { assert } from '../base/assert.js';

/** Position is the number in records, logs and messages: none is ever changed. */
export const COLLECTIONS = ['hash', 'set', 'zset', 'list', 'stream'] as const;
export type Collection = (typeof COLLECTIONS)[number];

export function collectionNumber(collection: Collection): number {
  return COLLECTIONS.indexOf(collection);
}

export function collectionOf(number: number): Collection {
  const found = COLLECTIONS[number];
  assert(found !== undefined, 'only collections that there are have been stored');
  return found;
}
