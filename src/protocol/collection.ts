/**
 * This module converts between the kinds of collections and their numbers (data-types.ts). All are stored like hashes,
 * and core/types/ defines what their fields mean. A request for one kind is refused on a key of another kind.
 */
import { assert } from '../base/assert.js';
import { type Collection, DATA_TYPE_NAMES, DATA_TYPES, isCollection } from './data-types.js';

export type { Collection };

/** The number in the first record of a hash that may have expiring fields. It appears nowhere else. */
export const EXPIRING_HASH = 5;

const BY_NUMBER: Collection[] = [];
for (const type of DATA_TYPE_NAMES.filter(isCollection)) BY_NUMBER[collectionNumber(type)] = type;

export function collectionNumber(collection: Collection): number {
  return DATA_TYPES[collection].number;
}

export function tryCollectionOf(number: number): Collection | undefined {
  return BY_NUMBER[number];
}

export function collectionOf(number: number): Collection {
  const found = BY_NUMBER[number];
  assert(found !== undefined, 'only known kinds of collections are stored');
  return found;
}
