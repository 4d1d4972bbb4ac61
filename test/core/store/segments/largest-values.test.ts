/** Tests that one pass finds the largest values. */
import { expect, test } from 'vitest';
import { finished } from '../../../../src/base/paced.js';
import { editHash } from '../../../../src/core/store/collections/hash-edits.js';
import { LargestValues } from '../../../../src/core/store/segments/largest-values.js';
import { bytes, patterned, smallStore } from '../store-fixture.js';

test('the largest values are found, including fragmented ones, and forgotten when they are removed', () => {
  const store = smallStore();
  for (let i = 0; i < 2_000; i++) store.set(bytes(`key-${i}`), patterned(100, i), i, 0);
  store.set(bytes('large'), patterned(60_000, 1), 1, 0);
  store.set(bytes('middle'), patterned(5_000, 1), 1, 0);
  const largest = new LargestValues();
  const check = (): readonly string[] =>
    largest.largest([store]).map(({ key, valueBytes }) => `${new TextDecoder().decode(key)} ${valueBytes}`);
  finished(largest.pass(() => [store]));
  expect(check().slice(0, 2)).toEqual(['large 60000', 'middle 5000']);
  store.delete(bytes('large'), 0);
  expect(check()[0]).toBe('middle 5000');
  expect(largest.largest([])).toEqual([]);
});

test('a hash counts as a whole, and does not hide others behind its many buckets', () => {
  const store = smallStore();
  for (let i = 0; i < 1_000; i++) store.set(bytes(`key-${i}`), patterned(100, i), i, 0);
  for (let i = 0; i < 500; i++) {
    editHash(store, bytes('hash'), i, 0, 4, (draft) =>
      draft.set({ name: bytes(`field-${i}`), value: patterned(60, i) }),
    );
  }
  store.set(bytes('large'), patterned(2_500, 1), 1, 0);
  const largest = new LargestValues();
  finished(largest.pass(() => [store]));
  const found = largest.largest([store]).map(({ key }) => new TextDecoder().decode(key));
  expect(found.slice(0, 2)).toEqual(['hash', 'large']);
});
