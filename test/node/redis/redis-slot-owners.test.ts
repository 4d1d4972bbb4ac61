/** Tests the slot ownership that every request on the Redis Cluster port looks up. */
import { afterEach, describe, expect, test, vi } from 'vitest';
import type { NodeId } from '../../../src/base/ids.js';
import { LIMITS } from '../../../src/base/limits.js';
import { ALL_SLOTS } from '../../../src/base/slots.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import { type ClusterMap, EMPTY_MAP } from '../../../src/core/cluster/map/cluster-map.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import { SlotOwnersOfNode } from '../../../src/node/redis/redis-slot-owners.js';
import { ownSlots, scannedSlots } from '../../../src/redis/client/slot-owners.js';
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

describe('the slots that a SCAN covers', () => {
  const HEALTHY = newMap(2, 1);
  /** Group 0 has the lowest slots at n1, and its parity at n3, which acts for n1 here. */
  const FAILED_OVER: ClusterMap = {
    ...HEALTHY,
    groups: HEALTHY.groups.map((group) =>
      group.id === 0 ? { ...group, inSync: group.inSync.slice(1), acting: [member(3).nodeId, null] } : group,
    ),
  };
  afterEach(() => void vi.useRealTimers());

  function nodeAfter(nodeId: string, maps: readonly ClusterMap[]): SlotOwnersOfNode {
    const plane = { currentView: { ...VIEW, redisClusterAddresses: ADDRESSES }, map: EMPTY_MAP, appliedIndex: 1 };
    const owners = new SlotOwnersOfNode(nodeId, `${nodeId}:7601`, plane);
    for (const map of maps) {
      plane.map = map;
      owners.refresh();
    }
    return owners;
  }
  const ADDRESSES = [1, 2, 3, 4, 5].map((i) => ({ nodeId: member(i).nodeId, address: `n${i}:7601` }));
  const slotsIn = (ranges: readonly { first: number; last: number }[]): Set<number> =>
    new Set(ranges.flatMap(({ first, last }) => Array.from({ length: last - first + 1 }, (_, i) => first + i)));
  const covered = ({ current }: SlotOwnersOfNode, idleSinceMs = performance.now()): Set<number> =>
    slotsIn(scannedSlots(current, idleSinceMs));

  test('are only its own in a new cluster, also at the Raft leader', () => {
    for (const nodeId of ['n1', 'n2', 'n3']) {
      const owners = nodeAfter(nodeId, [EMPTY_MAP, HEALTHY]);
      expect(covered(owners).size).toBe(slotsIn(ownSlots(owners.current)).size);
    }
  });

  test('include what the node has given back, for an hour and then for older connections', () => {
    vi.useFakeTimers();
    const connectedAtMs = performance.now();
    const owners = nodeAfter('n3', [HEALTHY, FAILED_OVER, HEALTHY]);
    expect(slotsIn(ownSlots(owners.current)).has(0)).toBe(false);
    vi.advanceTimersByTime(LIMITS.maxSlotMapAgeMs - 1);
    expect(covered(owners).has(0)).toBe(true);
    vi.advanceTimersByTime(2);
    expect([covered(owners).has(0), covered(owners, connectedAtMs).has(0)]).toEqual([false, true]);
  });

  test('include the partitions that a restarted node has not taken back yet', () => {
    const owners = nodeAfter('n1', [FAILED_OVER]);
    expect([slotsIn(ownSlots(owners.current)).has(0), covered(owners).has(0)]).toEqual([false, true]);
  });

  test('include those of the old shape after a reshape has ended', () => {
    const before = copying();
    const { reshape: _ended, ...after } = switched(inPhase(before, 'fenced'));
    for (const nodeId of ['n1', 'n2', 'n3']) {
      const now = covered(nodeAfter(nodeId, [before, after]));
      const earlier = slotsIn(ownSlots(nodeAfter(nodeId, [before]).current));
      expect([...earlier].filter((slot) => !now.has(slot))).toEqual([]);
    }
  });

  test('are all at a former leader in raft mode, and none at a follower that has seen an election', () => {
    const plane = { currentView: VIEW, map: undefined, appliedIndex: 0 };
    const [former, follower] = ['n2', 'n3'].map((nodeId) => new SlotOwnersOfNode(nodeId, `${nodeId}:7601`, plane));
    if (former === undefined || follower === undefined) expect.fail('there are two nodes');
    const orphans = [2, 0, 1].map((leader) => {
      plane.currentView = { ...VIEW, leader };
      former.refresh();
      return follower.refresh().orphanedSlots;
    });
    expect(orphans).toEqual([[], [ALL_SLOTS], []]);
    expect([covered(former).size, covered(follower).size]).toEqual([16_384, 0]);
  });
});
