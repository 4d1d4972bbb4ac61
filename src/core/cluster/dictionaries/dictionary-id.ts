/** Identifies dictionaries by content, because a restored Raft log may have assigned a number differently (I77). */
import { fnv1a } from '../../../base/fnv.js';

export interface Dictionary {
  readonly number: number;
  /** The content that values have in common. It is confidential and must not be logged, returned or displayed. */
  readonly bytes: Uint8Array;
  /** False for the LZ4 dictionaries from before cluster version 10. */
  readonly isZstandard: boolean;
}

export interface DictionaryId {
  readonly number: number;
  readonly digest: number;
}

/** The bytes of a dictionary never change. */
const DIGESTS = new WeakMap<Uint8Array, number>();

export function idOf({ number, bytes }: Dictionary): DictionaryId {
  let digest = DIGESTS.get(bytes);
  if (digest === undefined) DIGESTS.set(bytes, (digest = fnv1a(bytes, 0, bytes.length) >>> 0));
  return { number, digest };
}

/** Returns what the list has under the dictionary's number. */
export function matchIn(list: readonly Dictionary[], id: DictionaryId): 'same' | 'other' | 'missing' {
  const listed = list.find(({ number }) => number === id.number);
  if (listed === undefined) return 'missing';
  return idOf(listed).digest === id.digest ? 'same' : 'other';
}
