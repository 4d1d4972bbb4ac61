import { expect, test } from 'vitest';
import { LockTable, type Waiter } from '../../../../src/actors/ecc/transactions/lock-table.js';

test('a waiter that throws does not keep the others waiting', () => {
  const table = new LockTable();
  const lockset = table.open({ id: 'holder', ageMs: 1, mode: 'read', homeKey: Uint8Array.of(1) });
  const resumed: number[] = [];
  for (const ageMs of [3, 1, 2]) {
    const resume = (): void => {
      resumed.push(ageMs);
      if (ageMs === 1) throw new Error('a bug');
    };
    lockset.waiters.push({ ageMs, request: {} as Waiter['request'], resume });
  }
  table.release(lockset);
  expect(() => table.wake()).toThrow('a bug');
  table.wake();
  expect(resumed).toEqual([1, 2, 3]);
});
