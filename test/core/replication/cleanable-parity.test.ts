/** Tests the estimate for which a node waits for its peers before it evicts. */
import { expect, test } from 'vitest';
import { cleanableParityBytes } from '../../../src/core/replication/cleanable-parity.js';
import type { SegmentTable } from '../../../src/core/store/segments/segment-table.js';
import { bytes, patterned, smallStore } from '../store/store-fixture.js';

function denseTable(): SegmentTable {
  const store = smallStore();
  for (let i = 0; i < 4_000; i++) store.set(bytes(`key-${i}`), patterned(300, i), i, 0);
  return store.partition.table;
}

test('under lru and large writes, only the gaps that a primary would compact count as cleanable', () => {
  const table = denseTable();
  const cleanableAt = (factor: number, policy: 'lru' | 'noeviction', hasLargeWrites = true): number =>
    cleanableParityBytes(factor * table.writtenBytes, [table], policy, hasLargeWrites) / table.writtenBytes;
  expect(cleanableAt(1.4, 'lru')).toBe(0);
  expect(cleanableAt(1.4, 'lru', false)).toBeGreaterThan(0.1);
  expect(cleanableAt(2, 'lru')).toBeGreaterThan(0.3);
  expect(cleanableAt(1.4, 'noeviction')).toBeGreaterThan(0.2);
});
