import { expect, test } from 'vitest';
import { FEATURE_VERSIONS, featuresOf } from '../../src/base/features.js';
import {
  CLUSTER_VERSIONS,
  FIRST_CLUSTER_VERSION,
  NEWEST_CLUSTER_VERSION,
} from '../../src/core/cluster/cluster-version.js';

test.each([0, FIRST_CLUSTER_VERSION])('cluster version %s enables nothing', (version) => {
  expect(Object.values(featuresOf(version))).not.toContain(true);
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
