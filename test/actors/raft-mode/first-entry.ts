import type { Entry } from '../../../src/core/raft/types.js';

/** The empty entry with which a leader begins its term. The leader proposes writes only after it has applied it. */
export function firstEntryOf(term: number, index: number): Entry {
  return { term, index, type: 'normal', data: new Uint8Array() };
}
