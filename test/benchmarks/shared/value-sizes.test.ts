import { expect, test } from 'vitest';
import { valuesAround } from './value-sizes.js';

function sizesOf(meanBytes: number, count: number): number[] {
  const valueOf = valuesAround(meanBytes);
  return Array.from({ length: count }, (_, n) => valueOf(n).length);
}

const meanOf = (sizes: readonly number[]): number => sizes.reduce((sum, size) => sum + size, 0) / sizes.length;

test.each([30, 100, 1_024])('values of %i bytes on average have every size within a half of that', (mean) => {
  const sizes = sizesOf(mean, 10_000);
  expect([Math.min(...sizes), Math.max(...sizes), new Set(sizes).size]).toEqual([mean / 2, 1.5 * mean, mean + 1]);
  expect(meanOf(sizes) / mean).toBeCloseTo(1, 3);
});

test('the few samples of a large size have nearly its mean', () => {
  expect(Math.abs(meanOf(sizesOf(2 ** 21, 32)) / 2 ** 21 - 1)).toBeLessThan(0.02);
});
