import { expect, test } from 'vitest';
import {
  foundersDigest,
  PEER_PROTOCOL,
  refusePeer,
  type NodeIdentity,
} from '../../../../src/core/cluster/membership/node-identity.js';
import { CLUSTER, founders, OTHER_CLUSTER, nodeIdentity, THREE } from '../some-members.js';

test('the digest of the initial members depends on their names, not on order or addresses', () => {
  const otherAddresses = founders('n3', 'n1', 'n2').map((founder) => ({ ...founder, controlAddress: '10.0.0.1:1' }));
  expect(foundersDigest(otherAddresses)).toBe(foundersDigest(THREE));
  expect(foundersDigest(founders('n1', 'n2'))).not.toBe(foundersDigest(THREE));
});

test('nodes that found a cluster together accept each other', () => {
  expect(refusePeer(nodeIdentity('n1'), nodeIdentity('n2'))).toBeUndefined();
});

test('another protocol version is rejected with a remedy', () => {
  const refusal = refusePeer(nodeIdentity('n1'), nodeIdentity('n2', { protocol: PEER_PROTOCOL + 1 }));
  expect(refusal?.code).toBe('CONFIG_INVALID');
  expect(refusal?.message).toContain('run the same version of dcache on both');
});

test('a release that does not support the cluster version is rejected by either side, with the required release', () => {
  const [upgraded, old] = [nodeIdentity('n1', { clusterVersion: 2 }), nodeIdentity('n2', { newestVersion: 1 })];
  for (const refusal of [refusePeer(upgraded, old), refusePeer(old, upgraded)]) {
    expect(refusal?.code).toBe('CONFIG_INVALID');
    expect(refusal?.message).toMatch(/^n2 runs a release .* is at version 2: start n2 with release 0\.2\.0 or later$/);
  }
  expect(refusePeer(nodeIdentity('n1', { clusterVersion: 1 }), old)).toBeUndefined();
});

test('another mode is refused, with the flag', () => {
  const refusal = refusePeer(nodeIdentity('n1'), nodeIdentity('n2', { mode: 'ecc' }));
  expect(refusal?.code).toBe('CONFIG_INVALID');
  expect(refusal?.message).toBe(
    'n1 runs in raft mode, n2 in ecc mode: start all nodes of a cluster with the same --mode',
  );
});

test('a different erasure code is rejected, and both codes are reported', () => {
  const ecc = (nodeId: string, k: number, m: number): NodeIdentity => nodeIdentity(nodeId, { mode: 'ecc', k, m });
  expect(refusePeer(ecc('n1', 3, 2), ecc('n2', 3, 2))).toBeUndefined();
  for (const other of [ecc('n2', 3, 1), ecc('n2', 2, 2)]) {
    const refusal = refusePeer(ecc('n1', 3, 2), other);
    expect(refusal?.code).toBe('CONFIG_INVALID');
    expect(refusal?.message).toContain(`n1 runs with RS(3,2), n2 with RS(${other.k},${other.m})`);
  }
});

test('a node of another cluster is refused, with both names', () => {
  const [ours, theirs] = [nodeIdentity('n1', { clusterId: CLUSTER }), nodeIdentity('n2', { clusterId: OTHER_CLUSTER })];
  expect(refusePeer(ours, theirs)?.code).toBe('WRONG_CLUSTER');
  expect(refusePeer(ours, theirs)?.message).toContain(CLUSTER);
  expect(refusePeer(ours, theirs)?.message).toContain(OTHER_CLUSTER);
});

test('different initial member lists are rejected during cluster bootstrap', () => {
  const other = foundersDigest(founders('n1', 'n2'));
  expect(refusePeer(nodeIdentity('n1'), nodeIdentity('n2', { founders: other }))?.code).toBe('CONFIG_INVALID');
});

test('the initial members are ignored once either node belongs to a cluster', () => {
  const other = foundersDigest(founders('n1', 'n2', 'n3', 'n4'));
  const joining = nodeIdentity('n4', { founders: other });
  expect(refusePeer(nodeIdentity('n1', { clusterId: CLUSTER }), joining)).toBeUndefined();
  expect(refusePeer(joining, nodeIdentity('n1', { clusterId: CLUSTER }))).toBeUndefined();
});

test('the code of the flags no longer matters once the cluster has groups', () => {
  const ecc = { mode: 'ecc', k: 2, m: 1 } as const;
  const member = nodeIdentity('n1', { ...ecc, clusterId: CLUSTER });
  const joiner = nodeIdentity('n4', { ...ecc, k: 3, m: 2 });
  expect(refusePeer(member, joiner, true)).toBeUndefined();
  expect(refusePeer(joiner, member)).toBeUndefined();
  expect(refusePeer(member, joiner, false)?.code).toBe('CONFIG_INVALID');
});
