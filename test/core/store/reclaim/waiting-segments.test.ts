/** Tests how a store under `lru` lets empty segments wait for their stripes (I147 h and I151 d). */
import { expect, it } from 'vitest';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import type { Segment } from '../../../../src/core/store/segments/segment.js';
import { bytes, patterned, smallStore } from '../store-fixture.js';

const KEYS = 4_000;
const WAITING_SHARE = 1 / 16;

function fullStore(keys = KEYS, valueBytes = 300): SegmentStore {
  const store = smallStore({ cleansWhenIdle: true });
  store.limiter.share({
    policy: 'lru',
    waitingShare: WAITING_SHARE,
    isTight: true,
    isAmple: false,
    mayClean: true,
    isReleasing: false,
    mayOpenForMoves: () => true,
    frees: () => true,
    isShared: () => false,
  });
  for (let i = 0; i < keys; i++) store.set(bytes(`key-${i}`), patterned(valueBytes, i), i, 0);
  return store;
}

function sealedOf({ partition }: SegmentStore): Segment[] {
  return [...partition.table.all()].filter(({ state }) => state === 'sealed');
}

it('evicted segments wait up to their share, and then the oldest are released', () => {
  const store = fullStore();
  const { table } = store.partition;
  const { writtenBytes } = table;
  while (table.writtenBytes > 0.8 * writtenBytes) {
    expect(store.reclaimStep(0, 2_048)).toBe(true);
    const maxDeadBytes = WAITING_SHARE * table.writtenBytes + table.layout.largestBytes;
    expect(table.writtenBytes - table.liveBytes).toBeLessThanOrEqual(maxDeadBytes);
  }
  const waiting = sealedOf(store).filter(({ liveBytes }) => liveBytes === 0);
  expect(waiting.length).toBeGreaterThan(0);
  expect(waiting.map(({ number }) => number)).toEqual(store.evictor.waitingNumbers.slice(-waiting.length));
  expect(store.cleaner.movedBytes).toBe(0);
});

it('no segment waits once nothing else can be evicted', () => {
  const store = fullStore();
  while (store.evictor.waitingNumbers.length === 0) store.reclaimStep(0, 2_048);
  store.evictor.isKeyProtected = () => true;
  for (let step = 0; step < 20; step++) store.reclaimStep(0, 2_048, { isLastResort: true });
  expect(sealedOf(store).filter(({ liveBytes }) => liveBytes === 0)).toEqual([]);
});

it('a segment is evicted early only if its turn is near and it is not in use', () => {
  const store = fullStore();
  const sealed = sealedOf(store);
  const [used, old, young] = [sealed[0]!, sealed[2]!, sealed[sealed.length >> 1]!];
  for (let i = 0; i < 5; i++) store.touch(bytes(`key-${i}`));
  for (const segment of [used, old, young]) store.evictor.evictEarly(segment);
  expect([used, old, young].map(({ liveBytes }) => liveBytes === 0)).toEqual([false, true, false]);
});

/** Returns a store of 64 values that fill about four segments each. */
function storeOfLargeValues(): SegmentStore {
  return fullStore(64, 4 * smallStore().partition.table.layout.largestBytes);
}

it('every segment that the eviction of a large value empties is announced', () => {
  const store = storeOfLargeValues();
  while (store.evictor.evicted === 0) store.reclaimStep(0, 2_048);
  const empty = sealedOf(store).filter(({ liveBytes }) => liveBytes === 0);
  expect(empty.length).toBeGreaterThan(2);
  expect(store.evictor.waitingNumbers.toSorted((a, b) => a - b)).toEqual(empty.map(({ number }) => number));
});

it('large values wait longer than small ones, and the planner does not count on cleaning them', () => {
  const shareAfterEvictions = (store: SegmentStore): number => {
    const { table } = store.partition;
    for (const { liveBytes } = table; table.liveBytes > 0.7 * liveBytes;) store.reclaimStep(0, 2_048);
    expect(store.reclaim.keptDeadShare).toBeGreaterThanOrEqual(store.evictor.waits.deadShare);
    return store.evictor.waits.deadShare;
  };
  expect(shareAfterEvictions(fullStore())).toBe(WAITING_SHARE);
  expect(shareAfterEvictions(storeOfLargeValues())).toBeCloseTo(0.12);
});

it('segments stop waiting if many bytes survive, and not for a single segment of them', () => {
  const { evictor, partition } = fullStore();
  const { waits } = evictor;
  const { liveBytes } = partition.table;
  waits.onSurvived(liveBytes / 100);
  expect(waits.deadShare).toBe(WAITING_SHARE);
  waits.onSurvived(liveBytes / 10);
  expect(waits.deadShare).toBe(0);
  for (let i = 0; i < 50; i++) waits.onEvicted(liveBytes / 100);
  expect(waits.deadShare).toBeGreaterThanOrEqual(WAITING_SHARE);
});

it('a step keeps a bounded number of segments in place, and eviction still ends if all values are in use', () => {
  const { largestBytes } = smallStore().partition.table.layout;
  const store = fullStore(2, 40 * largestBytes);
  const { evictor } = store;
  for (const key of ['key-0', 'key-1']) store.touch(bytes(key));
  for (let step = 0; step < 100 && evictor.evicted === 0; step++) {
    const { keptInPlaceBytes } = evictor;
    expect(store.reclaimStep(0, 2_048)).toBe(true);
    expect(evictor.keptInPlaceBytes - keptInPlaceBytes).toBeLessThanOrEqual(16 * largestBytes);
  }
  expect(evictor.keptInPlaceBytes).toBeGreaterThan(16 * largestBytes);
  expect(evictor.evicted).toBeGreaterThan(0);
});

it('a few gaps are left to writes even if many keys survive, because compaction would protect unused keys', () => {
  const store = fullStore();
  const { table } = store.partition;
  store.evictor.waits.onSurvived(table.liveBytes);
  const { count } = table;
  while (table.count > 0.8 * count) expect(store.reclaimStep(0, 2_048, { isForMembers: true })).toBe(true);
  expect(store.cleaner.movedBytes).toBe(0);
});
