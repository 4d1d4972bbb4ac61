/**
 * Tests the guarantees of the Raft mode store beyond those of the Map store (segment-kv-store.property.test.ts):
 * bounded work and memory.
 */
import { type MemoryRules, NO_LIMIT } from '../../../src/core/store/reclaim/memory-limiter.js';
import { describe, expect, test } from 'vitest';
import { bytesEqual, concatBytes, EMPTY_BYTES } from '../../../src/base/bytes.js';
import { LIMITS } from '../../../src/base/limits.js';
import { ALWAYS } from '../../../src/protocol/requests.js';
import { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import { MapStore } from '../../oracle/map-store.js';
import { CLUSTER, founded, newStore, restoreInto, set } from './kv-store-fixture.js';
import { bytes, patterned } from './store-fixture.js';

describe('expiry', () => {
  test('advancing to the next expiry time yields a later one within a few calls, until the store is empty', () => {
    const store = founded();
    const plain = new MapStore();
    for (const each of [store, plain]) {
      for (let i = 0; i < 5_000; i++) set(each, `key ${i}`, bytes('v'), 1 + ((i * 7) % 500));
      for (let i = 0; i < 5_000; i += 2) set(each, `key ${i}`, bytes('w'), 1_000 + i);
    }
    let calls = 0;
    while (store.maintenanceDueMs < Infinity) {
      const due = store.maintenanceDueMs;
      expect(due).toBeLessThanOrEqual(plain.maintenanceDueMs);
      store.advanceTime(due);
      plain.advanceTime(due);
      calls++;
    }
    expect(calls).toBeLessThan(10_000);
    expect(store.read({ type: 'count' }, 0)).toEqual({ type: 'count', keys: 0 });
    expect(plain.read({ type: 'count' }, 0)).toEqual({ type: 'count', keys: 0 });
  });

  test('an expired key does not exist, even if removing all expired keys takes several calls', () => {
    const store = founded();
    for (let i = 0; i < 20_000; i++) set(store, `key ${i}`, bytes('v'), 10);
    store.advanceTime(20);
    expect(store.stats().keys).toBeGreaterThan(0);
    for (let i = 0; i < 20_000; i += 371) {
      expect(store.read({ type: 'get', key: bytes(`key ${i}`) }, 20)).toMatchObject({ value: null });
    }
    let calls = 0;
    while (store.maintenanceDueMs <= 20 && calls < 100) {
      store.advanceTime(20);
      calls++;
    }
    expect(store.stats().keys).toBe(0);
    expect(calls).toBeLessThan(20);
  });
});

describe('cleaning of a small store', () => {
  function liveShareAfterOverwrites(rules: MemoryRules): number {
    const store = new SegmentKvStore();
    store.setMemoryRules(rules);
    for (let i = 0; i < 60_000; i++) set(store, `key ${i % 20_000}`, patterned(200, i));
    const { liveBytes, writtenBytes } = store.segmentStore.partition.table;
    return liveBytes / writtenBytes;
  }
  const VERSION_8 = { ...NO_LIMIT, supportsCollections: true, hasSmallRecords: true } as const;
  const VERSION_9 = { ...VERSION_8, hasLargeElements: true } as const;

  test('tolerates as many dead bytes as live ones', () => {
    expect(liveShareAfterOverwrites(VERSION_9)).toBeCloseTo(0.5, 1);
  });

  test.each([
    ['before cluster version 9', VERSION_8],
    ['above half of the memory limit', { ...VERSION_9, maxBytes: 8 * 2 ** 20 }],
  ])('keeps it dense %s', (_, rules) => {
    expect(liveShareAfterOverwrites(rules)).toBeGreaterThan(0.87);
  });
});

describe('replies', () => {
  test('belong to the caller: later writes do not change them', () => {
    const store = founded();
    set(store, 'a', bytes('before'));
    const reply = store.read({ type: 'get', key: bytes('a') }, 0);
    for (let i = 0; i < 3_000; i++) set(store, 'a', patterned(100, i));
    expect(reply).toMatchObject({ value: bytes('before') });
  });

  test('a scan page ends at its byte limit, but holds at least one value', () => {
    const store = new SegmentKvStore();
    const large = patterned(LIMITS.maxScanPageBytes + 1, 1);
    for (const name of ['a', 'b', 'c']) set(store, name, large);
    const page = store.read({ type: 'scan', prefix: EMPTY_BYTES, cursor: EMPTY_BYTES, limit: 10, withValues: true }, 0);
    if (page.type !== 'scan') throw new Error('a scan is answered by a page');
    expect(page.entries.map((entry) => bytesEqual(entry.value, large))).toEqual([true]);
    expect(page.cursor.length).toBeGreaterThan(0);
  });
});

describe('the seed of the hash', () => {
  test('is set once at bootstrap, for the whole cluster', () => {
    const [one, same, other] = [founded(), founded(), founded(CLUSTER.replace('0', 'f'))];
    same.onFounded(CLUSTER.replace('0', 'e'));
    for (const store of [one, same, other]) set(store, 'a', bytes('v'));
    expect(same.stateHash()).toBe(one.stateHash());
    expect(other.stateHash()).not.toBe(one.stateHash());
  });

  test('is restored from a snapshot', () => {
    const store = founded();
    set(store, 'a', bytes('v'));
    const restored = newStore();
    restoreInto(restored, store.snapshot(), 7);
    restored.onFounded(CLUSTER.replace('0', 'e'));
    expect(restored.stateHash()).toBe(store.stateHash());
    expect(restored.read({ type: 'get', key: bytes('a') }, 0)).toMatchObject({ value: bytes('v'), version: 1 });
  });
});

describe('memory', () => {
  const filled = (): SegmentKvStore => {
    const store = founded();
    for (let i = 0; i < 2_000; i++) set(store, `key ${i}`, patterned(3_000, i));
    return store;
  };

  /** Excludes idle regions, which the pool keeps for reuse (slab-pool.ts). */
  const inUse = (store: SegmentKvStore): number => store.stats().bytes - store.stats().bytesFor.idle;

  test('is released by a flush, or with the snapshot that holds it', () => {
    const store = filled();
    const before = inUse(store);
    const snapshot = store.snapshot();
    expect(store.apply({ type: 'flush' })).toEqual({ type: 'flush', removed: 2_000 });
    expect(store.stats()).toMatchObject({ keys: 0 });
    const restored = newStore();
    restoreInto(restored, snapshot, 100_000);
    expect(restored.stats()).toMatchObject({ keys: 2_000 });
    snapshot.release();
    snapshot.release();
    expect(inUse(store)).toBeLessThan(before / 2);
  });

  test('is reported by purpose, and the parts add up to the total', () => {
    const store = filled();
    const snapshot = store.snapshot();
    for (let i = 0; i < 500; i++) store.apply({ type: 'delete', key: bytes(`key ${i}`), condition: ALWAYS });
    const { bytes: total, bytesFor } = store.stats();
    expect(Object.values(bytesFor).reduce((sum, each) => sum + each)).toBe(total);
    expect(bytesFor.live).toBeGreaterThan(1_500 * 3_000);
    expect(bytesFor.lingering).toBeGreaterThan(0);
    snapshot.release();
    expect(store.stats().bytesFor.lingering).toBe(0);
  });

  test('of the state that a restore replaces is released', () => {
    const store = filled();
    const before = inUse(store);
    const snapshot = founded().snapshot();
    restoreInto(store, snapshot, 100);
    expect(store.stats().keys).toBe(0);
    expect(inUse(store)).toBeLessThan(before / 2);
  });

  test('of a snapshot that turns out to be corrupt is released, and the store is unchanged', () => {
    const store = filled();
    const whole = concatBytes([...store.snapshot().pieces()]);
    const other = founded();
    set(other, 'a', bytes('mine'));
    const before = { keys: other.stats().keys, bytes: inUse(other) };
    const damaged = whole.slice();
    damaged[whole.length - 100] = (damaged[whole.length - 100] ?? 0) ^ 1;
    const restore = other.startRestore();
    expect(() => {
      restore.write(damaged);
      restore.finish();
    }).toThrow('checksum');
    const truncated = other.startRestore();
    truncated.write(whole.subarray(0, whole.length - 1));
    expect(() => truncated.finish()).toThrow('too early');
    expect(other.read({ type: 'get', key: bytes('a') }, 0)).toMatchObject({ value: bytes('mine') });
    expect(other.stats().keys).toBe(before.keys);
    expect(inUse(other)).toBeLessThan(4 * before.bytes + 2 ** 21);
  });
});
