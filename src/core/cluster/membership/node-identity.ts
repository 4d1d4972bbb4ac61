/**
 * This module defines the identity of a peer on a connection between nodes, and whether this node accepts that peer.
 * Every stream begins with a NodeIdentity.
 *
 * A node belongs to its cluster once it permanently knows the cluster id
 * (actors/control/membership/cluster-identity.ts). Until then it may be founding a cluster, and talks to the other
 * nodes that were started with the same list of founders.
 */
import { Fnv32 } from '../../../base/fnv.js';
import type { Mode, NodeId } from '../../../base/ids.js';
import { releaseOf } from '../cluster-version.js';
import type { Location } from './machines.js';

/**
 * The peer protocol number, which must not change: every release refuses any other, which would prevent a rolling
 * upgrade and the greeting (greeting.ts). New features between nodes are gated by the cluster version.
 */
export const PEER_PROTOCOL = 2;

export interface NodeIdentity extends Location {
  readonly nodeId: NodeId;
  /** The Raft id, or 0 while the node has not been admitted to a cluster. */
  readonly raftId: number;
  /** The cluster id, or empty until the node permanently belongs to a cluster. */
  readonly clusterId: string;
  readonly mode: Mode;
  readonly incarnation: number;
  /** The digest of the founders that the node was started with; see foundersDigest. */
  readonly founders: string;
  readonly protocol: number;
  readonly controlAddress: string;
  readonly clientAddress: string;
  readonly httpAddress: string;
  /** The address for data links; empty in raft mode. */
  readonly dataAddress: string;
  /** The numbers of data and parity positions per group that the node was started with; 0 in raft mode. */
  readonly k: number;
  readonly m: number;
  /** The newest cluster version that the node's release supports; see cluster-version.ts. */
  readonly newestVersion: number;
  /** The version of the node's cluster, as far as the node has applied the log, and at least the node's minimum. */
  readonly clusterVersion: number;
  /** The address for Redis Cluster clients, or empty if they cannot reach the node. */
  readonly redisClusterAddress: string;
  /** Whether the node was started with `--persist off`. */
  readonly isPersistOff: boolean;
}

/** One of the nodes that found a cluster together, as specified at startup. */
export interface Founder {
  readonly nodeId: NodeId;
  readonly controlAddress: string;
}

/** Returns the founders in the order of their Raft ids, the first of which is 1. */
export function sortedFounders(founders: readonly Founder[]): readonly Founder[] {
  return [...founders].sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
}

/**
 * Returns a digest that is equal for equal lists in any order. Addresses are ignored, because a node may know itself by
 * a different one.
 */
export function foundersDigest(founders: readonly Founder[]): string {
  const hash = new Fnv32();
  for (const { nodeId } of sortedFounders(founders)) hash.text(nodeId);
  return hash.hex();
}

export interface PeerRefusal {
  readonly code: 'CONFIG_INVALID' | 'WRONG_CLUSTER' | 'NODE_ID_IN_USE';
  readonly message: string;
}

/**
 * Returns why `self` must not accept messages from `other`, or undefined if it may.
 * @param hasGroups Whether the cluster of `self` has created its groups, and so has a code of its own.
 */
export function refusePeer(self: NodeIdentity, other: NodeIdentity, hasGroups = false): PeerRefusal | undefined {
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
  // The flags decide only the code of a new cluster.
  const needsSameCode = other.clusterId === '' && !hasGroups;
  if (needsSameCode && (other.k !== self.k || other.m !== self.m)) {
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
