import { describe, expect, test } from 'vitest';
import { defaultGroups } from '../../../../src/core/cluster/default-layout.js';
import { judgeLayout, type Verdict } from '../../../../src/core/cluster/placement/layout.js';
import { groupCount } from '../../../../src/core/cluster/placement/new-groups.js';
import { nodes } from '../some-maps.js';

interface Shape {
  /** One letter for each of n1, n2 and so on, all of which vote. */
  readonly zones: string;
  readonly k: number;
  readonly m: number;
  readonly down?: readonly string[];
  readonly votesNeeded?: number;
  readonly limits?: readonly number[];
}

/** Judges the groups of a new cluster, under a memory model without reserves. */
function judge({
  zones,
  k,
  m,
  down = [],
  votesNeeded = Math.floor(zones.length / 2) + 1,
  limits = [],
}: Shape): Verdict {
  const ids = nodes(zones.length);
  const all = ids.map((id, i) => [id, { zone: zones[i]!, machine: id, limitBytes: limits[i] ?? Infinity }] as const);
  const up = new Map(all.filter(([id]) => !down.includes(id)));
  const groups = defaultGroups(ids, k, m).map((holders) => ({ k, holders }));
  return judgeLayout({ k, m, nodes: up, voters: [...up.keys()], votesNeeded, groups }, (limitBytes) => limitBytes);
}

test.each<[string, Shape, number, number]>([
  ['each of three zones has m holders', { zones: 'abcabc', k: 4, m: 2 }, 2, 1],
  ['a zone has more than m holders', { zones: 'aabbcc', k: 2, m: 1 }, 1, 0],
  ['each zone has half of m', { zones: 'abcdeabcde', k: 3, m: 2 }, 2, 2],
  ['a node is down already', { zones: 'abcabc', k: 4, m: 2, down: ['n1'] }, 1, 0],
  ['the other zones have too few votes', { zones: 'abcabc', k: 4, m: 2, votesNeeded: 5 }, 1, 0],
])('the tolerance if %s', (_, shape, nodesMayFail, zonesMayFail) => {
  expect(judge(shape).tolerance).toMatchObject({ nodes: nodesMayFail, zones: zonesMayFail });
});

test('the smallest of k + m nodes decides the capacity, and the rest of the others is unusable', () => {
  const { capacityBytes, unusableBytes, healableBytes } = judge({ zones: 'abc', k: 2, m: 1, limits: [900, 300, 600] });
  expect(capacityBytes).toBe(600);
  expect(Object.fromEntries(unusableBytes)).toEqual({ n1: 600, n2: 0, n3: 300 });
  expect(healableBytes).toBe(0);
});

test('a spare node lets the cluster heal while the data fits without one node', () => {
  const verdict = judge({ zones: 'abcd', k: 2, m: 1, limits: [300, 300, 300, 300] });
  expect(verdict).toMatchObject({ capacityBytes: 800, healableBytes: 600 });
});

test('a large node heals no more than one position per group', () => {
  expect(judge({ zones: 'abcd', k: 2, m: 1, limits: [300, 300, 3_000, 3_000] })).toMatchObject({
    capacityBytes: 800,
    healableBytes: 600,
  });
});

test('nodes without limits have no capacity', () => {
  expect(judge({ zones: 'abcd', k: 2, m: 1 })).toMatchObject({ capacityBytes: Infinity, unusableBytes: new Map() });
});

describe('the number of groups', () => {
  test.each([
    [3, 2, 1, 1_000, 12],
    [5, 3, 2, 1_000, 20],
    [3, 2, 1, 14, 4],
    [5, 3, 2, 40, 6],
    [5, 3, 2, 150, 12],
    [3, 2, 1, 3, 3],
  ])('of %i nodes with RS(%i,%i) that could hold %i positions is %i', (count, k, m, capacity, groups) => {
    expect(groupCount(count, { k, m }, capacity)).toBe(groups);
  });
});
