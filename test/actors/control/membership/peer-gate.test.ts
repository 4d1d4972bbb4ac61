import { beforeEach, describe, expect, test } from 'vitest';
import { MemberTable } from '../../../../src/actors/control/membership/member-table.js';
import { PeerGate } from '../../../../src/actors/control/membership/peer-gate.js';
import type { NodeId } from '../../../../src/base/ids.js';
import { NEWEST_CLUSTER_VERSION } from '../../../../src/core/cluster/cluster-version.js';
import { PEER_PROTOCOL, type NodeIdentity } from '../../../../src/core/cluster/membership/node-identity.js';

const CLUSTER = '0123456789abcdef0123456789abcdef';

function nodeIdentity(nodeId: string, changed: Partial<NodeIdentity> = {}): NodeIdentity {
  const addresses = { controlAddress: 'h:1', clientAddress: 'h:2', httpAddress: '', dataAddress: '' };
  const common = {
    raftId: 0,
    clusterId: '',
    mode: 'raft',
    incarnation: 7,
    founders: 'f',
    protocol: PEER_PROTOCOL,
    newestVersion: NEWEST_CLUSTER_VERSION,
    clusterVersion: NEWEST_CLUSTER_VERSION,
    redisClusterAddress: '',
    isPersistOff: false,
    machine: '',
    workers: 0,
    zone: '',
    k: 0,
    m: 0,
  } as const;
  return { nodeId: nodeId as NodeId, ...common, ...addresses, ...changed };
}

let gate: PeerGate;
/** The peers that the node has discovered itself, by incarnation. */
let found: Set<number>;
beforeEach(() => {
  found = new Set();
  gate = new PeerGate(new MemberTable(), { includes: ({ incarnation }) => found.has(incarnation) });
});

describe('while a cluster is founded', () => {
  const self = nodeIdentity('n2', { raftId: 2 });

  test('joining nodes and founders are accepted', () => {
    expect(() => gate.admit(self, nodeIdentity('n1'))).not.toThrow();
    expect(() => gate.admit(self, nodeIdentity('n1', { raftId: 1 }))).not.toThrow();
  });

  test('a founder that returns empty is rejected, because it may have voted', () => {
    gate.admit(self, nodeIdentity('n1', { raftId: 1 }));
    expect(() => gate.admit(self, nodeIdentity('n1', { incarnation: 8 }))).toThrow(/has since lost its disk;/);
  });

  test('a founder that returns with its disk is accepted', () => {
    gate.admit(self, nodeIdentity('n1', { raftId: 1 }));
    expect(() => gate.admit(self, nodeIdentity('n1', { raftId: 1, incarnation: 8 }))).not.toThrow();
  });
});

test('a founder without a cluster accepts members of one only if it has contacted them itself', () => {
  const self = nodeIdentity('n3', { raftId: 3 });
  const stranger = nodeIdentity('n1', { raftId: 1, clusterId: CLUSTER });
  expect(() => gate.admit(self, stranger)).toThrow(/n1 of cluster \w+ is not one of its initial members/);
  found.add(stranger.incarnation);
  expect(() => gate.admit(self, stranger)).not.toThrow();
  expect(() => gate.admit(self, { ...stranger, incarnation: 8 })).toThrow(
    /n1 of cluster \w+ is not one of its initial members/,
  );
});

test("a connection from another cluster's member does not block the founder with the same id", () => {
  const self = nodeIdentity('n3');
  expect(() => gate.admit(self, nodeIdentity('n1', { raftId: 1, clusterId: CLUSTER }))).not.toThrow();
  expect(() => gate.admit(self, nodeIdentity('n1', { incarnation: 8 }))).not.toThrow();
});

test('once there is a cluster, a founder that comes back empty may ask to join', () => {
  gate.admit(nodeIdentity('n2', { raftId: 2 }), nodeIdentity('n1', { raftId: 1 }));
  const self = nodeIdentity('n2', { raftId: 2, clusterId: CLUSTER });
  expect(() => gate.admit(self, nodeIdentity('n1', { incarnation: 8 }))).not.toThrow();
});

test('a peer of another cluster, mode or protocol is rejected with the reason', () => {
  const self = nodeIdentity('n2', { raftId: 2, clusterId: CLUSTER });
  const other = CLUSTER.replaceAll('0', 'f');
  expect(() => gate.admit(self, nodeIdentity('n1', { raftId: 1, clusterId: other }))).toThrow(/belongs to cluster/);
  expect(() => gate.admit(self, nodeIdentity('n1', { mode: 'ecc' }))).toThrow(/--mode/);
  expect(() => gate.admit(self, nodeIdentity('n1', { protocol: PEER_PROTOCOL + 1 }))).toThrow(/same version/);
});
