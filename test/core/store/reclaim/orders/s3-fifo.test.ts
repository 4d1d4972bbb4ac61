/**
 * Tests the eviction order of `lru` in ecc mode, on a store that frees memory in steps as its node would make it do.
 */
import { describe, expect, it } from 'vitest';
import { Prng } from '../../../../../src/base/prng.js';
import { unitInterval, ZipfianRanks } from '../../../../../src/bench/workload/key-chooser.js';
import { offsetOf, segmentOf } from '../../../../../src/core/store/segments/layout.js';
import type { SegmentStore } from '../../../../../src/core/store/segments/segment-store.js';
import { bytes, SMALL_LAYOUT, smallStore } from '../../store-fixture.js';

const CAPACITY = 3_000;
const VALUE = new Uint8Array(200);

/** A cache of CAPACITY keys. */
class Cache {
  readonly store: SegmentStore = smallStore({ policy: 'lru', cleansWhenIdle: true });
  /** The most that one step has moved. */
  maxMovedBytes = 0;
  private version = 0;
  private freshKeys = 0;
  /** The number of segments ever released, when the current step began. */
  private releasedBefore = 0;

  constructor() {
    const isReleasing = (): boolean => this.released > this.releasedBefore;
    this.store.limiter.share({
      policy: 'lru',
      isTight: true,
      isAmple: false,
      mayClean: true,
      mayOpenForMoves: () => true,
      frees: () => true,
      isShared: () => false,
      get isReleasing(): boolean {
        return isReleasing();
      },
    });
  }

  private get released(): number {
    const { opened, count } = this.store.partition.table;
    return opened - count;
  }

  has(key: string): boolean {
    return this.store.lookUp(bytes(key), 0) === 'hit';
  }

  read(key: string): boolean {
    this.store.touch(bytes(key));
    return this.has(key);
  }

  write(key: string): void {
    const { store } = this;
    store.set(bytes(key), VALUE, ++this.version, 0);
    while (store.values.keyCount > CAPACITY) {
      const movedBefore = store.cleaner.movedBytes;
      this.releasedBefore = this.released;
      store.reclaimStep(0, SMALL_LAYOUT.largestBytes / 2);
      this.maxMovedBytes = Math.max(this.maxMovedBytes, store.cleaner.movedBytes - movedBefore);
    }
  }

  /** Writes keys that were never used before, and returns them. */
  writeFresh(count: number): string[] {
    const keys = Array.from({ length: count }, () => `fresh-${this.freshKeys++}`);
    for (const key of keys) this.write(key);
    return keys;
  }
}

/** Reads that fill on a miss; the miss ratio of their second half. */
function zipfMissRatio(cache: Pick<Cache, 'read' | 'write'>): number {
  const [ranks, prng, reads] = [new ZipfianRanks(), new Prng(1), 80 * CAPACITY];
  let misses = 0;
  for (let read = 0; read < reads; read++) {
    const key = String(ranks.next(10 * CAPACITY, unitInterval(prng)));
    if (cache.read(key)) continue;
    cache.write(key);
    if (read >= reads / 2) misses++;
  }
  return misses / (reads / 2);
}

describe('lru in ecc mode', () => {
  it('misses an eighth less than exact LRU on Zipf reads, and moves less than it writes', () => {
    const recent = new Set<string>();
    const exactLru = zipfMissRatio({
      read: (key) => recent.delete(key) && recent.add(key).has(key),
      write: (key) => void (recent.add(key).size > CAPACITY && recent.delete(recent.values().next().value ?? '')),
    });
    const cache = new Cache();
    expect(zipfMissRatio(cache)).toBeLessThan((exactLru * 7) / 8);
    expect(cache.store.cleaner.movedBytes).toBeLessThan(cache.store.evictor.evicted * VALUE.length);
  });

  it('evicts in the order of writing, and moves nothing, when nothing is read', () => {
    const cache = new Cache();
    const held = cache.writeFresh(3 * CAPACITY).map((key) => cache.has(key));
    expect(held.indexOf(true)).toBe(held.lastIndexOf(false) + 1);
    expect(cache.store.cleaner.movedBytes).toBe(0);
  });

  it('keeps keys that were read through a scan of three times its size, but not for ever', () => {
    const cache = new Cache();
    const read = cache.writeFresh(CAPACITY).filter((_, i) => i % 10 === 0);
    for (const key of read) cache.read(key);
    cache.writeFresh(3 * CAPACITY);
    expect(read.filter((key) => !cache.has(key))).toEqual([]);
    cache.writeFresh(6 * CAPACITY);
    // The open segment of the move head is not evicted.
    expect(read.filter((key) => cache.has(key)).length).toBeLessThan(SMALL_LAYOUT.largestBytes / VALUE.length);
  });

  it('loses no hot key, although they come to fill whole segments', () => {
    const cache = new Cache();
    const hot = cache.writeFresh(CAPACITY).filter((_, i) => i % 3 === 0);
    for (let round = 0; round < 120; round++) {
      expect(hot.filter((key) => !cache.read(key))).toEqual([]);
      cache.writeFresh(CAPACITY / 10);
    }
  });

  it('keeps the newest keys and bounds its moves, although every older key is read', () => {
    const cache = new Cache();
    const keys = cache.writeFresh(CAPACITY);
    for (let round = 0; round < 100; round++) {
      for (const key of keys) cache.read(key);
      const newest = cache.writeFresh(CAPACITY / 25);
      expect(newest.filter((key) => !cache.has(key))).toEqual([]);
      keys.push(...newest);
    }
    const recordBytes = cache.store.partition.table.liveBytes / cache.store.values.keyCount;
    expect(cache.maxMovedBytes).toBeLessThan(SMALL_LAYOUT.largestBytes + 2 * recordBytes);
    expect(cache.store.cleaner.movedBytes).toBeLessThan(3.1 * cache.store.evictor.evicted * recordBytes);
  });
});

it('a count of reads never marks a neighbouring record', () => {
  const store = smallStore({ policy: 'lru' });
  const { table } = store.partition;
  const write = (key: string, valueBytes: number): number => {
    store.set(bytes(key), new Uint8Array(valueBytes), 1, 0);
    store.lookUp(bytes(key), 0);
    return store.entry.location;
  };
  const tiny = write('a', 1);
  table.touch(tiny, 3);
  const large = write('b', 100);
  table.touch(tiny, 3);
  const usesOf = (location: number): number => table.get(segmentOf(location)).usesOf(offsetOf(location));
  expect([usesOf(tiny), usesOf(large)]).toEqual([1, 0]);
  table.touch(large, 5);
  expect([usesOf(tiny), usesOf(large)]).toEqual([1, 3]);
});
