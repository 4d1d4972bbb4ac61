/**
 * Tests how a store that shares its node's memory with others frees memory step by step: what is removed, what stays,
 * and how much is moved.
 */
import { describe, expect, it } from 'vitest';
import type { PartitionStore } from '../../../../src/core/store/segments/partition-store.js';
import { RecordView } from '../../../../src/core/store/segments/record.js';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { hashOfPartition } from '../../../../src/core/store/snapshot/state-hash.js';
import { bytes, Mirror, patterned, SMALL_LAYOUT, smallStore } from '../store-fixture.js';

const BUDGET_BYTES = 2_048;

class CountingMoves extends Mirror {
  movedBytes = 0;

  override move(to: number, from: number, tag: number, sizeBytes: number): void {
    this.movedBytes += sizeBytes;
    super.move(to, from, tag, sizeBytes);
  }
}

const relieve = (store: SegmentStore): boolean => store.reclaimStep(0, BUDGET_BYTES, { isLastResort: true });

it('a value that is being written is not moved when the dead bytes beside it are reclaimed', () => {
  const store = smallStore({ policy: 'lru' });
  for (let i = 0; i < 20; i++) store.set(bytes(`key-${i}`), patterned(300, i), i, 0);
  const run = store.beginRun(bytes('large'), 30_000, 0);
  store.addToRun(run, patterned(20_000, 1));
  for (let i = 0; i < 20; i++) store.delete(bytes(`key-${i}`), 0);
  for (let step = 0; step < 100; step++) relieve(store);
  const { partition } = store;
  expect(partition.table.writtenBytes).toBe(partition.headless.bytes);

  const before = hashOfPartition(partition);
  expect(relieve(store)).toBe(false);
  expect(hashOfPartition(partition)).toBe(before);

  store.addToRun(run, patterned(10_000, 2));
  store.setRun(run, 100, 0, 0);
  expect(store.lookUp(bytes('large'), 0)).toBe('hit');
  expect(store.entry.valueBytes).toBe(30_000);
});

it("a chunked value copies its key, so the caller's bytes may change", () => {
  const store = smallStore({});
  const key = Buffer.from('large');
  const run = store.beginRun(key, 30_000, 0);
  key.fill('x');
  store.addToRun(run, patterned(30_000, 1));
  store.setRun(run, 1, 0, 0);
  expect(store.lookUp(bytes('large'), 0)).toBe('hit');
});

it('a cold value is evicted although it lies after a value that is being written, which is not moved', () => {
  let moves: CountingMoves | undefined;
  const store = smallStore({ policy: 'lru', intercept: (partition) => (moves = new CountingMoves(partition)) });
  const run = store.beginRun(bytes('large'), 100_000, 0);
  store.addToRun(run, patterned(90_000, 1));
  store.set(bytes('cold'), patterned(300, 2), 1, 0);
  for (let step = 0; step < 20 && store.lookUp(bytes('cold'), 0) === 'hit'; step++) relieve(store);
  expect(store.lookUp(bytes('cold'), 0)).toBe('miss');
  expect(moves?.movedBytes).toBeLessThanOrEqual(2 * SMALL_LAYOUT.largestBytes);
  expect(store.partition.headless.bytes).toBeGreaterThan(90_000);
});

