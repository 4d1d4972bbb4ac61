import { expect, test } from 'vitest';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { segmentOf } from '../../../../src/core/store/segments/layout.js';
import { bytes, patterned, smallStore } from '../store-fixture.js';

const EXPIRY_MS = 5_000;

test.each<[string, (store: SegmentStore, segment: number) => void]>([
  ['expiry', (store) => store.expirer.step(EXPIRY_MS, Infinity)],
  ['eviction', (store, segment) => store.evictor.evictFrom(segment)],
])('the head of a value that %s has only begun to delete keeps its segment due (I160)', (_, beginDelete) => {
  const store = smallStore({ policy: 'ttl', maxBytes: 64 * 1024 * 1024 });
  store.set(bytes('large'), patterned(200_000, 1), 1, 0, EXPIRY_MS);
  store.lookUp(bytes('large'), 0);
  const { location } = store.entry;
  const { table } = store.partition;
  const head = table.get(segmentOf(location));
  for (let i = 0; head.state === 'open'; i++) store.set(bytes(`other${i}`), patterned(300, i), 1, 0);
  const first = [...table.all()].find((segment) => segment !== head && segment.state === 'sealed');
  store.partition.dropBytes(first?.number ?? 0);

  beginDelete(store, head.number);

  expect(store.lookUp(bytes('large'), 0)).toBe('miss');
  expect(head.soonestExpiryMs).toBeLessThanOrEqual(EXPIRY_MS + 60_000);
});
