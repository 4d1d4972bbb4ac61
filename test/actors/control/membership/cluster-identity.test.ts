import { beforeEach, expect, test } from 'vitest';
import { ClusterIdentity } from '../../../../src/actors/control/membership/cluster-identity.js';
import type { RaftId } from '../../../../src/base/ids.js';
import { encodeMemberCommand } from '../../../../src/core/cluster/membership/member-codec.js';
import type { Entry } from '../../../../src/core/raft/types.js';
import { CLUSTER, member, OTHER_CLUSTER, nodeIdentity } from '../../../core/cluster/some-members.js';
import { MemoryRaftLog } from '../../../core/raft/memory-raft-log.js';

const self = nodeIdentity('n1');
const founding = (index: number, clusterId = CLUSTER): Entry => {
  const data = encodeMemberCommand({ type: 'found', clusterId, founders: [member(1)] });
  return { term: 1, index, type: 'normal', data };
};
const opening = (index: number): Entry => ({ term: 1, index, type: 'normal', data: new Uint8Array(0) });
const command = (index: number): Entry => ({ term: 1, index, type: 'normal', data: Uint8Array.of(1, 1, 0, 0) });

let log: MemoryRaftLog;
let identity: ClusterIdentity;
beforeEach(() => {
  log = new MemoryRaftLog();
  identity = new ClusterIdentity(log, self, () => 1);
});

const enrollAsFounder = (): void => identity.enroll({ type: 'found', raftId: 2 as RaftId, founders: [1, 2, 3] });

test('an empty directory has no enrollment', () => {
  expect([identity.raftId, identity.clusterId]).toEqual([0, undefined]);
  expect(identity.nodeIdentity()).toMatchObject({ nodeId: 'n1', raftId: 0, clusterId: '' });
});

test('a founder keeps its raft id and the first voters, and belongs to no cluster yet', () => {
  enrollAsFounder();
  expect(identity.nodeIdentity()).toMatchObject({ raftId: 2, clusterId: '' });
  expect(log.initialState().confState.voters).toEqual([1, 2, 3]);
});

test('a node that joins belongs to its cluster from the start', () => {
  identity.enroll({ type: 'joined', raftId: 4 as RaftId, founders: [1, 2, 3], clusterId: CLUSTER });
  expect(identity.nodeIdentity()).toMatchObject({ raftId: 4, clusterId: CLUSTER });
});

test('the founding entry alone binds no node, because it may be overwritten', () => {
  enrollAsFounder();
  identity.beforeAppend({ entries: [opening(1), founding(2)], snapshot: undefined });
  expect(identity.clusterId).toBeUndefined();
  identity.beforeAppend({ entries: [opening(2), founding(3, OTHER_CLUSTER)], snapshot: undefined });
  identity.beforeAppend({ entries: [command(4)], snapshot: undefined });
  expect(identity.clusterId).toBe(OTHER_CLUSTER);
});

test('the next entry binds the node permanently, before it is durable', () => {
  enrollAsFounder();
  identity.beforeAppend({ entries: [opening(1), founding(2), opening(3)], snapshot: undefined });
  expect(identity.clusterId).toBeUndefined();
  identity.beforeAppend({ entries: [command(4)], snapshot: undefined });
  expect(log.identity()?.clusterId).toBe(CLUSTER);
});

test('the first of two founding entries in a log wins', () => {
  enrollAsFounder();
  identity.beforeAppend({ entries: [founding(1), founding(2, OTHER_CLUSTER), command(3)], snapshot: undefined });
  expect(identity.clusterId).toBe(CLUSTER);
});

test('a committed founding entry binds the node', () => {
  enrollAsFounder();
  identity.beforeAppend({ entries: [founding(1)], snapshot: undefined });
  identity.commitClusterId(CLUSTER);
  expect(identity.clusterId).toBe(CLUSTER);
});

test('the log of an earlier incarnation is remembered', () => {
  enrollAsFounder();
  log.append({ entries: [founding(1)], hardState: { term: 1, vote: 0, commit: 0 }, snapshot: undefined });
  const again = new ClusterIdentity(log, self, () => 1);
  expect(again.clusterId).toBeUndefined();
  again.beforeAppend({ entries: [command(2)], snapshot: undefined });
  expect(again.clusterId).toBe(CLUSTER);
});

test('a founding entry that states a version closes the log to earlier releases', () => {
  enrollAsFounder();
  const data = encodeMemberCommand({ type: 'found', clusterId: CLUSTER, founders: [member(1)], version: 10 });
  identity.beforeAppend({ entries: [{ ...founding(1), data }], snapshot: undefined });
  expect(log.stored().clusterVersion).toBe(10);
});
