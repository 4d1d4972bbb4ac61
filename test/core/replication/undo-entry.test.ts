import { expect, test } from 'vitest';
import { undoEntry } from '../../../src/core/replication/undo-entry.js';
import { bytes, patterned } from '../store/store-fixture.js';
import { recordedStore } from './entry-fixture.js';

test('a rollback leaves the bytes of a pinned segment unchanged, which a reply may still be sending', () => {
  const { store, recorder } = recordedStore();
  const { table, pool } = store.partition;
  store.set(bytes('committed'), patterned(500, 1), 1, 1);
  recorder.takeEntry();
  store.set(bytes('undone'), patterned(500, 2), 2, 1);
  const segment = table.get(store.placement.headOf('write'));
  const pinned = segment.bytes.subarray(0, segment.length);
  const [before, unpin] = [pinned.slice(), segment.pin()];

  for (const entry of recorder.takeEntry().toReversed()) undoEntry(store.partition, entry);

  expect(pinned).toEqual(before);
  expect(segment.bytes.subarray(0, segment.length)).toEqual(before.subarray(0, segment.length));
  expect(segment.bytes.subarray(segment.length).some((byte) => byte !== 0)).toBe(false);
  unpin();
  expect(pool.lingeringBytes).toBe(0);
});
