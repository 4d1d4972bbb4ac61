import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.js';
import { DATABASES, keyIn } from '../../../../src/protocol/databases.js';
import { countExpiring, STEP_SEGMENTS, tallyExpiring } from '../../../../src/core/store/segments/expiring-keys.js';
import { bytes, patterned, smallStore } from '../store-fixture.js';

test('the counts follow overwrites, deletes and cleaning in each database', () => {
  const store = smallStore();
  const random = new Prng(1);
  const model = Array.from({ length: DATABASES }, () => new Set<string>());
  for (let version = 1; version < 5_000; version++) {
    const [database, name, action] = [3 * random.below(3), `key${random.below(60)}`, random.below(3)];
    const key = keyIn(database, bytes(name));
    if (action === 0) store.delete(key, 0);
    else store.set(key, patterned(version % 100 === 0 ? 30_000 : 100, version), version, 0, action === 1 ? 0 : 1e12);
    if (action === 2) model[database]?.add(name);
    else model[database]?.delete(name);
    if (version % 37 === 0) expect(countExpiring(store)).toEqual(model.map(({ size }) => size));
  }
});

test('a partition with many segments is counted in steps, and extrapolated in between', () => {
  const store = smallStore();
  const value = patterned(400, 1);
  const keyOf = (i: number): Uint8Array => bytes(`${1_000_000 + i}`);
  let keys = 0;
  while (store.partition.table.count <= STEP_SEGMENTS) store.set(keyOf(keys), value, ++keys, 0, 1e12);
  expect(countExpiring(store)[0]).toBeCloseTo(keys, -3);
  expect([...tallyExpiring(store)].length).toBeGreaterThan(1);
  expect(countExpiring(store)[0]).toBe(keys);
  for (let i = 0; i < 100; i++) store.set(keyOf(keys), value, ++keys, 0, 1e12);
  expect(countExpiring(store)[0]).toBe(keys);
});
