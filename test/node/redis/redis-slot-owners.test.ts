/** Tests the slot ownership that every request on the Redis Cluster port looks up. */
import { expect, test } from 'vitest';
import type { NodeId } from '../../../src/base/ids.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import type { ClusterMap } from '../../../src/core/cluster/map/cluster-map.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import { SlotOwnersOfNode } from '../../../src/node/redis/redis-slot-owners.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { redirection } from '../../../src/redis/server/redirection.js';
import { newMap } from '../../core/cluster/some-maps.js';
import { CLUSTER, member } from '../../core/cluster/some-members.js';
import { copying, inPhase, switched } from '../../core/cluster/some-reshapes.js';

const VIEW: ClusterView = {
  nodeId: 'n1' as NodeId,
  raftId: 1,
  clusterId: CLUSTER,
  role: 'follower',
  term: 5,
  leader: 2,
  members: [member(1), member(2), member(3)],
  voters: [1, 2, 3],
  size: 3,
  needed: 2,
  up: 3,
  missing: [],
  clusterVersion: NEWEST_CLUSTER_VERSION,
  heldBackBy: [],
  redisClusterAddresses: [1, 2, 3].map((number) => ({ nodeId: member(number).nodeId, address: `h${number}:7601` })),
};

const inRaftMode = (currentView: ClusterView | undefined): SlotOwnersOfNode =>
  new SlotOwnersOfNode('n1', 'h1:7601', { currentView, map: undefined, appliedIndex: 0 });

test('in ecc mode each partition belongs to its primary, which is computed once per map', () => {
  const known = { currentView: VIEW, map: newMap(2, 1), appliedIndex: 7 };
  const owners = new SlotOwnersOfNode('n1', 'h1:7601', known);
  const { current } = owners;
  expect(current.byPartition.slice(0, 2).map(({ host }) => host)).toEqual(['h1', 'h2']);
  expect(current.epoch).toBe(7);
  known.appliedIndex = 8;
  expect(owners.current).toBe(current);
  known.map = { ...known.map };
  expect(owners.current.epoch).toBe(8);
});

test('in raft mode all slots belong to the leader, as of its term', () => {
  const { byPartition, epoch } = inRaftMode(VIEW).current;
  expect([byPartition.map(({ host }) => host), epoch]).toEqual([['h2'], 5]);
});

test('before the topology is known, the node owns all slots', () => {
  const { byPartition, self } = inRaftMode(undefined).current;
  expect(byPartition).toEqual([self]);
});

test('a new owner that has not applied the switch of a reshape does not redirect a client back', () => {
  const redisClusterAddresses = [1, 2, 3, 4, 5].map((i) => ({ nodeId: member(i).nodeId, address: `n${i}:7601` }));
  const currentView = { ...VIEW, redisClusterAddresses };
  const get = COMMANDS.get('get') ?? expect.fail('GET is a command');
  const servingNode = (nodeId: string, map: ClusterMap, key: string): string => {
    const { current } = new SlotOwnersOfNode(nodeId, `${nodeId}:7601`, { currentView, map, appliedIndex: 1 });
    return redirection(current, get, [Buffer.from(key)])?.match(/n\d/)?.[0] ?? nodeId;
  };
  const before = copying();
  const fenced = inPhase(before, 'fenced');
  const after = switched(fenced);
  const keys = Array.from({ length: 200 }, (_, i) => `key${i}`);
  const moved = keys.filter((key) => servingNode('n1', before, key) !== servingNode('n1', after, key));
  expect(moved).not.toEqual([]);
  for (const key of moved) {
    const owner = servingNode('n1', after, key);
    expect(servingNode(owner, fenced, key)).toBe(owner);
    expect(servingNode(owner, before, key)).not.toBe(owner);
  }
  // The slots of later migrations are still redirected.
  expect(keys.some((key) => servingNode('n1', fenced, key) !== 'n1')).toBe(true);
});
