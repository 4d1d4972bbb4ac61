/** Tests that the share of a full cache that is left for new keys adapts to the workload, on the store of each mode. */
import { describe, expect, test } from 'vitest';
import type { EvictionPolicy } from '../../../../src/core/store/reclaim/eviction-policy.js';
import { MAX_LIFETIMES } from '../../../../src/core/store/reclaim/protection.js';
import { restoreInto } from '../kv-store-fixture.js';
import { bytes } from '../store-fixture.js';
import { Cache, set, TTL } from './evicting-cache.js';
import { newReplica } from './mixed-history.js';

interface Workload {
  /** The writes between that of an object and its only read, as a share of the objects that fit. */
  readonly delay: number;
  readonly value?: Uint8Array;
  /** Whether an object that misses is written again. */
  readonly refills?: boolean;
  /** Called after each write of a new object. */
  readonly onStep?: (step: number) => void;
}

const keysOf = (name: string, count: number): readonly Uint8Array[] =>
  Array.from({ length: count }, (_, i) => bytes(`${name} ${i}`));
const sizeOf = (cache: Cache): number => cache.store.segmentStore.values.keyCount;
const lifetimesOf = (cache: Cache): number => cache.store.segmentStore.partition.table.protection.lifetimes;

function fullCache(mode: 'ecc' | 'raft', policy: EvictionPolicy = 'lru', value?: Uint8Array, scale = 1): Cache {
  const cache = new Cache(mode, policy, true, scale);
  for (let i = 0; i < 2 * sizeOf(cache) + 1; i++) cache.write(set(bytes(`unread ${i}`), TTL, value));
  return cache;
}

/** Writes four times the objects that fit, and returns the hit ratio of the second half. */
function readLater(cache: Cache, { delay, value, refills = false, onStep }: Workload): number {
  const lag = Math.round(delay * sizeOf(cache));
  const keys = keysOf('object', 4 * sizeOf(cache));
  const hits = keys.map((key, step) => {
    cache.write(set(key, TTL, value));
    onStep?.(step);
    const due = keys[step - lag];
    return due !== undefined && (refills ? cache.lookAside([due]) === 0 : cache.read(due));
  });
  return hits.slice(keys.length / 2).filter(Boolean).length / (keys.length / 2);
}

describe.each(['ecc', 'raft'] as const)('in %s mode', (mode) => {
  describe.each(['lru', 'volatile-lru'] as const)('under %s', (policy) => {
    test.each([0.25, 0.45])('objects hit that are read once, after writes of %d of the cache', (delay) => {
      expect(readLater(fullCache(mode, policy), { delay })).toBeGreaterThan(0.95);
    });

    test('so do objects of several fragments', () => {
      const value = new Uint8Array(3_000);
      expect(readLater(fullCache(mode, policy, value), { delay: 0.45, value })).toBeGreaterThan(0.9);
    });
  });

  test('objects of many segments hit too, and most of their bytes never move', () => {
    const value = new Uint8Array(60_000);
    const cache = fullCache(mode, 'lru', value, 6);
    const writtenBytes = 4 * sizeOf(cache) * value.length;
    expect(readLater(cache, { delay: 0.45, value })).toBeGreaterThan(0.9);
    expect(cache.store.segmentStore.evictor.sparedBytes).toBeLessThan(writtenBytes / 3);
  });

  test('such objects also hit if each miss writes them again', () => {
    expect(readLater(fullCache(mode), { delay: 0.4, refills: true })).toBeGreaterThan(0.95);
  });

  test('hot keys stay beside objects that are read too late, and through a scan that follows', () => {
    const cache = fullCache(mode);
    const hot = keysOf('hot', 200);
    for (const key of hot) cache.write(set(key));
    let misses = 0;
    readLater(cache, { delay: 0.7, onStep: (step) => (misses += step % 300 === 0 ? cache.lookAside(hot) : 0) });
    expect([misses, lifetimesOf(cache) < 2]).toEqual([0, true]);
    cache.lookAside(hot);
    cache.fill(1.5);
    expect(cache.countMissing(hot)).toBe(0);
  });

  test('the protection returns during a scan, and when used keys miss', () => {
    const [scanned, looped] = [fullCache(mode), fullCache(mode)];
    for (const cache of [scanned, looped]) readLater(cache, { delay: 0.45 });
    scanned.fill(7);
    expect(lifetimesOf(scanned)).toBe(MAX_LIFETIMES);
    // LRU misses every key of this loop.
    const loop = keysOf('loop', Math.round(1.2 * sizeOf(looped)));
    const misses = Array.from({ length: 12 }, () => looped.lookAside(loop));
    expect(misses.slice(8).reduce((a, b) => a + b)).toBeLessThan(2 * loop.length);
  });

  test('a key that is polled counts once, and one that was deleted does not count', () => {
    const cache = fullCache(mode);
    const keys = cache.fill(1.3);
    const evicted = keys[cache.countMissing(keys) - 1]!;
    for (let i = 0; i < 1_000; i++) expect(cache.read(evicted)).toBe(false);
    for (const key of keys.slice(-500)) {
      cache.read(key);
      cache.write({ type: 'delete', key, condition: { type: 'always' } });
      cache.read(key);
    }
    expect(cache.store.wantedLifetimes).toBe(MAX_LIFETIMES);
  });
});

test.each([
  { valueBytes: 200, scale: 1, period: 250 },
  { valueBytes: 60_000, scale: 6, period: 3 },
])(
  'I100 d: replicas agree on values of $valueBytes bytes, across snapshots and leaders',
  ({ valueBytes, scale, period }) => {
    const value = new Uint8Array(valueBytes);
    const cache = fullCache('raft', 'lru', value, scale);
    const seen = new Set<number>();
    const onStep = (step: number): void => {
      if (step % period !== 0) return;
      if (cache.follower !== undefined) {
        expect(cache.follower.stateHash()).toBe(cache.store.stateHash());
        if (step % (4 * period) === 0) cache.store = cache.follower;
      }
      const snapshot = cache.store.snapshot();
      restoreInto((cache.follower = newReplica()), snapshot, 4_096);
      snapshot.release();
      expect(cache.follower.memoryRules).toEqual(cache.store.memoryRules);
      seen.add(lifetimesOf(cache));
    };
    expect(readLater(cache, { delay: 0.45, value, onStep })).toBeGreaterThan(0.8);
    expect(seen.size).toBeGreaterThan(2);
  },
);

test('misses change nothing that is replicated until the leader logs the protection', () => {
  const cache = fullCache('raft');
  const keys = cache.fill(1.5);
  const evicted = keys.slice(0, cache.countMissing(keys));
  const hash = cache.store.stateHash();
  for (const key of evicted) cache.read(key);
  expect(cache.store.wantedLifetimes).toBeLessThan(MAX_LIFETIMES);
  expect(cache.store.stateHash()).toBe(hash);
});
