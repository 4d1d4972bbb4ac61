import fc from 'fast-check';
import { expect, test } from 'vitest';
import { finished } from '../../../src/base/paced.js';
import { Prng } from '../../../src/base/prng.js';
import { CountedBTree, type OrderedOptions } from '../../../src/core/types/counted-btree.js';
import { PlainFields } from './plain-fields.js';

type Work<Result> = (ordered: CountedBTree) => Result;

/** Runs one command, without any state from the previous one. */
function run<Result>(fields: PlainFields, options: OrderedOptions, work: Work<Result>): Result {
  const ordered = new CountedBTree(fields, options);
  const result = work(ordered);
  ordered.save();
  return result;
}

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
const all: Work<string[]> = (ordered) => {
  return finished(ordered.slice(0, ordered.count)).map(text);
};

const someStep = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({ type: fc.constant('insert' as const), at: fc.nat(), text: fc.string({ maxLength: 12 }) }),
  },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('push' as const), isFront: fc.boolean(), count: fc.nat(20) }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant('remove' as const), at: fc.nat(), count: fc.nat(12) }) },
);

test('positions are those of a plain list, after any inserts and removals', () => {
  const options = { isSorted: false, pageBytes: 40 };
  fc.assert(
    fc.property(fc.array(someStep, { maxLength: 150, size: 'max' }), (steps) => {
      const fields = new PlainFields();
      const plain: string[] = [];
      for (const step of steps) {
        run(fields, options, (ordered) => {
          expect(ordered.count).toBe(plain.length);
          if (step.type === 'insert') {
            const at = step.at % (plain.length + 1);
            ordered.insert(at, Buffer.from(step.text));
            plain.splice(at, 0, step.text);
          } else if (step.type === 'push') {
            for (let i = 0; i < step.count; i++) {
              ordered.insert(step.isFront ? 0 : ordered.count, Buffer.from(`${i}`));
              plain.splice(step.isFront ? 0 : plain.length, 0, `${i}`);
            }
          } else if (plain.length > 0) {
            const at = step.at % plain.length;
            const removed = finished(ordered.remove(at, at + step.count));
            expect(removed.map(text)).toEqual(plain.splice(at, step.count));
          }
        });
        expect(run(fields, options, all)).toEqual(plain);
      }
      run(fields, options, (ordered) => {
        finished(ordered.remove(0, ordered.count));
      });
      expect(fields.fields.size).toBe(0);
    }),
  );
});

test('sorted elements are found by value', () => {
  const options = { isSorted: true, pageBytes: 40 };
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.boolean(), fc.string({ maxLength: 6 })), { maxLength: 200 }), (steps) => {
      const fields = new PlainFields();
      let plain: Buffer[] = [];
      for (const [isRemoval, word] of steps) {
        const element = Buffer.from(word);
        const rank = plain.filter((other) => Buffer.compare(other, element) < 0).length;
        run(fields, options, (ordered) => {
          expect(ordered.rankOf(element)).toBe(rank);
          const exists = plain[rank]?.equals(element) === true;
          if (exists && isRemoval) ordered.delete(element);
          if (!exists && !isRemoval) ordered.insert(rank, element);
        });
        plain = plain.filter((other) => !other.equals(element) || !isRemoval);
        if (!isRemoval && !plain.some((other) => other.equals(element)))
          plain = [...plain, element].sort((a, b) => Buffer.compare(a, b));
        expect(run(fields, options, all)).toEqual(plain.map(text));
      }
    }),
  );
});

