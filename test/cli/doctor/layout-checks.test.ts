import { expect, test } from 'vitest';
import { checkLayout } from '../../../src/cli/doctor/layout-checks.js';
import { defaultCode } from '../../../src/core/cluster/code-layout.js';
import { GIB, machinesIn, ModelCluster } from '../../core/cluster/placement/model-cluster.js';

/** Returns the findings that have a remedy. */
function warningsOf(cluster: ModelCluster): readonly string[] {
  return checkLayout(cluster.settle().report()).flatMap(({ message, fix }) => (fix ? `${message}: ${fix}` : []));
}

test.each(['a', 'aaa', 'abc', 'aaaaa', 'abcde', 'aabbc', 'abcabcabc', 'aaaaaaaaaaaa'])(
  'a default cluster in zones %s gets no warning',
  (zones) => {
    for (const limitBytes of [GIB / 4, 4 * GIB, Infinity])
      expect(
        warningsOf(
          new ModelCluster(defaultCode(zones.length), machinesIn(zones, limitBytes)).fill(zones.length > 6 ? 0.5 : 1),
        ),
      ).toEqual([]);
  },
);

test('nine nodes in three zones are advised a code that survives a zone, and then get no warning', () => {
  const machines = machinesIn('abcabcabc');
  expect(warningsOf(new ModelCluster({ k: 7, m: 2 }, machines))).toEqual([
    expect.stringMatching(
      /^RS\(7,2\) does not survive .* 3 zones.*17% more memory.*: dcache cluster reshape --k 4 --m 2$/,
    ),
    expect.stringContaining('RS(7,2) uses all 9 machines'),
  ]);
  const advised = new ModelCluster({ k: 4, m: 2 }, machines).fill(0.5);
  expect(warningsOf(advised)).toEqual([]);
  expect(advised.tolerance.zones).toBe(1);
});

test('a code that is too wide is advised a narrower one', () => {
  expect(warningsOf(new ModelCluster({ k: 14, m: 2 }, machinesIn('a'.repeat(17))))).toEqual([
    expect.stringMatching(/^RS\(14,2\) reads 14 shards .*% more memory.*: dcache cluster reshape --k \d+ --m 2$/),
  ]);
});

test('two zones are advised a third', () => {
  expect(warningsOf(new ModelCluster({ k: 2, m: 1 }, machinesIn('aabb')))).toEqual([
    expect.stringContaining('three or more zones'),
  ]);
});

test('the memory that k + m nodes cannot use is named', () => {
  const machines = [...machinesIn('aa'), ...machinesIn('a', 2 * GIB)];
  expect(warningsOf(new ModelCluster({ k: 2, m: 1 }, machines))).toEqual([
    expect.stringMatching(/^unusable memory: 1\.\d GiB of n1, 1\.\d GiB of n2, .* as much as the smallest/),
  ]);
});

test('a cluster that is too full to heal is warned', () => {
  const cluster = new ModelCluster({ k: 2, m: 1 }, machinesIn('aaaa'));
  expect(warningsOf(cluster.fill(0.7))).toEqual([]);
  expect(warningsOf(cluster.fill(0.8))).toEqual([expect.stringContaining('lack the free memory')]);
});
