import { expect, it } from 'vitest';
import { DeadByteBudget } from '../../../../src/core/replication/memory/dead-byte-budget.js';

const MIB = 1024 ** 2;

it('divides the allowance among the partitions that are being written to', () => {
  const [budget, one, other] = [new DeadByteBudget(), {}, {}];
  expect(budget.claim(one, 0, Infinity)).toBe(16 * MIB);
  expect(budget.claim(one, 10, Infinity)).toBe(16 * MIB);
  expect(budget.claim(other, 20, Infinity)).toBe(8 * MIB);
  expect(budget.claim(one, 600, Infinity)).toBe(8 * MIB);
  expect(budget.claim(one, 1_100, Infinity)).toBe(16 * MIB);
});

it('takes only a small part of a low memory limit', () => {
  expect(new DeadByteBudget().claim({}, 0, 64 * MIB)).toBe(2 * MIB);
});
