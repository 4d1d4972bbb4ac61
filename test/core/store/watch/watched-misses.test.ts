/** Tests the table of absences (I180). */
import { expect, test } from 'vitest';
import { fromLatin1 } from '../../../../src/base/bytes.js';
import { WatchedMisses } from '../../../../src/core/store/watch/watched-misses.js';

function watch(misses: WatchedMisses, key: string, tenure = '1'): number | undefined {
  misses.answer(fromLatin1(key), { type: 'get', value: null, version: 0 }, tenure);
  return misses.absenceOf(fromLatin1(key));
}

test('an absence lasts until its key is written, and is never given out again', () => {
  const misses = new WatchedMisses();
  const first = watch(misses, 'a');
  misses.onWritten(fromLatin1('b'));
  expect(watch(misses, 'a')).toBe(first);
  misses.onWritten(fromLatin1('a'));
  const second = watch(misses, 'a');
  misses.clear();
  expect(new Set([first, second, watch(misses, 'a'), watch(new WatchedMisses(), 'a', '2')]).size).toBe(4);
});

test('the table keeps the newest keys up to its capacity, and at most twice as many', () => {
  const misses = new WatchedMisses(10);
  const keys = Array.from({ length: 95 }, (_, i) => `key${i}`);
  for (const key of keys) watch(misses, key);
  expect(keys.filter((key) => misses.absenceOf(fromLatin1(key)) !== undefined)).toEqual(keys.slice(-15));
});
