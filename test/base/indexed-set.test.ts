import fc from 'fast-check';
import { expect, test } from 'vitest';
import { IndexedSet } from '../../src/base/indexed-set.js';

test('it matches a Set after any additions and deletions', () => {
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(9), fc.boolean())), (steps) => {
      const items = Array.from({ length: 10 }, (_, name) => ({ name, index: -1 }));
      const bag = new IndexedSet<(typeof items)[number]>();
      const set = new Set<(typeof items)[number]>();
      for (const [name, isAdd] of steps) {
        const item = items[name];
        if (item === undefined) continue;
        if (!isAdd) expect(bag.delete(item)).toBe(set.delete(item));
        else if (!set.has(item)) {
          bag.add(item);
          set.add(item);
        }
        expect(bag.size).toBe(set.size);
        expect(new Set(bag.all)).toEqual(set);
      }
    }),
  );
});
