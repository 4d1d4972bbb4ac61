/**
 * This module computes by how much the sets of a request grow the stored data. It compares stored sizes, because the
 * length of a compressed or sparse value says little about its memory. Record headers count only for new keys, so that
 * an overwrite of the same size is no growth wherever its fragments end.
 */
import { toLatin1 } from '../../../base/bytes.js';
import { isPacked, originalLength, storedBytesOf, unpackBlocks } from '../compression/blocks.js';
import type { KeyRequest, RequestOf } from '../../../protocol/requests.js';
import { RECORD_VALUE, recordBytes } from '../segments/record.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { keyCommandOf } from './key-commands.js';

/** Returns the bytes that the value of a set will take in the store. */
export type MeasureSet = (set: RequestOf<'set'>) => number;

export interface Growth {
  /** The most by which the stored data grows. It is negative if the data shrinks. */
  readonly growthBytes: number;
  /** Whether a key is created, or the values become longer. Otherwise any growth is due to their stored form. */
  readonly lengthens: boolean;
}

/** Measures a value in the form that the request carries. */
export const carriedBytesOf: MeasureSet = ({ value, isCompressed }) =>
  isCompressed === true && isPacked(value) ? storedBytesOf(unpackBlocks(value)) : value.length;

/** Returns the growth of the keys that the requests replace as a whole, and the requests for all other keys. */
export function growthOfReplacements(
  store: SegmentStore,
  requests: readonly KeyRequest[],
  nowMs: number,
  measure = carriedBytesOf,
): Growth & { readonly others: readonly KeyRequest[] } {
  if (!requests.some(({ type }) => type === 'set')) return { others: requests, growthBytes: 0, lengthens: false };
  const byKey = new Map<string, KeyRequest[]>();
  for (const request of requests) {
    const name = toLatin1(request.key);
    if (byKey.get(name)?.push(request) === undefined) byKey.set(name, [request]);
  }
  const others: KeyRequest[] = [];
  let [growthBytes, addedBytes, creates] = [0, 0, false];
  for (const ofKey of byKey.values()) {
    const sets = ofKey.filter((request) => request.type === 'set');
    if (sets[0] === undefined || ofKey.some(changesInPlace)) {
      for (const request of ofKey) others.push(request);
      continue;
    }
    const { key } = sets[0];
    const exists = store.lookUp(key, nowMs) === 'hit';
    const [oldLength, oldBytes] = exists ? [store.entry.valueBytes, store.entry.totalStoredBytes()] : [0, 0];
    let [length, bytes] = [oldLength, oldBytes];
    for (const set of sets) {
      // A set that may be without effect frees nothing for the others.
      if (set.condition.type === 'always' && !set.returnOld && set.keepsType !== true) length = bytes = 0;
      length = Math.max(length, set.isCompressed === true ? originalLength(set.value) : set.value.length);
      bytes = Math.max(bytes, measure(set));
    }
    growthBytes += bytes - oldBytes + (exists ? 0 : recordBytes(RECORD_VALUE, key.length, 0, true));
    addedBytes += length - oldLength;
    creates ||= !exists;
  }
  return { others, growthBytes, lengthens: creates || addedBytes > 0 };
}

function changesInPlace(request: KeyRequest): boolean {
  const { writes } = keyCommandOf(request);
  return request.type !== 'set' && writes !== 'nothing' && writes !== 'lifetime';
}
