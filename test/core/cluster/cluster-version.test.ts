import { expect, test } from 'vitest';
import {
  CLUSTER_VERSIONS,
  NEWEST_CLUSTER_VERSION,
  planClusterVersion,
  upgradeStateOf,
} from '../../../src/core/cluster/cluster-version.js';
import { member, membersOf } from './some-members.js';

/** The cluster is at the first version, from which it can rise to any other. */
const THREE = membersOf([member(1), member(2), member(3)], { version: 1 });

test('versions are consecutive from 1', () => {
  expect(CLUSTER_VERSIONS.map(({ version }) => version)).toEqual(CLUSTER_VERSIONS.map((_, i) => i + 1));
});

test('the version is raised once all members run a newer release, and blocking members are reported', () => {
  const newest = new Map([
    [1, NEWEST_CLUSTER_VERSION],
    [2, 1],
  ]);
  const plan = (): unknown => planClusterVersion(THREE, (raftId) => newest.get(raftId));
  expect(plan()).toEqual({ version: 1, heldBackBy: ['n2', 'n3'] });
  newest.set(2, NEWEST_CLUSTER_VERSION);
  expect(plan()).toEqual({ version: 1, heldBackBy: ['n3'] });
  newest.set(3, NEWEST_CLUSTER_VERSION + 1);
  expect(plan()).toEqual({ version: NEWEST_CLUSTER_VERSION, heldBackBy: [] });
});

test('a version is settled only if it is the newest, or a member was seen that cannot go higher', () => {
  const outlook = (...newest: (number | undefined)[]): string => upgradeStateOf(THREE, (id) => newest[id - 1]);
  const latest = NEWEST_CLUSTER_VERSION;
  expect(outlook(latest, latest, latest)).toBe('rising');
  expect(outlook(latest, 2, latest)).toBe('rising');
  expect(outlook(latest, undefined, latest)).toBe('unclear');
  expect(outlook(latest, undefined, 1)).toBe('settled');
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
  expect(planClusterVersion({ ...THREE, version: 2 }, () => 1).version).toBe(2);
});
