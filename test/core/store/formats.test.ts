import { expect, test } from 'vitest';
import { featuresOf } from '../../../src/base/features.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import { formatLevelOf, formatRulesFor, formatRulesOf, NEWEST_FORMATS } from '../../../src/core/store/formats.js';

const VERSIONS = Array.from({ length: NEWEST_CLUSTER_VERSION }, (_, i) => i + 1);

test('the released cluster versions keep the numbers of rules that their logs store', () => {
  const levels = VERSIONS.slice(0, 15).map((version) => formatLevelOf(formatRulesFor(featuresOf(version))));
  expect(levels).toEqual([0, 0, 0, 0, 1, 1, 1, 2, 3, 4, 5, 6, 7, 9, 11]);
});

test.for(VERSIONS)('the rules of cluster version %i follow from their number', (version) => {
  const rules = formatRulesFor(featuresOf(version));
  expect(formatRulesOf(formatLevelOf(rules))).toEqual(rules);
});

test('a new cluster has every rule', () => {
  expect(formatRulesFor(featuresOf(NEWEST_CLUSTER_VERSION))).toEqual(NEWEST_FORMATS);
});
