import { expect, test } from 'vitest';
import { finished } from '../../../../src/base/paced.js';
import { EntryList } from '../../../../src/core/store/index/entry-list.js';
import { FIRST_TAG, HashIndex, IndexCursor } from '../../../../src/core/store/index/hash-index.js';
import { avalanche } from '../../../../src/core/store/segments/byte-hash.js';

/** Each tag occurs twice, and both ends of the range occur. Locations have either sign. */
const tagOf = (n: number): number => [FIRST_TAG, ~FIRST_TAG][n >> 1] ?? avalanche(n >> 1);
const locationOf = (n: number): number => avalanche(n + 1);

function listed(index: HashIndex): string {
  const cursor = new IndexCursor();
  const words: number[] = [];
  for (let more = index.seek(cursor, FIRST_TAG); more; more = index.advance(cursor))
    words.push(cursor.tag, cursor.location);
  return words.join();
}

test.each([0, 5, 7_000, 60_000])('a lazy copy of %i changing entries loads as the index that was copied', (size) => {
  const index = new HashIndex();
  for (let n = 0; n < size; n++) index.insert(tagOf(n), locationOf(n));
  const before = listed(index);
  const entries = new EntryList();
  const steps = index.beginCopy(entries).complete();
  const change = (target: HashIndex, n: number): void => {
    if (n % 3 === 0) target.remove(tagOf(n), locationOf(n));
    else if (n % 3 === 1) target.replace(tagOf(n), locationOf(n), locationOf(size + n));
    else target.insert(tagOf(size + n), locationOf(size + n));
  };
  for (let n = 0; n < size; n++) {
    change(index, n);
    if (n % 50 === 49) steps.next();
  }
  finished(steps);
  const loaded = finished(HashIndex.of(entries));
  expect([loaded.size, listed(loaded) === before]).toEqual([size, true]);
  for (let n = 0; n < size; n++) change(loaded, n);
  expect(listed(loaded) === listed(index)).toBe(true);
});

test('grouping takes a bounded number of entries per step', () => {
  const entries = new EntryList();
  for (let n = 0; n < 200_000; n++) entries.insert(n, n);
  let visited = 0;
  const steps = entries.group(1, () => {
    visited++;
    return 0;
  });
  for (let isDone = false; !isDone; visited = 0) {
    isDone = steps.next().done === true;
    expect(visited).toBeLessThan(50_000);
  }
});
