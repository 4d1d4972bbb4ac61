import { expect, test } from 'vitest';
import { MemorySumsCache } from '../../../../src/core/replication/resync/memory-sums-cache.js';

function counted(): { readonly sums: MemorySumsCache; readonly held: { bytes: number } } {
  const held = { bytes: 1 };
  return { sums: new MemorySumsCache(() => ({ heldBytes: held.bytes, reservedBytes: 0 })), held };
}

test('a sum is computed once, and again after a possible change', () => {
  const { sums, held } = counted();
  expect(sums.now.heldBytes).toBe(1);
  held.bytes = 2;
  expect(sums.now.heldBytes).toBe(1);
  sums.invalidate();
  expect(sums.now.heldBytes).toBe(2);
});

test('during a change it is computed each time, also after a nested change has ended', () => {
  const { sums, held } = counted();
  sums.begin();
  expect(sums.now.heldBytes).toBe(1);
  held.bytes = 2;
  expect(sums.now.heldBytes).toBe(2);
  sums.begin();
  sums.end();
  held.bytes = 3;
  expect(sums.now.heldBytes).toBe(3);
  held.bytes = 4;
  sums.end();
  expect(sums.now.heldBytes).toBe(4);
});
