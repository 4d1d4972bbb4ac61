import fc from 'fast-check';
import { expect, test } from 'vitest';
import { MIN_CLUSTER_VERSION } from '../../../../src/base/features.js';
import type { NodeId } from '../../../../src/base/ids.js';
import { NEWEST_CLUSTER_VERSION } from '../../../../src/core/cluster/cluster-version.js';
import {
  applyMemberCommand,
  applyMembershipChange,
  memberByNodeId,
  memberByRaftId,
  NO_MEMBERS,
  planFounding,
  sameMember,
  type Members,
} from '../../../../src/core/cluster/membership/members.js';
import { CLUSTER, member, membersOf, nodeIdentity, OTHER_CLUSTER, someCommand, THREE } from '../some-members.js';

const FOUNDED = applyMemberCommand(NO_MEMBERS, {
  type: 'found',
  clusterId: CLUSTER,
  founders: [member(2), member(1), member(3)],
});
const idsOf = (members: Members): number[] => members.list.map(({ raftId }) => raftId);

test('the first founding gives the cluster its id, members and raft ids', () => {
  expect(FOUNDED.clusterId).toBe(CLUSTER);
  expect(idsOf(FOUNDED)).toEqual([1, 2, 3]);
  expect(FOUNDED.founders).toEqual([1, 2, 3]);
  expect(FOUNDED.nextRaftId).toBe(4);
});

/** Founds a cluster whose leader has heard from n2, which has --persist off, but not from n3. */
function foundedWith(newestVersion: number): Members {
  const heard = [nodeIdentity('n1'), nodeIdentity('n2', { newestVersion, isPersistOff: true })];
  return applyMemberCommand(
    NO_MEMBERS,
    planFounding(CLUSTER, THREE, (raftId) => heard[raftId - 1]),
  );
}

test('founders of this release start at its version, with what they have reported', () => {
  const { version, foundingVersion, list } = foundedWith(NEWEST_CLUSTER_VERSION);
  expect([version, foundingVersion]).toEqual([NEWEST_CLUSTER_VERSION, NEWEST_CLUSTER_VERSION]);
  expect(list.map(({ clientAddress, isPersistOff }) => [clientAddress !== '', isPersistOff])).toEqual([
    [true, undefined],
    [true, true],
    [false, undefined],
  ]);
});

test('a founder of the previous release holds the version back, and decides the founding version for good', () => {
  const members = foundedWith(MIN_CLUSTER_VERSION);
  const upgraded = applyMemberCommand(members, { type: 'raise-version', version: NEWEST_CLUSTER_VERSION });
  expect([members.version, upgraded.foundingVersion]).toEqual([MIN_CLUSTER_VERSION, MIN_CLUSTER_VERSION]);
});

test('a later founding has no effect', () => {
  const later = applyMemberCommand(FOUNDED, { type: 'found', clusterId: OTHER_CLUSTER, founders: [member(9)] });
  expect(later).toBe(FOUNDED);
});

test('a member announces new addresses, and an unlisted or misnamed Raft id changes nothing', () => {
  const moved = { ...member(2), clientAddress: '10.0.0.1:7101' };
  const after = applyMemberCommand(FOUNDED, { type: 'update', member: moved });
  expect(memberByRaftId(after, 2)).toEqual(moved);
  expect(applyMemberCommand(FOUNDED, { type: 'update', member: member(9) })).toBe(FOUNDED);
  expect(applyMemberCommand(FOUNDED, { type: 'update', member: member(2, 'n7') })).toBe(FOUNDED);
});

test('expected names are unique and ordered, and kept until they are withdrawn or join', () => {
  const expecting = ['n5', 'n4', 'n5'].reduce(
    (members, nodeId) => applyMemberCommand(members, { type: 'expect', nodeId: nodeId as NodeId }),
    FOUNDED,
  );
  expect(expecting.expected).toEqual(['n4', 'n5']);
  const without = applyMemberCommand(expecting, { type: 'unexpect', nodeId: 'n5' as NodeId });
  expect(without.expected).toEqual(['n4']);
  expect(applyMembershipChange(without, [member(4)], []).expected).toEqual([]);
});

test('a membership change adds and removes members, and advances the next raft id', () => {
  const replaced = applyMembershipChange(FOUNDED, [member(4, 'n2')], [2]);
  expect(idsOf(replaced)).toEqual([1, 3, 4]);
  expect(replaced.nextRaftId).toBe(5);
});

test('a removed raft id is never reused', () => {
  const removed = applyMembershipChange(applyMembershipChange(FOUNDED, [member(4)], []), [], [4]);
  expect(idsOf(removed)).toEqual([1, 2, 3]);
  expect(removed.nextRaftId).toBe(5);
});

test('a name shared by two members resolves to the newer', () => {
  const both = membersOf([member(1), member(2), member(3), member(4, 'n2')]);
  expect(memberByNodeId(both, 'n2')?.raftId).toBe(4);
});

test('members are equal if all fields are', () => {
  expect(sameMember(member(1), member(1))).toBe(true);
  for (const field of ['nodeId', 'controlAddress', 'clientAddress', 'httpAddress', 'dataAddress'] as const) {
    expect(sameMember(member(1), { ...member(1), [field]: 'other' }), field).toBe(false);
  }
  expect(sameMember(member(1, 'n'), member(2, 'n'))).toBe(false);
});

test('the list stays sorted, the next Raft id never decreases, and the cluster keeps its id', () => {
  fc.assert(
    fc.property(fc.array(someCommand, { maxLength: 12 }), (commands) => {
      let members = NO_MEMBERS;
      for (const command of commands) {
        const after = applyMemberCommand(members, command);
        const ids = idsOf(after);
        expect([...ids].sort((a, b) => a - b)).toEqual(ids);
        expect(after.nextRaftId).toBeGreaterThanOrEqual(members.nextRaftId);
        if (members.clusterId !== undefined) expect(after.clusterId).toBe(members.clusterId);
        members = after;
      }
    }),
  );
});