describe('with lru, a step', () => {
  const STEP_BYTES = 2 * SMALL_LAYOUT.largestBytes;
  const VALUES = 1_000;
  const key = (i: number): Uint8Array => bytes(`key-${i}`);
  const has = (store: SegmentStore, i: number): boolean => store.lookUp(key(i), 0) === 'hit';

  function filled(moves: (partition: PartitionStore) => Mirror): SegmentStore {
    const store = smallStore({ policy: 'lru', intercept: moves });
    store.limiter.formats.followsUse = true;
    for (let i = 0; i < VALUES; i++) store.set(key(i), patterned(300, i), i, 0);
    return store;
  }

  it('retains recently read values, although they fill the small first segments', () => {
    const store = filled((partition) => new Mirror(partition));
    const hot = Array.from({ length: 20 }, (_, i) => i);
    for (const i of hot) store.touch(key(i));
    store.reclaimStep(0, STEP_BYTES);
    expect(hot.filter((i) => !has(store, i))).toEqual([]);
    expect(has(store, hot.length)).toBe(false);
    expect(has(store, VALUES - 1)).toBe(true);
  });

  it("moves at most one segment's bytes, and later steps free memory although everything was read", () => {
    let moves: CountingMoves | undefined;
    const store = filled((partition) => (moves = new CountingMoves(partition)));
    for (let i = 0; i < VALUES; i++) store.touch(key(i));
    const liveBytes = store.partition.table.liveBytes;
    store.reclaimStep(0, STEP_BYTES);
    expect(moves?.movedBytes).toBeLessThan(SMALL_LAYOUT.largestBytes + liveBytes / VALUES);
    // Moves may run three segments ahead, and then take three steps for each segment that is freed.
    for (let step = 0; step < 12; step++) expect(store.reclaimStep(0, STEP_BYTES)).toBe(true);
    expect(liveBytes - store.partition.table.liveBytes).toBeGreaterThanOrEqual(STEP_BYTES);
  });
});

it('the only value of a partition is spared once, and is not moved from segment to segment forever', () => {
  let moves: CountingMoves | undefined;
  const store = smallStore({ policy: 'lru', intercept: (partition) => (moves = new CountingMoves(partition)) });
  store.limiter.share({
    policy: 'lru',
    isTight: true,
    isAmple: false,
    mayClean: true,
    isReleasing: false,
    mayOpenForMoves: () => true,
    frees: () => true,
    isShared: () => false,
  });
  const valueBytes = SMALL_LAYOUT.largestBytes;
  store.set(bytes('only'), patterned(valueBytes, 1), 1, 0);
  store.touch(bytes('only'));
  const { liveBytes } = store.partition.table;
  expect(store.evictor.evictNext(true)).toBeGreaterThan(0);
  expect(moves?.movedBytes).toBeLessThanOrEqual(liveBytes);
});

it('a bit that flips in the length of a dead record aborts the cleaning of its segment', () => {
  const store = smallStore();
  const { partition, cleaner } = store;
  partition.verifiesBytes = true;
  // Otherwise only segments of tiny records are cleaned in several steps.
  partition.formats.logsSparseReleases = false;
  for (let i = 0; i < 1_000; i++) store.set(bytes(`key-${i}`), patterned(200, i), i, 0);
  // Each change cleans a little.
  for (let i = 0; i < 1_000 && cleaner.position[0] === 0; i++) if (i % 3 > 0) store.delete(bytes(`key-${i}`), 0);
  const [number = 0, , offset = 0] = cleaner.position;
  const segment = partition.table.get(number);
  const view = new RecordView();
  let at = offset;
  for (view.read(segment.bytes, at); segment.isLive(at); view.read(segment.bytes, at)) at += view.sizeBytes;
  expect(at).toBeLessThan(segment.length);
  segment.bytes[at + 2] = (segment.bytes[at + 2] ?? 0) ^ 0x40;
  expect(cleaner.reclaim(Infinity, 0)).toBe(false);
  expect(partition.table.get(number).isRaw).toBe(false);
});

it('a bit that flips in the length of a dead record aborts the eviction of its segment', () => {
  const store = smallStore();
  const { partition, evictor, limiter } = store;
  partition.verifiesBytes = true;
  limiter.policy = 'lru';
  for (let i = 0; i < 60; i++) store.set(bytes(`key-${i}`), patterned(200, i), i, 0);
  expect(evictor.evictNext(false)).toBeGreaterThan(0);
  const [number = 0, , offset = 0] = evictor.position;
  const segment = partition.table.get(number);
  const view = new RecordView();
  view.read(segment.bytes, offset);
  store.delete(view.key().slice(), 0);
  // The bit is in the length of its value.
  segment.bytes[offset + 3] = (segment.bytes[offset + 3] ?? 0) ^ 0x40;
  for (let calls = 0; calls < 30 && segment.isRaw; calls++) evictor.evictNext(false);
  expect(segment.isRaw).toBe(false);
});
