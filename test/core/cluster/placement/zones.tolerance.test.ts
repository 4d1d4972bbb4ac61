import { expect, test } from 'vitest';
import { defaultGroups } from '../../../../src/core/cluster/default-layout.js';
import { EMPTY_MAP, type ClusterMap } from '../../../../src/core/cluster/map/cluster-map.js';
import { reportMap } from '../../../../src/core/cluster/map/map-report.js';
import { zonesMayFail } from '../../../../src/core/cluster/placement/zones.js';
import { applyAll, incarnations, nodes } from '../some-maps.js';

function mapOf(count: number, k: number, m: number): ClusterMap {
  return applyAll(EMPTY_MAP, [
    { type: 'create-groups', k, m, groups: defaultGroups(nodes(count), k, m), members: incarnations(count) },
  ]);
}

/** Returns the tolerance of n1, n2 and so on in these zones, all of which vote. */
function reported(
  zones: string,
  k: number,
  m: number,
  down: readonly string[] = [],
  votersNeeded = Math.floor(zones.length / 2) + 1,
): number {
  const ids = nodes(zones.length);
  const voters = ids.filter((nodeId) => !down.includes(nodeId));
  return zonesMayFail(reportMap(mapOf(zones.length, k, m), 1), {
    zoneOf: (nodeId) => zones[Number(nodeId.slice(1)) - 1],
    voters,
    votersNeeded,
    isUp: (nodeId) => !down.includes(nodeId),
  });
}

test.each<[string, string, number, number, readonly string[], number]>([
  ['one of three, where each has m holders of every group', 'abcabc', 4, 2, [], 1],
  ['none, where one has more than m', 'aabbcc', 2, 1, [], 0],
  ['two, where each has half of m', 'abcdeabcde', 3, 2, [], 2],
  ['none any more, when a node is down already', 'abcabc', 4, 2, ['n1'], 0],
])('%s', (_, zones, k, m, down, count) => {
  expect(reported(zones, k, m, down)).toBe(count);
});

test('none, where the others have too few votes', () => {
  expect(reported('abcabc', 4, 2, [], 5)).toBe(0);
});
