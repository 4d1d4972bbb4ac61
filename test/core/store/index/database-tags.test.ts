/** Tests that scans and flushes of small databases skip other keys, and never one of their own. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { EMPTY_BYTES, toLatin1 } from '../../../../src/base/bytes.js';
import { Prng } from '../../../../src/base/prng.js';
import { keyIn, markOf, nameOf } from '../../../../src/protocol/databases.js';
import { FIRST_TAG } from '../../../../src/core/store/index/hash-index.js';
import { removeKeys } from '../../../../src/core/store/remove-keys.js';
import { scanPage } from '../../../../src/core/store/scan/scan-page.js';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { bytes, collidingHash, patterned, smallStore } from '../store-fixture.js';

let version = 0;

function fill(store: SegmentStore, database: number, count: number): void {
  for (let i = 0; i < count; i++) store.set(keyIn(database, bytes(`k${i}`)), bytes('v'), ++version, 0);
}

function scan(store: SegmentStore, database: number): { names: string[]; visits: number; pages: number } {
  const result = { names: [] as string[], visits: 0, pages: 0 };
  let cursor = EMPTY_BYTES;
  do {
    const request = { prefix: markOf(database), cursor, limit: 100, maxVisits: 500, withValues: false };
    const page = scanPage(store, { type: 'scan', ...request }, 0);
    result.names.push(...page.entries.map(({ key }) => toLatin1(nameOf(key))));
    result.visits += page.visits ?? NaN;
    result.pages++;
    ({ cursor } = page);
  } while (cursor.length > 0);
  return result;
}

/** Does what a failover or a restore does to the lists. */
function forget({ values }: SegmentStore): void {
  values.restore(values.expiringBytes, values.largeValues, values.keyCount, values.otherDbKeys);
}

test('an empty database costs nothing, and a small one only its keys', () => {
  const store = smallStore();
  fill(store, 0, 5_000);
  fill(store, 1, 10);
  expect([scan(store, 1).visits, scan(store, 2).visits]).toEqual([10, 0]);
});

test('a new primary walks the index once, in pages of maxVisits', () => {
  const store = smallStore();
  fill(store, 1, 10);
  fill(store, 0, 5_000);
  forget(store);
  const [first, second] = [scan(store, 1), scan(store, 1)];
  expect(first.visits).toBeLessThanOrEqual(500 * first.pages);
  expect(first.pages).toBeGreaterThan(1);
  expect(first.names).toHaveLength(10);
  expect(second).toEqual({ names: first.names, visits: 10, pages: 1 });
});

test('the count of database 0 is not trusted after a loss', () => {
  const store = smallStore();
  store.values.databaseTags.isCountExact = true;
  fill(store, 1, 3_000);
  fill(store, 0, 10);
  expect(scan(store, 0).visits).toBe(10);
  // Ten lost fragments count as keys.
  store.values.onLost(10);
  expect(scan(store, 0).names).toHaveLength(10);
});

test('scans and flushes find exactly the keys of a database, whatever is written, expired or forgotten', () => {
  const property = (seed: number, distinctTags: number): void => {
    const prng = new Prng(seed);
    const store = smallStore({ hash: collidingHash(distinctTags) });
    const { databaseTags } = store.values;
    databaseTags.isCountExact = true;
    const databases = [0, 1, 9].map((database) => ({ database, expiries: new Map<string, number>() }));
    for (let nowMs = 1; nowMs < 400; nowMs++) {
      const { database, expiries } = prng.pick(databases);
      const name = `k${prng.below(25)}`;
      const key = keyIn(database, bytes(name));
      const action = prng.below(40);
      store.tick(nowMs, prng.below(2) * 5_000);
      if (action < 22) {
        const expiresAtMs = prng.chance(1, 4) ? nowMs + 1 + prng.below(30) : 0;
        store.set(key, patterned(prng.chance(1, 15) ? 12_000 : 20, 1), ++version, nowMs, expiresAtMs);
        expiries.set(name, expiresAtMs || Infinity);
      } else if (action < 30) {
        store.delete(key, nowMs);
        expiries.delete(name);
      } else if (action === 30) forget(store);
      else if (action === 31) {
        for (let from: number | undefined = FIRST_TAG; from !== undefined;)
          from = removeKeys(store, from, 8, database, databaseTags.walk(store.partition.index, database)).nextTag;
        expiries.clear();
      } else {
        const live = [...expiries].flatMap(([each, expiresAtMs]) => (expiresAtMs > nowMs ? each : []));
        expect(scan(store, database).names.sort()).toEqual(live.sort());
      }
    }
  };
  fc.assert(fc.property(fc.nat(), fc.constantFrom(40, 400, 2 ** 30), property), { numRuns: 60 });
});
