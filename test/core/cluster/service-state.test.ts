import { describe, expect, test } from 'vitest';
import type { NodeId } from '../../../src/base/ids.js';
import { EMPTY_MAP, type ClusterMap, type Group } from '../../../src/core/cluster/map/cluster-map.js';
import { reportMap } from '../../../src/core/cluster/map/map-report.js';
import { describeService, serviceState } from '../../../src/core/cluster/service-state.js';
import { incarnationOf, newMap, nodes } from './some-maps.js';

const NODES = nodes(5);
const [, , n3, n4] = NODES as [NodeId, NodeId, NodeId, NodeId];

/** Five groups of RS(3,2) over five nodes; `change` is made to each. */
function mapWith(change: (group: Group) => Partial<Group> = () => ({})): ClusterMap {
  const map = newMap(3, 2);
  return { ...map, groups: map.groups.map((group) => ({ ...group, ...change(group) })) };
}

const without =
  (...down: NodeId[]) =>
  (group: Group): Partial<Group> => {
    const inSync = group.inSync.filter(({ nodeId }) => !down.includes(nodeId));
    const acting = inSync.find(({ nodeId }) => group.holders.indexOf(nodeId) >= 3)?.nodeId ?? null;
    const lacks = (position: number): boolean => down.includes(group.holders[position] as NodeId);
    return { inSync, acting: [0, 1, 2].map((position) => (lacks(position) ? acting : null)), epoch: 2 };
  };

interface Scenario {
  readonly map?: ClusterMap;
  readonly down?: readonly string[];
  /** Returns nodes in their second incarnation. */
  readonly restarted?: readonly string[];
  readonly hasLeader?: boolean;
  readonly lostGroups?: readonly number[];
}

function sentence({ map = mapWith(), down = [], restarted = [], hasLeader = true, lostGroups = [] }: Scenario): string {
  const up = NODES.filter((nodeId) => !down.includes(nodeId));
  const isUp = (nodeId: string, incarnation: number): boolean =>
    !down.includes(nodeId) && incarnation % 100 === (restarted.includes(nodeId) ? 2 : 1);
  const liveness = {
    nodes: 5,
    up: up.length,
    votersUp: up.length,
    votersNeeded: 3,
    isUp,
    lostGroups,
    quorums: { nodes: new Map(), voters: up, votesNeeded: 3 },
  };
  return describeService(serviceState(reportMap(map, 7), 5, hasLeader, liveness));
}

describe('a cluster of RS(3,2) on five nodes', () => {
  test('that has lost more than m shards reports which groups wait for a decision', () => {
    expect(sentence({ restarted: ['n1', 'n2', 'n3'], lostGroups: [0, 4] })).toMatch(
      /^partly serving; data of groups 0, 4 is lost: .* `dcache cluster recover --accept-data-loss`$/,
    );
  });

  test('that continues after a declared loss reports it until it is acknowledged', () => {
    const left = mapWith(({ inSync }) => ({ inSync: inSync.slice(0, 2), lossGeneration: 1, loss: 'declared' }));
    expect(sentence({ map: left })).toBe(
      'serving; no further node may fail; groups 0, 1, 2, 3, 4 lost data in a declared loss (`dcache cluster recover --acknowledge-loss` hides this note)',
    );
    const restarted = mapWith(() => ({ lossGeneration: 1, loss: 'began-empty' }));
    expect(sentence({ map: restarted })).toContain('all nodes were stopped, so the cache started empty');
    const partly = mapWith(({ id }) => (id < 2 ? { lossGeneration: 1, loss: 'began-empty' } : {}));
    expect(sentence({ map: partly })).toContain('may fail; groups 0, 1 started empty, because too few nodes had saved');
    expect(sentence({ map: mapWith(() => ({ lossGeneration: 1 })) })).toBe('serving; 2 more nodes may fail');
  });

  test('with all nodes in sync tolerates two failures', () => {
    expect(sentence({})).toBe('serving; 2 more nodes may fail');
  });

  test('whose node has just died reports a failover, and no longer counts that node', () => {
    expect(sentence({ down: ['n3'] })).toBe('serving; failing over from n3; 1 more node may fail');
  });

  test('that has removed a node tolerates one failure less', () => {
    expect(sentence({ map: mapWith(without(n3)), down: ['n3'] })).toBe('serving; 1 more node may fail');
  });

  test('with two nodes out tolerates no failure', () => {
    const map = mapWith(without(n3, n4));
    expect(sentence({ map, down: ['n3', 'n4'] })).toBe('serving; no further node may fail');
  });

  test('reports which node resyncs, and its progress', () => {
    const map = mapWith((group) => {
      const joining = [{ ...incarnationOf(3, 2), joinIndex: 9 }];
      const rejoined = group.inSync.map((member) => (member.nodeId === n3 ? incarnationOf(3, 2) : member));
      return group.id < 2 ? { ...without(n3)(group), joining } : { inSync: rejoined };
    });
    expect(sentence({ map, restarted: [n3] })).toBe(
      'serving; recovering n3 (joining 2 of 5 groups); 1 more node may fail',
    );
  });

  test('with too few nodes up does not serve', () => {
    expect(sentence({ down: ['n1', 'n2', 'n3'] })).toBe('not serving; 2 of 5 nodes up, 3 needed');
  });

  test('does not mistake a restarted node for the incarnation that is in sync', () => {
    expect(sentence({ restarted: ['n1', 'n2', 'n3'] })).toBe(
      'not serving; group 0 has 2 of the 3 in-sync nodes that it needs',
    );
  });

  test('without a leader does not serve', () => {
    expect(sentence({ hasLeader: false })).toBe('not serving; 5 of 5 nodes up, no leader elected yet');
  });

  test('without groups waits for all nodes', () => {
    expect(sentence({ map: { k: 0, m: 0, groups: [] }, down: ['n4', 'n5'] })).toBe(
      'initializing the cluster (3 of 5 nodes present)',
    );
  });
});

test.each([
  [3, 'initializing the cluster (3 of 5 nodes present; waiting a few seconds for the others)'],
  [5, 'initializing the cluster (5 of 5 nodes present)'],
])('a cluster of RS(2,1) with %i of its five nodes up reports which it waits for', (up, reported) => {
  const liveness = {
    nodes: 5,
    up,
    votersUp: up,
    votersNeeded: 3,
    isUp: () => true,
    lostGroups: [],
    quorums: { nodes: new Map(), voters: NODES.slice(0, up), votesNeeded: 3 },
  };
  expect(describeService(serviceState(reportMap(EMPTY_MAP, 7), 3, true, liveness))).toBe(reported);
});
