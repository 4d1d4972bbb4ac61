/**
 * Removes all records of a store in one command, without visiting any of them (docs/internals/replication.md, I23). The
 * store gets a new index, and each segment an empty bitmap. Only the fragments of values that are still being written
 * stay.
 */
import { assert } from '../../../base/assert.js';
import { HashIndex } from '../index/hash-index.js';
import { Clearing } from './clearing.js';
import { segmentOf } from './layout.js';
import type { PartitionStore } from './partition-store.js';
import type { LiveRecords, Segment } from './segment.js';

/** Empty segments share these by the length of their bitmaps, because no record of theirs becomes live again. */
const NO_RECORDS = new Map<number, LiveRecords>();

function noRecords(bitBytes: number): LiveRecords {
  return { bits: new Uint8Array(bitBytes), count: 0, bytes: 0 };
}

/**
 * Clears a store whose open segments are empty.
 * @returns A function that rolls this back, once all later commands have been rolled back.
 */
export function clearRecords(store: PartitionStore, entryIndex: number): () => void {
  const { table, index } = store;
  assert(
    table.inState('open').every(({ length }) => length === 0),
    'the open segments are sealed before a clear',
  );
  const clearing = new Clearing(entryIndex);
  const fragments = store.headless.list();
  for (const { location } of fragments) clearing.markUsed(segmentOf(location));
  const removed: (readonly [Segment, LiveRecords])[] = [];
  for (const segment of table.all()) {
    if (segment.liveBytes === 0) continue;
    const { length } = segment.live;
    if (!NO_RECORDS.has(length)) NO_RECORDS.set(length, noRecords(length));
    const none = clearing.isUsed(segment.number) ? noRecords(length) : NO_RECORDS.get(length)!;
    removed.push([segment, table.swapLive(segment, none)]);
  }
  store.index = new HashIndex();
  store.clearing = clearing;
  for (const { tag, location, sizeBytes } of fragments) {
    // A learner gets the fragment with its segment.
    if (table.maybe(segmentOf(location)) === undefined) continue;
    store.index.insert(tag, location);
    table.setLive(location, sizeBytes);
  }
  return () => {
    store.index = index;
    store.clearing = undefined;
    for (const [segment, records] of removed) {
      // A rebuild may have changed the length of the bitmap.
      const bits = new Uint8Array(segment.live.length);
      bits.set(records.bits.subarray(0, bits.length));
      table.swapLive(segment, { ...records, bits });
      // The expirer may have found the segment empty meanwhile.
      table.setSoonestExpiry(segment, 0);
    }
  };
}
