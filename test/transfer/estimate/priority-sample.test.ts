import { expect, test } from 'vitest';
import { PrioritySample, type Weighted } from '../../../src/transfer/estimate/priority-sample.js';

function sampleOf(sizes: readonly number[], budget: number): { sample: PrioritySample<number>; loads: number } {
  const sample = new PrioritySample<number>(budget, () => 1);
  let loads = 0;
  for (const size of sizes) sample.offer(size, () => (loads++, size));
  return { sample, loads };
}

const totalOf = (items: readonly Weighted<number>[]): number =>
  items.reduce((sum, { item, weight }) => sum + item * weight, 0);

test('items within the budget are all kept, and stand for themselves', () => {
  expect(sampleOf([5, 1, 9], 3).sample.weighted()).toEqual([5, 1, 9].map((item) => ({ item, weight: 1 })));
});

test('a huge item is kept wherever it comes, and few of the others are loaded', () => {
  for (const at of [0, 50_000, 99_999]) {
    const { sample, loads } = sampleOf(new Array<number>(100_000).fill(10).with(at, 1e6), 100);
    expect(sample.weighted()).toHaveLength(100);
    expect(sample.weighted()).toContainEqual({ item: 1e6, weight: 1 });
    expect(totalOf(sample.weighted())).toBeCloseTo(1e6 + 999_990);
    expect(loads).toBeLessThan(1_200);
  }
});

test('the weights estimate the sum of a subset, also if the input is sorted', () => {
  const sizes = [...new Array<number>(90_000).fill(10), ...new Array<number>(10_000).fill(210)];
  const items = sampleOf(sizes, 4_000).sample.weighted();
  expect(totalOf(items.filter(({ item }) => item === 10)) / 900_000).toBeCloseTo(1, 1);
});

test('other items stand in for an unusable one, unless it stood only for itself', () => {
  const { sample } = sampleOf([1e6, ...Array.from({ length: 10_000 }, (_, i) => 10 + (i % 2))], 100);
  expect(totalOf(sample.weighted((size) => size === 10))).toBeCloseTo(105_000);
});
