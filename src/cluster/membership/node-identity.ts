/**
 * Who speaks on a connection between nodes, and whether this node listens to it. Every stream begins with a Speaker.
 *
 * A node belongs to its cluster once it knows the cluster's id for good (actors/control/membership/cluster-identity.ts). Until then it
 * may be founding one, and talks to the others that are founding from the same list of first members.
 */
import { Fnv32 } from '../../base/fnv.js';
import type { Mode, NodeId } from '../../base/ids.js';
import { releaseOf } from '../cluster-version.js';

/**
 * Stays as it is: a node of release 0.1.0 refuses any other, and a cluster could not be upgraded node by node. What is new between nodes goes by
 * the cluster version.
 */
export const PEER_PROTOCOL = 2;

export interface NodeIdentity {
  readonly nodeId: NodeId;
  /** 0 while the node has no place in a cluster. */
  readonly raftId: number;
  /** Empty while the node does not belong to one for good. */
  readonly clusterId: string;
  readonly mode: Mode;
  readonly incarnation: number;
  /** Digest of the first members that the node was started with; see foundersDigest. */
  readonly founders: string;
  readonly protocol: number;
  readonly controlAddress: string;
  readonly clientAddress: string;
  readonly httpAddress: string;
  /** Empty in raft mode. */
  readonly dataAddress: string;
  /** Data and parity positions of a group that the node was started with; 0 in raft mode. */
  readonly k: number;
  readonly m: number;
  /** Newest cluster version that the program knows; see cluster-version.ts. */
  readonly newestVersion: number;
  /** Of its cluster, as far as the node has applied the log. */
  readonly clusterVersion: number;
  /** Where clients of Redis Cluster find the node; empty where they cannot. */
  readonly redisClusterAddress: string;
}

/** One of the nodes that found a cluster together, as given at start. */
export interface Founder {
  readonly nodeId: NodeId;
  readonly controlAddress: string;
}

/** In the order of their places: the first has raft id 1. */
export function sortedFounders(founders: readonly Founder[]): readonly Founder[] {
  return [...founders].sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
}

/** Equal for equal lists, in whatever order they were given. Addresses do not count: a node may know itself by another. */
export function foundersDigest(founders: readonly Founder[]): string {
  const hash = new Fnv32();
  for (const { nodeId } of sortedFounders(founders)) hash.text(nodeId);
  return hash.hex();
}

export interface PeerRefusal {
  readonly code: 'CONFIG_INVALID' | 'WRONG_CLUSTER' | 'NODE_ID_IN_USE';
  readonly message: string;
}

/** Why `self` must not take messages from `other`, or undefined when it may. */
export function refusePeer(self: NodeIdentity, other: NodeIdentity): PeerRefusal | undefined {
  if (other.protocol !== PEER_PROTOCOL) {
    return {
      code: 'CONFIG_INVALID',
      message:
        `${self.nodeId} uses version ${PEER_PROTOCOL} of the peer protocol, ${other.nodeId} version ` +
        `${other.protocol}: run the same version of dcache on both`,
    };
  }
  if (self.clusterVersion > other.newestVersion) return tooOld(other, self.clusterVersion);
  if (other.clusterVersion > self.newestVersion) return tooOld(self, other.clusterVersion);
  if (other.mode !== self.mode) {
    return {
      code: 'CONFIG_INVALID',
      message: `${self.nodeId} runs in ${self.mode} mode, ${other.nodeId} in ${other.mode} mode: start all nodes of a cluster with the same --mode`,
    };
  }
  if (other.k !== self.k || other.m !== self.m) {
    return {
      code: 'CONFIG_INVALID',
      message: `${self.nodeId} runs with RS(${self.k},${self.m}), ${other.nodeId} with RS(${other.k},${other.m}): start all nodes of a cluster with the same k and m`,
    };
  }
  if (self.clusterId !== '' && other.clusterId !== '' && self.clusterId !== other.clusterId) {
    return {
      code: 'WRONG_CLUSTER',
      message:
        `${self.nodeId} belongs to cluster ${self.clusterId}, ${other.nodeId} to cluster ${other.clusterId}: ` +
        'give one of them another data directory or other --peers',
    };
  }
  if (self.clusterId === '' && other.clusterId === '' && self.founders !== other.founders) {
    return {
      code: 'CONFIG_INVALID',
      message:
        `${self.nodeId} and ${other.nodeId} were started with different lists of initial members: give both the ` +
        'same --peers (or --nodes)',
    };
  }
  return undefined;
}

function tooOld({ nodeId }: NodeIdentity, clusterVersion: number): PeerRefusal {
  return {
    code: 'CONFIG_INVALID',
    message:
      `${nodeId} runs a release of dcache that is too old for its cluster, which is at version ` +
      `${clusterVersion}: start ${nodeId} with release ${releaseOf(clusterVersion)} or later`,
  };
}
