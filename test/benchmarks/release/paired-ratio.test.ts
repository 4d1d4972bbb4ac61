import { expect, test } from 'vitest';
import { estimateRatio } from './paired-ratio.js';

test('reciprocal ratios cancel', () => {
  const { ratio, low, high } = estimateRatio([2, 0.5]);
  expect(ratio).toBeCloseTo(1);
  expect(Math.log(high)).toBeCloseTo(12.706 * Math.LN2);
  expect(low * high).toBeCloseTo(1);
});

test('the interval narrows with more pairs', () => {
  const widthOf = (pairs: number): number => {
    const { low, high } = estimateRatio(Array.from({ length: pairs }, (_, i) => (i % 2 === 0 ? 1.02 : 1.08)));
    return high - low;
  };
  expect(widthOf(10)).toBeLessThan(widthOf(4));
  expect(widthOf(12)).toBeLessThan(widthOf(10));
});

test('a single pair has no interval', () => {
  expect(estimateRatio([1])).toEqual({ ratio: 1, low: NaN, high: NaN });
});
