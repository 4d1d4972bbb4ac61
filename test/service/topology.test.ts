import { expect, test } from 'vitest';
import type { NodeId } from '../../src/base/ids.js';
import { NEWEST_CLUSTER_VERSION } from '../../src/core/cluster/cluster-version.js';
import type { ClusterView } from '../../src/core/cluster/view.js';
import { topologyOf } from '../../src/service/topology.js';
import { applyAll, incarnationOf, newMap } from '../core/cluster/some-maps.js';
import { CLUSTER, member } from '../core/cluster/some-members.js';

const members = [1, 2, 3].map((raftId) => ({ ...member(raftId), clientAddress: `h${raftId}:1` }));
const VIEW: ClusterView = {
  nodeId: 'n1' as NodeId,
  raftId: 1,
  clusterId: CLUSTER,
  role: 'follower',
  term: 1,
  leader: 2,
  members,
  voters: [1, 2, 3],
  size: 3,
  needed: 2,
  up: 3,
  missing: [],
  clusterVersion: NEWEST_CLUSTER_VERSION,
  heldBackBy: [],
  redisClusterAddresses: [],
};
type Known = Parameters<typeof topologyOf>[1];

test('in raft mode requests go to the leader', () => {
  const known: Known = { currentView: VIEW, map: undefined, appliedIndex: 0 };
  expect(topologyOf('raft', known)).toEqual({
    nodes: ['h1:1', 'h2:1', 'h3:1'],
    leader: 'h2:1',
    writeIds: true,
    stepVersions: true,
    sharedReplies: true,
    mode: 'raft',
    k: 0,
    primaries: [],
    mapIndex: 0,
    lossGenerations: [],
    clusterId: CLUSTER,
  });
});

test('the topology includes the number of data losses of each group', () => {
  const lost = applyAll(newMap(2, 1), [
    { type: 'accept-loss', group: 1, epoch: 1, survivors: [incarnationOf(1)], emptyMembers: [] },
  ]);
  expect(topologyOf('ecc', { currentView: VIEW, map: lost, appliedIndex: 7 }).lossGenerations).toEqual([0, 1, 0]);
});

test('in ecc mode they go to the primaries, group by group, and not to the Raft leader', () => {
  const known: Known = { currentView: VIEW, map: newMap(2, 1), appliedIndex: 7 };
  expect(topologyOf('ecc', known)).toMatchObject({
    leader: '',
    k: 2,
    primaries: ['h1:1', 'h2:1', 'h2:1', 'h3:1', 'h3:1', 'h1:1'],
    mapIndex: 7,
  });
});

test('an acting primary counts; a missing primary or an unknown address is empty', () => {
  const map = newMap(2, 1);
  const groups = map.groups.map((group) => ({
    ...group,
    inSync: group.inSync.filter(({ nodeId }) => nodeId !== 'n1'),
    acting: group.id === 0 ? [incarnationOf(3).nodeId, null] : group.acting,
  }));
  const currentView = { ...VIEW, members: members.slice(0, 2) };
  const { primaries } = topologyOf('ecc', { currentView, map: { ...map, groups }, appliedIndex: 7 });
  expect(primaries).toEqual(['', 'h2:1', 'h2:1', '', '', '']);
});

test('nothing is known before the first update from the control thread', () => {
  expect(topologyOf('ecc', { currentView: undefined, map: undefined, appliedIndex: 0 })).toMatchObject({
    nodes: [],
    primaries: [],
  });
});
