import { expect, test } from 'vitest';
import { LargeMap } from '../../src/base/large-map.js';

test.each([0, 3, 65_536, 65_537, 90_000])('with %i keys it matches a Map, in the same order', (count) => {
  const [large, plain] = [new LargeMap<number | undefined>(), new Map<string, number | undefined>()];
  for (const map of [large, plain]) {
    for (let i = 0; i < count; i++) map.set(`member:${i}`, i);
    for (let i = count - 1; i >= 0; i -= 7) map.set(`member:${i}`, undefined);
  }
  expect(large.size).toBe(count);
  expect([...large]).toEqual([...plain]);
  expect([...plain.keys()].every((key) => large.has(key))).toBe(true);
  expect(large.has('another')).toBe(false);
  large.clear();
  expect([large.size, ...large.keys()]).toEqual([0]);
});
