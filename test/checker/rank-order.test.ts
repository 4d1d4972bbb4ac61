import { describe, expect, it } from 'vitest';
import { RankOrder } from './rank-order.js';

const allowed = (order: RankOrder, items: number): readonly number[] =>
  [...Array(items).keys()].filter((item) => order.allows(item));

describe('a ladder', () => {
  it('allows the items with the lowest number, and those without a number', () => {
    expect(allowed(new RankOrder([7, 3, undefined, 3]), 4)).toEqual([1, 2, 3]);
  });

  it('allows the next number when the lowest are taken, and not before', () => {
    const order = new RankOrder([7, 3, undefined, 3]);
    order.take(1);
    expect(order.allows(0)).toBe(false);
    order.take(3);
    expect(order.allows(0)).toBe(true);
  });

  it('goes back when items are put back', () => {
    const order = new RankOrder([1, 2, 3]);
    for (const item of [0, 1, 2]) order.take(item);
    for (const item of [2, 1]) order.restore(item);
    expect(order.allows(1)).toBe(true);
    expect(order.allows(2)).toBe(false);
  });
});
