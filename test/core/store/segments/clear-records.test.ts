import { expect, test } from 'vitest';
import { SipKeyHash } from '../../../../src/core/store/index/key-hash.js';
import { clearRecords } from '../../../../src/core/store/segments/clear-records.js';
import { ExpiryTally } from '../../../../src/core/store/segments/expiry-tally.js';
import { PartitionStore } from '../../../../src/core/store/segments/partition-store.js';
import {
  RECORD_FRAGMENT,
  RECORD_VALUE,
  recordBytes,
  type RecordKind,
  RecordRefs,
} from '../../../../src/core/store/segments/record.js';
import { countBits, NO_STRIPE } from '../../../../src/core/store/segments/segment.js';
import { SlabPool } from '../../../../src/core/store/segments/slab-pool.js';
import { hashOfPartition } from '../../../../src/core/store/snapshot/state-hash.js';
import { bytes, SEED, SMALL_LAYOUT } from '../store-fixture.js';

/** Adds a sealed segment with one record of each kind. */
function fill(store: PartitionStore, number: number, kinds: readonly RecordKind[]): void {
  store.open(number);
  for (const [i, kind] of kinds.entries()) {
    const key = bytes(`${number}:${i}`);
    const location = store.append(number, kind, key, key, 1, 0, 0, recordBytes(kind, key.length, key.length, false));
    store.put(location, store.keyTag(key), new RecordRefs());
  }
  store.seal(number, NO_STRIPE);
}

/** The second segment also has a fragment without a head. */
function filledStore(): PartitionStore {
  const store = new PartitionStore(new SlabPool(), SMALL_LAYOUT, new SipKeyHash(SEED));
  fill(store, 1, [RECORD_VALUE, RECORD_VALUE]);
  fill(store, 2, [RECORD_VALUE, RECORD_FRAGMENT]);
  return store;
}

const liveCounts = ({ table }: PartitionStore): number[] => [...table.all()].map(({ live }) => countBits(live));

test('a clear empties every segment, but keeps the fragments without a head', () => {
  const store = filledStore();
  const { table } = store;
  clearRecords(store);
  const [{ sizeBytes } = { sizeBytes: NaN }] = store.headless.list();
  expect(liveCounts(store)).toEqual([0, 1]);
  expect([table.liveBytes, table.raw.liveBytes, table.get(2).liveBytes]).toEqual([sizeBytes, sizeBytes, sizeBytes]);
  expect(table.sparsest.best(0.99, () => true)).toMatchObject({ number: 1, liveBytes: 0, deadShare: 1 });
});

test('a segment that is opened after a clear is emptied only by the next one', () => {
  const store = filledStore();
  clearRecords(store);
  fill(store, 3, [RECORD_VALUE]);
  expect(liveCounts(store)).toEqual([0, 1, 1]);
  const rollBack = clearRecords(store);
  expect(liveCounts(store)).toEqual([0, 1, 0]);
  rollBack();
  expect(liveCounts(store)).toEqual([0, 1, 1]);
});

test('a rollback restores the records, also of a segment that was lost meanwhile', () => {
  const store = filledStore();
  const { table } = store;
  const content = table.get(1).bytes.slice(0, table.get(1).length);
  const state = (): unknown[] => [hashOfPartition(store), table.liveBytes, table.raw.liveBytes];
  const before = state();
  store.dropBytes(1);
  const rollBack = clearRecords(store);
  table.undoLoss(1, table.beginLoss(1));
  store.restoreBytes(1, content);
  rollBack();
  expect(state()).toEqual(before);
});

test('a tally of expiring keys ends with a clear, and with its rollback', () => {
  const store = filledStore();
  const earlier = new ExpiryTally(store);
  const rollBack = clearRecords(store);
  const later = new ExpiryTally(store);
  expect([earlier.holdsFor(store), later.holdsFor(store)]).toEqual([false, true]);
  store.table.get(1).expiryTally = later;
  rollBack();
  expect(store.table.get(1).expiryTally).toBeUndefined();
});
