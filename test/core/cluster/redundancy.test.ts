import { describe, expect, test } from 'vitest';
import { reportMap } from '../../../src/core/cluster/map/map-report.js';
import {
  committedIn,
  hasRejoined,
  isFullyRedundant,
  removedHolders,
  type ReportedCluster,
  type ReportedNode,
} from '../../../src/core/cluster/redundancy.js';
import { applyAll, incarnationOf, newMap } from './some-maps.js';

const MAP = newMap(2, 1);

const node = (number: number, changed: Partial<ReportedNode> = {}): ReportedNode => ({
  nodeId: `n${number}`,
  up: true,
  notServing: '',
  role: number === 1 ? 'leader' : 'follower',
  applied: 9,
  clusterSize: 3,
  ecc: { incarnation: incarnationOf(number).incarnation },
  ...changed,
});
const cluster = (
  map: typeof MAP | undefined,
  changed: Readonly<Record<number, Partial<ReportedNode>>> = {},
): ReportedCluster => ({
  nodes: [1, 2, 3].map((number) => node(number, changed[number])),
  map: map && reportMap(map, 9),
});

describe('a cluster is fully redundant', () => {
  test('when all nodes are in sync and primary of their partitions, or vote and have applied the log', () => {
    expect(isFullyRedundant(cluster(MAP))).toBe(true);
    expect(isFullyRedundant(cluster(undefined), 9)).toBe(true);
    expect(isFullyRedundant(cluster(undefined), 10)).toBe(false);
  });

  test.each<[string, ReportedCluster | undefined]>([
    ['unreachable', undefined],
    ['nobody leads', cluster(MAP, { 1: { role: 'follower' } })],
    ['one is down', cluster(MAP, { 2: { up: false, ecc: undefined } })],
    ['one does not serve', cluster(undefined, { 2: { notServing: 'it starts' } })],
    ['one does not vote', cluster(undefined, { 3: { role: 'learner' } })],
    ['an incarnation in the map has ended', cluster(MAP, { 3: { ecc: { incarnation: 7 } } })],
    [
      'one is out of a group',
      cluster(applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(3) }])),
    ],
    ['the groups have not been created', { ...cluster(MAP), map: { k: 0, m: 0, mapIndex: 3, groups: [] } }],
    ['a holder was removed of the cluster', { ...cluster(MAP), nodes: [node(1), node(2)] }],
  ])('not while %s', (_, seen) => {
    expect(isFullyRedundant(seen)).toBe(false);
  });

  test('not while a partition has an acting primary', () => {
    const healthy = cluster(MAP);
    const groups = healthy.map?.groups.map((group) => ({
      ...group,
      positions: group.positions.map((position) =>
        position.holder === 'n2' && position.role === 'data' ? { ...position, primary: 'n3' } : position,
      ),
    }));
    const withPrimaries = { ...healthy, map: healthy.map && { ...healthy.map, groups: groups ?? [] } };
    expect(withPrimaries.nodes.every((each) => hasRejoined(withPrimaries, each))).toBe(true);
    expect(isFullyRedundant(withPrimaries)).toBe(false);
  });
});

test('a learner counts as recovered if the number of voters is at its maximum', () => {
  const learner = node(8, { role: 'learner', clusterSize: 7 });
  expect(hasRejoined(cluster(undefined), learner, 9)).toBe(true);
});

test('a removed node that still has positions is named', () => {
  expect(removedHolders({ ...cluster(MAP), nodes: [node(1)] })).toEqual(['n2', 'n3']);
  expect(removedHolders(cluster(undefined))).toEqual([]);
});

test('the commit index is the highest that any node reports', () => {
  expect(committedIn({ nodes: [{ commit: 3 }, { commit: 8 }] })).toBe(8);
  expect(committedIn(undefined)).toBe(0);
});
