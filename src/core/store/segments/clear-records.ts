/**
 * Removes all records of a store in one command, without visiting a record or a segment (docs/internals/replication.md,
 * I23). The store gets a new index, and its table counts the clear, which empties the segments. Only the fragments of
 * values that are still being written stay.
 */
import { assert } from '../../../base/assert.js';
import { HashIndex } from '../index/hash-index.js';
import { segmentOf } from './layout.js';
import type { PartitionStore } from './partition-store.js';

/**
 * Clears a store whose open segments are empty.
 * @returns A function that rolls this back, once all later commands have been rolled back.
 */
export function clearRecords(store: PartitionStore): () => void {
  const { table, index } = store;
  assert(
    table.inState('open').every(({ length }) => length === 0),
    'the open segments are sealed before a clear',
  );
  const fragments = store.headless.list();
  // A learner gets the other fragments with their segments.
  const present = fragments.filter(({ location }) => table.maybe(segmentOf(location)) !== undefined);
  const rollBack = table.setAllDead(new Set(present.map(({ location }) => table.get(segmentOf(location)))));
  store.index = new HashIndex();
  for (const { tag, location, sizeBytes } of present) {
    store.index.insert(tag, location);
    table.setLive(location, sizeBytes);
  }
  return () => {
    store.index = index;
    rollBack();
  };
}
