/** Tests how much of a store is moved and how much is left dead, during writes and after they stop. */
import { expect, it } from 'vitest';
import { Prng } from '../../../../src/base/prng.js';
import { STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { bytes, patterned, smallStore } from '../store-fixture.js';

const KEYS = 400;
const deadBytes = ({ partition }: SegmentStore): number => partition.table.writtenBytes - partition.table.liveBytes;

it('a small store moves little while it is written to, and releases the memory when it is cleaned while idle', () => {
  const eager = smallStore({ layout: STANDARD_LAYOUT });
  // From cluster version 9 on, a small store of raft mode is not cleaned eagerly either.
  eager.limiter.formats.hasLargeElements = false;
  const whenIdle = smallStore({ layout: STANDARD_LAYOUT, cleansWhenIdle: true });
  let maxDead = 0;
  for (const store of [eager, whenIdle]) {
    const prng = new Prng(1);
    for (let i = 0; i < KEYS; i++) store.set(bytes(`key-${i}`), patterned(100, i), i, 0);
    for (let i = KEYS; i < 20 * KEYS; i++) {
      store.set(bytes(`key-${prng.below(KEYS)}`), patterned(100, i), i, 0);
      if (store === whenIdle) maxDead = Math.max(maxDead, deadBytes(store));
    }
  }
  expect(whenIdle.cleaner.movedBytes).toBeLessThan(eager.cleaner.movedBytes / 4);
  // This allows for the tolerated dead bytes and the segment that is being cleaned.
  expect(maxDead).toBeLessThan(64 * 1024);

  while (whenIdle.cleaner.stepInOne(100_000));
  expect(deadBytes(whenIdle)).toBeLessThan(0.2 * whenIdle.partition.table.liveBytes);
  for (let i = 0; i < KEYS; i++) expect(whenIdle.lookUp(bytes(`key-${i}`), 0)).toBe('hit');
});

it('a large store keeps its dead bytes within a fifth of the live ones under endless overwriting', () => {
  const store = smallStore({ layout: STANDARD_LAYOUT, cleansWhenIdle: true });
  const [keys, value, prng] = [12_000, patterned(1_024, 0), new Prng(1)];
  let maxDead = 0;
  for (let i = 0; i < 4 * keys; i++) {
    store.set(bytes(`key-${i < keys ? i : prng.below(keys)}`), value, i, 0);
    maxDead = Math.max(maxDead, deadBytes(store));
  }
  const { liveBytes } = store.partition.table;
  expect(maxDead / liveBytes).toBeLessThan(0.2);
  while (store.cleaner.stepInOne(100_000));
  expect(deadBytes(store) / liveBytes).toBeLessThan(0.08);
});

it('a store moves far less within its allowance of dead bytes, and is never much more than half dead', () => {
  const [keys, value] = [3_000, patterned(1_024, 0)];
  const [without, within] = [0, 16 * 1024 ** 2].map((toleratedDeadBytes) => {
    const store = smallStore({ layout: STANDARD_LAYOUT, cleansWhenIdle: true });
    store.cleaner.toleratedDeadBytes = toleratedDeadBytes;
    const prng = new Prng(1);
    for (let i = 0; i < 6 * keys; i++) store.set(bytes(`key-${i < keys ? i : prng.below(keys)}`), value, i, 0);
    expect(deadBytes(store) / store.partition.table.liveBytes).toBeLessThan(1.1);
    return store.cleaner.movedBytes;
  });
  expect(within).toBeLessThan((without ?? 0) / 5);
});
