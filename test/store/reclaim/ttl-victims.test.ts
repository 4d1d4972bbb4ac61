import { expect, test } from 'vitest';
import { decisionStateOf, restoreDecisionState } from '../../../src/store/snapshot/decision-state.js';
import { bytes, patterned, smallStore } from '../store-fixture.js';

test('volatile-lru keeps the keys that are read, and all keys without a TTL', () => {
  const store = smallStore({ policy: 'volatile-lru', maxBytes: 512 * 1024 });
  const keys = (name: string): Uint8Array[] => Array.from({ length: 50 }, (_, i) => bytes(`${name}${i}`));
  const [lasting, hot, cold] = [keys('lasting'), keys('hot'), keys('cold')];
  const value = patterned(300, 1);
  for (const key of lasting) store.set(key, value, 1, 0);
  for (const key of [...hot, ...cold]) store.set(key, value, 1, 0, 1_000_000);
  for (let i = 0; i < 4_000; i++) {
    if (i % 5 === 0) for (const key of hot) store.touch(key);
    store.set(bytes(`new${i}`), value, 1, 0, 2_000_000);
  }
  const kept = (some: Uint8Array[]): number => some.filter((key) => store.delete(key, 0)).length;
  expect(kept(lasting)).toBe(50);
  expect(kept(hot)).toBeGreaterThan(40);
  expect(kept(cold)).toBeLessThan(10);
});

test.each([
  ['lru', true, 3],
  ['volatile-lru', false, 4],
] as const)('%s keeps its number in snapshots', (policy, keepsLarge, number) => {
  const [store, restored] = [smallStore(), smallStore()];
  store.setCap(1e6, policy, keepsLarge);
  expect(decisionStateOf(store)[2]).toBe(number);
  restoreDecisionState(restored, decisionStateOf(store));
  expect([restored.cap.policy, restored.cap.keepsLarge]).toEqual([policy, keepsLarge]);
});
