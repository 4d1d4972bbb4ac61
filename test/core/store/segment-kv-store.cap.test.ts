/**
 * Tests the memory limit of the Raft mode store: which writes are refused, which keys are evicted, and how long that
 * takes.
 */
import { describe, expect, test } from 'vitest';
import type { EvictionPolicy } from '../../../src/core/store/reclaim/eviction-policy.js';
import { ALWAYS } from '../../../src/protocol/requests.js';
import type { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import type { KvStore } from '../../../src/core/store/store.js';
import { founded, restoreInto } from './kv-store-fixture.js';
import { bytes, patterned } from './store-fixture.js';

describe('the memory limit', () => {
  const LIMIT_BYTES = 400_000;
  const limited = (policy: EvictionPolicy): SegmentKvStore => {
    const store = founded();
    store.setMemoryRules({ maxBytes: LIMIT_BYTES, policy });
    return store;
  };
  const put = (store: KvStore, name: string, content: Uint8Array): string => {
    const lifetime = { type: 'ttl', ttlMs: 600_000 } as const;
    const reply = store.apply({
      type: 'set',
      key: bytes(name),
      value: content,
      lifetime,
      condition: ALWAYS,
      returnOld: false,
    });
    return reply.type === 'rejected' ? reply.code : reply.type;
  };
  const has = (store: KvStore, name: string): boolean => {
    const reply = store.read({ type: 'inspect', key: bytes(name) }, 0);
    return reply.type === 'inspect' && reply.found;
  };

  test('with noeviction, a write that does not fit is refused with STORE_FULL, and other requests succeed', () => {
    const store = limited('noeviction');
    let count = 0;
    while (put(store, `key ${count}`, patterned(1_000, count)) === 'set') count++;
    expect(put(store, 'one more', patterned(1_000, 1))).toBe('STORE_FULL');
    expect(store.stats().keys).toBe(count);
    expect(store.apply({ type: 'append', key: bytes('key 0'), value: patterned(5_000, 1) })).toMatchObject({
      type: 'rejected',
      code: 'STORE_FULL',
    });
    for (let i = 0; i < count; i++) {
      expect(store.read({ type: 'get', key: bytes(`key ${i}`) }, 0)).toMatchObject({ value: patterned(1_000, i) });
    }
    for (let i = 0; i < count / 2; i++) store.apply({ type: 'delete', key: bytes(`key ${i}`), condition: ALWAYS });
    expect(put(store, 'one more', patterned(1_000, 1))).toBe('set');
  });

  test.each(['lru', 'ttl'] as const)('with %s, a write that does not fit evicts others', (policy) => {
    const store = limited(policy);
    for (let i = 0; i < 1_000; i++) expect(put(store, `key ${i}`, patterned(1_000, i))).toBe('set');
    expect(has(store, 'key 999')).toBe(true);
    expect(store.stats().keys).toBeGreaterThan(100);
    expect(store.stats().keys).toBeLessThan(LIMIT_BYTES / 1_000);
  });

  test('with lru, keys read on the leader stay on all replicas once their read marks are logged', () => {
    const leader = limited('lru');
    const follower = limited('lru');
    for (let i = 0; i < 2_000; i++) {
      leader.read({ type: 'get', key: bytes(`key ${i % 20}`) }, 0);
      const marks = leader.takeReadMarks();
      for (const store of [leader, follower]) {
        store.applyReadMarks(marks);
        put(store, `key ${i}`, patterned(1_000, i));
      }
    }
    // LRU is approximate: a spared key is evicted anyway if there is no memory to move it.
    const left = (from: number): number =>
      Array.from({ length: 20 }, (_, i) => has(leader, `key ${from + i}`)).filter(Boolean).length;
    expect(left(0)).toBeGreaterThan(10);
    expect(left(20)).toBe(0);
    expect(follower.stateHash()).toBe(leader.stateHash());
  });

  test('a replica that begins with a snapshot keeps the same large values', () => {
    const store = founded();
    store.setMemoryRules({ maxBytes: LIMIT_BYTES, policy: 'lru', keepsLarge: true });
    const restored = founded();
    const change = (i: number): void => {
      const fields = [{ name: bytes(`field ${i % 300}`), value: patterned(100, i) }];
      for (const each of [store, restored]) {
        each.apply({ type: 'change-hash', key: bytes(`hash ${i % 3}`), change: { type: 'set', fields } });
        put(each, `key ${i}`, patterned(1_000, i));
      }
    };
    for (let i = 0; i < 1_000; i++) change(i);
    restoreInto(restored, store.snapshot(), 4_096);
    expect(restored.memoryRules).toEqual(store.memoryRules);
    for (let i = 0; i < 1_000; i++) change(i);
    expect(restored.stateHash()).toBe(store.stateHash());
    expect(has(store, 'hash 1')).toBe(true);
  });

  test('read marks are deduplicated: one per key, none for marked keys, and none without lru', () => {
    const store = limited('lru');
    for (let i = 0; i < 100; i++) put(store, `key ${i}`, bytes('v'));
    for (let i = 0; i < 1_000; i++) store.read({ type: 'get', key: bytes(`key ${i % 100}`) }, 0);
    const marks = store.takeReadMarks();
    expect(marks).toHaveLength(100);
    store.applyReadMarks(marks);
    store.read({ type: 'get', key: bytes('key 1') }, 0);
    expect(store.takeReadMarks()).toEqual([]);
    store.setMemoryRules({ maxBytes: LIMIT_BYTES, policy: 'ttl' });
    put(store, 'key 1', bytes('w'));
    store.read({ type: 'get', key: bytes('key 1') }, 0);
    expect(store.takeReadMarks()).toEqual([]);
  });

  test('lowered below the used memory, it is reached by maintenance alone, in steps', () => {
    const store = founded();
    for (let i = 0; i < 2_000; i++) put(store, `key ${i}`, patterned(1_000, i));
    store.setMemoryRules({ maxBytes: LIMIT_BYTES, policy: 'lru' });
    let steps = 0;
    while (store.maintenanceDueMs <= store.timeMs && steps < 1_000) {
      store.advanceTime(store.timeMs);
      steps++;
    }
    expect(steps).toBeGreaterThan(3);
    expect(steps).toBeLessThan(50);
    expect(store.stats().keys).toBeLessThan(LIMIT_BYTES / 1_000);
    expect(store.stats().keys).toBeGreaterThan(100);
  });
});
