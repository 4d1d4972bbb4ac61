import { expect, test } from 'vitest';
import { FEATURE_VERSIONS } from '../../../src/base/features.js';
import { versionOriginOf } from '../../../src/core/cluster/version-origin.js';
import { NotedMisses } from '../../../src/core/store/noted-misses.js';
import { ALWAYS, NO_EXPIRY } from '../../../src/protocol/requests.js';
import { newestStore } from '../../support/newest-formats.js';

const IDS = Array.from({ length: 100 }, (_, i) => i.toString(16).padStart(32, '0'));
const ORIGINS = IDS.map((id) => versionOriginOf(id, FEATURE_VERSIONS.versionOrigins));
const [ONE = 0, OTHER = 0] = ORIGINS;
const key = Buffer.from('k');
const SET = { type: 'set', key, value: key, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false } as const;

test('clusters have different origins, which are small integers, and older ones keep 0', () => {
  expect(new Set(ORIGINS).size).toBe(IDS.length);
  expect(Math.max(...ORIGINS)).toBeLessThan(2 ** 30);
  expect([versionOriginOf(IDS[0]), versionOriginOf(IDS[0], FEATURE_VERSIONS.versionOrigins - 1)]).toEqual([0, 0]);
});

test('the versions of raft mode begin after the origin', () => {
  const store = newestStore({});
  store.onFounded('cluster', ONE);
  expect(store.apply(SET)).toMatchObject({ version: ONE + 1 });
});

test('the miss of one cluster does not hold in another', () => {
  const misses = [ONE, OTHER].map((origin) => new NotedMisses(1, origin));
  const [reply] = misses.map((each) =>
    each.answer({ type: 'get', key, notesMiss: true }, { type: 'get', value: null, version: 0 }),
  );
  const set = { ...SET, condition: { type: 'absent', miss: (reply as { miss: string }).miss } } as const;
  expect(misses.map((each) => each.settle(set).condition.type)).toEqual(['absent', 'version']);
});
