/** Tests a bit flip in a sealed segment of a primary. */
import { expect, test } from 'vitest';
import { segmentOf } from '../../../src/core/store/segments/layout.js';
import { recordedStore } from './entry-fixture.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

test('expiry does not walk a segment with a corrupt length, even that of a dead record', () => {
  const { store } = recordedStore();
  const { partition } = store;
  partition.verifiesBytes = true;
  store.set(bytes('dead'), bytes('v'.repeat(40)), 1, 1_000);
  store.set(bytes('mortal'), bytes('v'.repeat(40)), 2, 1_000, 5_000);
  expect(store.lookUp(bytes('mortal'), 1_000)).toBe('hit');
  const segment = partition.table.get(segmentOf(store.entry.location));
  for (let i = 0; segment.state === 'open'; i++) store.set(bytes(`key ${i}`), bytes('v'.repeat(40)), 3 + i, 1_000);
  store.set(bytes('dead'), bytes('elsewhere'), 1_000, 1_000);
  // The length of its key.
  segment.bytes[1] = (segment.bytes[1] ?? 0) ^ 0x20;
  store.tick(6_000, 1_000_000);
  expect(segment.isRaw).toBe(false);
  expect(store.values.expiringBytes).toBeGreaterThan(0);
  // A request that needs it triggers a rebuild.
  expect(store.expirer.segmentToFetch(6_000, () => true)).toBe(segment.number);
});

test('cleaning moves no record in which a bit has flipped since it started on the segment', () => {
  const { store } = recordedStore();
  const { partition, cleaner } = store;
  partition.verifiesBytes = true;
  // Otherwise only segments of tiny records are cleaned in several steps.
  partition.formats.logsSparseReleases = false;
  const keys = Array.from({ length: 600 }, (_, i) => bytes(`key ${i}`));
  for (const [i, key] of keys.entries()) store.set(key, bytes('v'.repeat(40)), 1 + i, 1_000);
  store.maintenance.defersCleaning = true;
  for (const [i, key] of keys.entries()) if (i % 3 > 0) store.delete(key, 1_000);
  const left = keys.filter((_, i) => i % 3 === 0);
  cleaner.reclaim(200, 0);
  const [number = 0, , offset = 0] = cleaner.position;
  const victim = partition.table.get(number);
  expect(offset).toBeGreaterThan(0);
  const damaged = left.filter(
    (key) => store.lookUp(key, 1_000) === 'hit' && segmentOf(store.entry.location) === number,
  );
  expect(damaged.length).toBeGreaterThan(1);
  for (const key of damaged) {
    store.lookUp(key, 1_000);
    const at = partition.found.keyEnd + 1;
    victim.bytes[at] = (victim.bytes[at] ?? 0) ^ 1;
  }
  while (partition.table.maybe(number)?.isRaw === true && cleaner.reclaim(200, 0));
  expect(partition.table.get(number).isRaw).toBe(false);
  for (const key of left) {
    if (store.lookUp(key, 1_000) === 'hit') expect(store.entry.copyOfValue()).toEqual(bytes('v'.repeat(40)));
    else expect(damaged).toContain(key);
  }
});
