import { expect, test } from 'vitest';
import { finished, ITEMS_PER_SLICE, sortPaced } from '../../src/base/paced.js';

const itemsOf = (length: number): { readonly key: number; readonly place: number }[] =>
  Array.from({ length }, (_, place) => ({ key: (place * 7_919) % 101, place }));

test.each([0, 1, ITEMS_PER_SLICE, ITEMS_PER_SLICE + 1, 9_999])(
  '%i items are sorted, and equal ones keep their order',
  (n) => {
    const items = itemsOf(n);
    expect(finished(sortPaced(items, (a, b) => a.key - b.key))).toEqual(items.toSorted((a, b) => a.key - b.key));
  },
);

test('the number of comparisons between two pauses of a sort is bounded', () => {
  let [compared, maximum] = [0, 0];
  const pieces = sortPaced(itemsOf(100_000), (a, b) => {
    maximum = Math.max(maximum, ++compared);
    return a.key - b.key;
  });
  while (pieces.next().done !== true) compared = 0;
  expect(maximum).toBeLessThan(15 * ITEMS_PER_SLICE);
});
