import { expect, test } from 'vitest';
import { LastDeletes } from '../../../../src/core/store/log/last-deletes.js';
import { MapStore } from '../../../oracle/map-store.js';
import { encodeLastDeletes } from '../../../support/last-deletes.js';

const deletesOf = (keys: readonly string[]): LastDeletes => new LastDeletes(encodeLastDeletes(keys));

test('every remaining key is recognized, whatever its length', () => {
  const keys = [1, 2, 127, 128, 129, 1_000, 3].map((length) => 'k'.repeat(length));
  const deletes = deletesOf(keys);
  expect(deletes.execute(new MapStore(), 1)).toBe(true);
  expect(keys.slice(1).filter((key) => !deletes.mayContain(Buffer.from(key)))).toEqual([]);
  expect(deletes.execute(new MapStore(), keys.length - 1)).toBe(false);
});

test('there are few false positives among 200,000 keys', () => {
  const deletes = deletesOf(Array.from({ length: 200_000 }, (_, i) => `bull:mail:${i}`));
  const others = Array.from({ length: 10_000 }, (_, i) => Buffer.from(`session:${i}`));
  expect(others.filter((key) => deletes.mayContain(key)).length).toBeLessThan(200);
});
