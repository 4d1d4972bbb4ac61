import { expect, test } from 'vitest';
import { listReleases } from '../../bin/tooling/releases.mjs';
import { FEATURE_VERSIONS, featuresOf, MIN_CLUSTER_VERSION } from '../../src/base/features.js';
import { CLUSTER_VERSIONS, NEWEST_CLUSTER_VERSION } from '../../src/core/cluster/cluster-version.js';

test('the minimum version is the newest one of the last release', () => {
  const last = listReleases().at(-1)?.release ?? '';
  const released = CLUSTER_VERSIONS.filter(({ release }) => release.localeCompare(last, 'en', { numeric: true }) <= 0);
  expect(MIN_CLUSTER_VERSION).toBe(released.at(-1)?.version);
});

test('no feature remains at or below the minimum version', () => {
  const outdated = Object.entries(FEATURE_VERSIONS).filter(([, version]) => version <= MIN_CLUSTER_VERSION);
  expect(outdated, 'delete these features, with their checks and fallbacks').toEqual([]);
});

test.each([NEWEST_CLUSTER_VERSION, NEWEST_CLUSTER_VERSION + 1])('cluster version %i enables everything', (version) => {
  expect(Object.values(featuresOf(version))).not.toContain(false);
});

test('a feature is enabled by its version, and not before', () => {
  for (const [name, version] of Object.entries(FEATURE_VERSIONS)) {
    expect(featuresOf(version - 1)).toHaveProperty(name, false);
    expect(featuresOf(version)).toHaveProperty(name, true);
  }
});

test('the features of a version are one frozen object', () => {
  for (const { version } of CLUSTER_VERSIONS) {
    expect(featuresOf(version)).toBe(featuresOf(version));
    expect(Object.isFrozen(featuresOf(version))).toBe(true);
  }
});
