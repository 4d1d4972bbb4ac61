import { expect, test } from 'vitest';
import { MemberTable } from '../../../src/actors/control/membership/member-table.js';
import { buildView } from '../../../src/actors/control/view-publisher.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import { EMPTY_CONF_STATE } from '../../../src/core/raft/types.js';
import { founders, nodeIdentity } from '../../core/cluster/some-members.js';

interface Cluster {
  /** The Raft IDs of the nodes that are up, besides node 1, which is queried. */
  readonly voters: readonly number[];
  readonly learners?: readonly number[];
  readonly up: readonly number[];
  readonly k?: number;
}

function liveness({ voters, learners = [], up, k }: Cluster): Partial<ClusterView> {
  const names = [...voters, ...learners].toSorted((a, b) => a - b).map((raftId) => `n${raftId}`);
  const {
    size,
    needed,
    up: present,
    missing,
  } = buildView({
    nodeIdentity: nodeIdentity('n1', { raftId: 1 }),
    softState: { leader: 1, role: 'leader' },
    term: 1,
    confState: { ...EMPTY_CONF_STATE, voters, learners },
    members: new MemberTable(),
    founders: founders(...names),
    connected: new Map(up.map((raftId) => [raftId, 'somewhere'])),
    peerReports: undefined,
    founding: undefined,
    ecc: k === undefined ? undefined : { k },
  });
  return { size, needed, up: present, missing };
}

test('in raft mode a majority of the voters has to be up', () => {
  expect(liveness({ voters: [1, 2, 3], learners: [4], up: [2] })).toEqual({
    size: 3,
    needed: 2,
    up: 2,
    missing: ['n3'],
  });
});

test('in ecc mode k nodes as well, whether they vote or not', () => {
  const five = { voters: [1, 2, 3], learners: [4, 5], k: 3 };
  expect(liveness({ ...five, up: [2, 4, 5] })).toEqual({ size: 3, needed: 2, up: 2, missing: ['n3'] });
  expect(liveness({ ...five, up: [2] })).toEqual({ size: 5, needed: 3, up: 2, missing: ['n3', 'n4', 'n5'] });
});

test('a node that lost its vote while it was down still counts as missing', () => {
  expect(liveness({ voters: [1, 2, 4, 5, 6], learners: [3], up: [2, 4, 5, 6], k: 3 })).toEqual({
    size: 6,
    needed: 3,
    up: 5,
    missing: ['n3'],
  });
});
