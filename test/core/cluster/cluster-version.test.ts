import { expect, test } from 'vitest';
import { MIN_CLUSTER_VERSION } from '../../../src/base/features.js';
import {
  CLUSTER_VERSIONS,
  NEWEST_CLUSTER_VERSION,
  planClusterVersion,
  upgradeStateOf,
} from '../../../src/core/cluster/cluster-version.js';
import { member, membersOf } from './some-members.js';

const THREE = membersOf([member(1), member(2), member(3)], { version: MIN_CLUSTER_VERSION });

test('versions are consecutive from 1', () => {
  expect(CLUSTER_VERSIONS.map(({ version }) => version)).toEqual(CLUSTER_VERSIONS.map((_, i) => i + 1));
});

test('the version is raised once all members run a newer release, and blocking members are reported', () => {
  const newest = new Map([
    [1, NEWEST_CLUSTER_VERSION],
    [2, MIN_CLUSTER_VERSION],
  ]);
  const plan = (): unknown => planClusterVersion(THREE, (raftId) => newest.get(raftId));
  expect(plan()).toEqual({ version: MIN_CLUSTER_VERSION, heldBackBy: ['n2', 'n3'] });
  newest.set(2, NEWEST_CLUSTER_VERSION);
  expect(plan()).toEqual({ version: MIN_CLUSTER_VERSION, heldBackBy: ['n3'] });
  newest.set(3, NEWEST_CLUSTER_VERSION + 1);
  expect(plan()).toEqual({ version: NEWEST_CLUSTER_VERSION, heldBackBy: [] });
});

test('a version is settled only if it is the newest, or a member was seen that cannot go higher', () => {
  const outlook = (...newest: (number | undefined)[]): string => upgradeStateOf(THREE, (id) => newest[id - 1]);
  const latest = NEWEST_CLUSTER_VERSION;
  expect(outlook(latest, latest, latest)).toBe('rising');
  expect(upgradeStateOf({ ...THREE, version: 1 }, () => undefined)).toBe('rising');
  expect(outlook(latest, undefined, latest)).toBe('unclear');
  expect(outlook(latest, undefined, MIN_CLUSTER_VERSION)).toBe('settled');
  expect(upgradeStateOf({ ...THREE, version: latest }, () => undefined)).toBe('settled');
});

test('a founder that never ran does not hold back the version', () => {
  const members = membersOf([member(1), { ...member(2), clientAddress: '' }]);
  expect(planClusterVersion(members, (raftId) => (raftId === 1 ? NEWEST_CLUSTER_VERSION : undefined))).toEqual({
    version: NEWEST_CLUSTER_VERSION,
    heldBackBy: [],
  });
});

test('the version never decreases, whatever a member reports', () => {
  const newest = { ...THREE, version: NEWEST_CLUSTER_VERSION };
  expect(planClusterVersion(newest, () => 1).version).toBe(NEWEST_CLUSTER_VERSION);
});
