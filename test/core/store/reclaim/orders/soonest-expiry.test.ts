import { expect, test } from 'vitest';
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
