import fc from 'fast-check';
import { expect, test } from 'vitest';
import { NumberSet } from '../../../../src/core/store/migration/number-set.js';

test('a set has the numbers that were added, and gives each back once', () => {
  fc.assert(
    fc.property(fc.array(fc.integer({ min: -20, max: 20 })), fc.integer({ min: 1, max: 5 }), (numbers, maxCount) => {
      const set = new NumberSet();
      for (const number of numbers) set.add(number);
      for (let number = -21; number <= 21; number++) expect(set.has(number)).toBe(numbers.includes(number));
      const taken: number[] = [];
      for (let part = set.take(maxCount); part !== undefined; part = set.take(maxCount)) {
        expect(part.count).toBeLessThanOrEqual(maxCount);
        for (let i = 0; i < part.count; i++) taken.push(part.from + i);
      }
      expect(taken.toSorted((a, b) => a - b)).toEqual([...new Set(numbers)].sort((a, b) => a - b));
    }),
  );
});