test('with a hundred thousand elements a change reads and writes a few pages, and a queue has full ones', () => {
  const fields = new PlainFields();
  const options = { isSorted: false };
  run(fields, options, (ordered) => {
    for (let i = 0; i < 100_000; i++) ordered.insert(ordered.count, Buffer.from(`element ${i}`));
  });
  const bytes = [...fields.fields.values()].reduce((sum, { length }) => sum + length, 0);
  expect(bytes).toBeLessThan(100_000 * 15 * 1.1);
  [fields.reads, fields.writtenBytes] = [0, 0];
  const at = run(fields, options, (ordered) => {
    ordered.insert(50_000, Buffer.from('new'));
    return finished(ordered.slice(50_000, 50_002)).map(text);
  });
  expect(at).toEqual(['new', 'element 50000']);
  expect(fields.reads).toBeLessThanOrEqual(4);
  expect(fields.writtenBytes).toBeLessThan(1_500);
  fields.writes = 0;
  for (let i = 0; i < 500; i++) {
    run(fields, options, (ordered) => ordered.insert(0, Buffer.from(`element ${i}`)));
    run(fields, options, (ordered) => finished(ordered.remove(ordered.count - 1, ordered.count)));
  }
  expect(fields.writes / 1_000).toBeLessThan(2.1);
  fields.reads = 0;
  const pages = fields.fields.size;
  expect(run(fields, options, (ordered) => finished(ordered.erase(10, 90_010)))).toBe(90_000);
  // Only the branches are read, of which there is one for about 45 leaves.
  expect(fields.reads).toBeLessThan(pages / 40);
});

test('sorted elements are found in a deep tree that loses ranges anywhere, including at its start', () => {
  const options = { isSorted: true, keyBytes: 4, pageBytes: 40 };
  const [fields, prng] = [new PlainFields(), new Prng(1)];
  const plain: string[] = [];
  for (let step = 0; step < 6_000; step++) {
    const key = `${1_000 + prng.below(9_000)}`;
    const rank = plain.filter((other) => other < key).length;
    run(fields, options, (ordered) => {
      expect(ordered.rankOf(Buffer.from(key))).toBe(rank);
      if (prng.chance(1, 12)) {
        const [from, count] = [prng.pick([0, rank, rank]), prng.below(20)];
        expect(finished(ordered.erase(from, from + count))).toBe(plain.splice(from, count).length);
      } else if (plain[rank]?.startsWith(key) !== true) {
        ordered.insert(rank, Buffer.from(`${key} more`));
        plain.splice(rank, 0, `${key} more`);
      }
    });
  }
  expect(run(fields, options, all)).toEqual(plain);
});

test('a long range is read without the pages beyond it', () => {
  const fields = new PlainFields();
  const options = { isSorted: false };
  const numbers = Array.from({ length: 20_000 }, (_, i) => `element ${i}`);
  run(fields, options, (ordered) => {
    for (const [i, number] of numbers.entries()) ordered.insert(i, Buffer.from(number));
  });
  fields.reads = 0;
  const some = run(fields, options, (ordered) => finished(ordered.slice(5_000, 15_000)));
  expect(some.map(text)).toEqual(numbers.slice(5_000, 15_000));
  const readsOfHalf = fields.reads;
  fields.reads = 0;
  run(fields, options, all);
  expect(readsOfHalf).toBeLessThan(0.6 * fields.reads);
});

test('with rank indexes, any range is that of a plain list, and only its leaves are read again', () => {
  const options = { isSorted: false, pageBytes: 40 };
  const fields = new PlainFields();
  const plain = Array.from({ length: 2_000 }, (_, i) => `${i}`);
  run(fields, options, (tree) => plain.forEach((element, i) => tree.insert(i, Buffer.from(element))));
  const known = new Map<number, object>();
  Object.assign(fields, { branches: { get: known.get.bind(known), offer: known.set.bind(known) } });
  const range = (from: number, to: number): string[] =>
    run(fields, options, (tree) => finished(tree.slice(from, to)).map(text));
  fc.assert(
    fc.property(fc.nat(2_010), fc.nat(300), (from, count) => {
      expect(range(from, from + count)).toEqual(plain.slice(from, from + count));
    }),
  );
  range(1_000, 1_001);
  fields.reads = 0;
  range(1_000, 1_001);
  // The root and one leaf.
  expect(fields.reads).toBe(2);
});
