/** Test fixtures for members and node identities. */
import fc from 'fast-check';
import type { ClusterId, NodeId, RaftId } from '../../../src/base/ids.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import type { Member, MemberCommand, Members } from '../../../src/core/cluster/membership/members.js';
import {
  foundersDigest,
  PEER_PROTOCOL,
  type Founder,
  type NodeIdentity,
} from '../../../src/core/cluster/membership/node-identity.js';

export const CLUSTER = '0123456789abcdef0123456789abcdef' as ClusterId;
export const OTHER_CLUSTER = 'fedcba9876543210fedcba9876543210' as ClusterId;

export function member(raftId: number, nodeId = `n${raftId}`): Member {
  const at = (port: number): string => `127.0.0.1:${port + raftId}`;
  return {
    raftId: raftId as RaftId,
    nodeId: nodeId as NodeId,
    controlAddress: at(7200),
    clientAddress: at(7100),
    httpAddress: '',
    dataAddress: '',
    admittedIncarnation: 0,
  };
}

/** A cluster that n1, n2 and n3 founded, with changes. */
export function membersOf(list: readonly Member[], changed: Partial<Members> = {}): Members {
  const nextRaftId = Math.max(3, ...list.map(({ raftId }) => raftId)) + 1;
  return {
    clusterId: CLUSTER,
    list,
    founders: [1, 2, 3],
    nextRaftId,
    keyEvents: '',
    expected: [],
    version: NEWEST_CLUSTER_VERSION,
    ...changed,
  };
}

export function founders(...nodeIds: string[]): Founder[] {
  return nodeIds.map((nodeId, i) => ({ nodeId: nodeId as NodeId, controlAddress: `127.0.0.1:${7201 + i}` }));
}

export const THREE = founders('n1', 'n2', 'n3');

let nextIncarnation = 1;

/** Returns the identity of a node that has not joined the founders n1, n2 and n3, with changes. */
export function nodeIdentity(nodeId: string, changed: Partial<NodeIdentity> = {}): NodeIdentity {
  return {
    nodeId: nodeId as NodeId,
    raftId: 0,
    clusterId: '',
    mode: 'raft',
    incarnation: nextIncarnation++,
    founders: foundersDigest(THREE),
    protocol: PEER_PROTOCOL,
    newestVersion: NEWEST_CLUSTER_VERSION,
    clusterVersion: NEWEST_CLUSTER_VERSION,
    redisClusterAddress: '',
    isPersistOff: false,
    machine: '',
    workers: 0,
    zone: '',
    controlAddress: '127.0.0.1:7201',
    clientAddress: '127.0.0.1:7101',
    httpAddress: '',
    dataAddress: '',
    k: 0,
    m: 0,
    ...changed,
  };
}

const someNodeId = fc.stringMatching(/^[a-z][a-z0-9-]{0,31}$/).map((text) => text as NodeId);
const someClusterId = fc.stringMatching(/^[0-9a-f]{32}$/).map((text) => text as ClusterId);
const someAddress = fc.oneof(fc.constant(''), fc.string({ maxLength: 30 }));

export const someMember: fc.Arbitrary<Member> = fc.record({
  raftId: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }).map((id) => id as RaftId),
  nodeId: someNodeId,
  controlAddress: someAddress,
  clientAddress: someAddress,
  httpAddress: someAddress,
  dataAddress: someAddress,
  admittedIncarnation: fc.maxSafeNat(),
});

export const someCommand: fc.Arbitrary<MemberCommand> = fc.oneof(
  fc.record({
    type: fc.constant('found' as const),
    clusterId: someClusterId,
    founders: fc.array(someMember, { maxLength: 4 }),
  }),
  fc.record({ type: fc.constant('update' as const), member: someMember }),
  fc.record({ type: fc.constantFrom('expect' as const, 'unexpect' as const), nodeId: someNodeId }),
  fc.record({ type: fc.constant('raise-version' as const), version: fc.nat() }),
);

export const someMembers: fc.Arbitrary<Members> = fc.record({
  clusterId: fc.oneof(fc.constant(undefined), someClusterId),
  list: fc.array(someMember, { maxLength: 4 }),
  founders: fc.array(fc.nat(), { maxLength: 4 }),
  nextRaftId: fc.nat(),
  expected: fc.array(someNodeId, { maxLength: 3 }),
  version: fc.integer({ min: 1, max: 300 }),
  keyEvents: fc.constantFrom('', 'xE'),
});
