import { expect, test } from 'vitest';
import { GhostQueue } from '../../../../src/core/store/reclaim/ghost-queue.js';
import { avalanche } from '../../../../src/core/store/segments/byte-hash.js';

const KEYS = 50_000;

function afterEvictions(count: number, maxBytes = Infinity): GhostQueue {
  const ghosts = new GhostQueue();
  ghosts.fit(KEYS, maxBytes);
  for (let i = 0; i < count; i++) ghosts.add(avalanche(i), 'unused', 16);
  return ghosts;
}

test('the queue knows recent keys once, and hardly any that are old or were never added', () => {
  const ghosts = afterEvictions(3 * KEYS);
  const known = (first: number): number =>
    Array.from({ length: 5_000 }, (_, i) => ghosts.take(avalanche(first + i))).filter(Boolean).length / 5_000;
  expect(known(2.85 * KEYS)).toBeGreaterThan(0.97);
  for (const first of [2.85 * KEYS, 1.5 * KEYS, 0, 10 * KEYS]) expect(known(first)).toBeLessThan(0.001);
});

test('a key tells its kind once, and is still known afterwards', () => {
  const ghosts = afterEvictions(KEYS);
  for (const kind of ['used', 'unused', 'settled'] as const) {
    const tag = avalanche(-1);
    ghosts.add(tag, kind, 16);
    const found = [ghosts.settle(tag), ghosts.settle(tag), ghosts.take(tag), ghosts.settle(tag)];
    expect(found).toEqual([kind, 'settled', 'settled', undefined]);
  }
});

test('its memory is bounded by what evictions have freed, by the keys and by its allowance', () => {
  expect(afterEvictions(3_000).heldBytes).toBeLessThanOrEqual((3_000 * 16) / 2);
  expect(afterEvictions(KEYS, 20_000).heldBytes).toBeLessThanOrEqual(20_000);
  const ghosts = afterEvictions(KEYS);
  expect(ghosts.heldBytes).toBeGreaterThan(2 * KEYS);
  for (let keys = KEYS; keys >= 0; keys -= 500) {
    ghosts.fit(keys, Infinity);
    expect(ghosts.heldBytes).toBeLessThanOrEqual(3 * keys + 3_072);
  }
});
