import { describe, expect, test } from 'vitest';
import type { SegmentStore } from '../../../../../src/core/store/segments/segment-store.js';
import { decisionStateOf, restoreDecisionState } from '../../../../../src/core/store/snapshot/decision-state.js';
import { newestStore } from '../../../../support/newest-formats.js';
import { bytes, patterned, smallStore } from '../../store-fixture.js';

test('volatile-lru keeps the keys that are read, and all keys without a TTL', () => {
  const store = smallStore({ policy: 'volatile-lru', maxBytes: 512 * 1024 });
  const keys = (name: string): Uint8Array[] => Array.from({ length: 50 }, (_, i) => bytes(`${name}${i}`));
  const [persistent, hot, cold] = [keys('lasting'), keys('hot'), keys('cold')];
  const value = patterned(300, 1);
  for (const key of persistent) store.set(key, value, 1, 0);
  for (const key of [...hot, ...cold]) store.set(key, value, 1, 0, 1_000_000);
  for (let i = 0; i < 4_000; i++) {
    if (i % 5 === 0) for (const key of hot) store.touch(key);
    store.set(bytes(`new${i}`), value, 1, 0, 2_000_000);
  }
  const kept = (some: Uint8Array[]): number => some.filter((key) => store.delete(key, 0)).length;
  expect(kept(persistent)).toBe(50);
  expect(kept(hot)).toBeGreaterThan(40);
  expect(kept(cold)).toBeLessThan(10);
});

test.each([
  ['lru', true, 3],
  ['volatile-lru', false, 4],
] as const)('%s keeps its number in snapshots', (policy, keepsLarge, number) => {
  const [store, restored] = [smallStore(), smallStore()];
  store.setLimit(1e6, policy, keepsLarge);
  expect(decisionStateOf(store)[2]).toBe(number);
  restoreDecisionState(restored, decisionStateOf(store));
  expect([restored.limiter.policy, restored.limiter.keepsLarge]).toEqual([policy, keepsLarge]);
});

test('a segment that stays due only for expiring fields is fetched for eviction once', () => {
  const kv = newestStore();
  const fields = [{ name: bytes('f'), value: bytes('v'), expiresAtMs: 5_000 }];
  kv.apply({ type: 'change-hash', key: bytes('hash'), change: { type: 'set', fields } });
  const store = kv['segments'];
  for (let i = 0; i < 2_000; i++) store.set(bytes(`lasting${i}`), patterned(300, i), 1, 0);
  const [due, other] = [...store.partition.table.all()].filter(({ state }) => state === 'sealed');
  if (due === undefined || other === undefined) expect.fail('two segments are sealed');
  const content = due.bytes.slice(0, due.length);
  for (const { number } of [due, other]) store.partition.dropBytes(number);
  store.setLimit(Infinity, 'ttl');
  expect(store.evictor.segmentToFetch(false)).toBe(due.number);
  store.partition.restoreBytes(due.number, content);
  expect(store.evictor.evictFrom(due.number)).toBe(0);
  store.partition.dropBytes(due.number);
  expect(store.evictor.segmentToFetch(false)).toBe(0);
});

/** Fills a store under `ttl` with 30 values for a day, then writes short-lived ones. Returns how many of the 30 stay. */
function lastingValuesLeft(
  samplesKeys: boolean,
  write: (store: SegmentStore, key: Uint8Array, expiresAtMs: number) => void,
): number {
  const store = smallStore({ policy: 'ttl', maxBytes: 4 * 1024 * 1024 });
  store.limiter.formats.samplesKeys = samplesKeys;
  const lasting = Array.from({ length: 30 }, (_, i) => bytes(`day${i}`));
  for (let i = 0; i < 300; i++) {
    if (i < 60 && i % 2 === 0) write(store, lasting[i / 2]!, 86_400_000);
    write(store, bytes(`minutes${i}`), 600_000 + i);
  }
  return lasting.filter((key) => store.delete(key, 0)).length;
}

describe.each<[string, Parameters<typeof lastingValuesLeft>[1]]>([
  ['fragments', (store, key, expiresAtMs) => void store.set(key, patterned(40_000, 1), 1, 0, expiresAtMs)],
  [
    'keys without a TTL',
    (store, key, expiresAtMs) => {
      store.set(key, patterned(30_000, 1), 1, 0, expiresAtMs);
      for (let i = 0; i < 100; i++) store.set(Buffer.concat([key, bytes(`:${i}`)]), bytes('v'), 1, 0);
    },
  ],
])('if most records are %s', (_, write) => {
  test('ttl still evicts what expires soonest', () => {
    expect(lastingValuesLeft(true, write)).toBe(30);
  });

  test('a log before cluster version 14 still evicts the lone candidate of a sample', () => {
    expect(lastingValuesLeft(false, write)).toBeLessThan(28);
  });
});
