/**
 * This module defines the plain data through which the control plane reports this node's state in the cluster to the
 * data plane and to operators.
 */
import type { ClusterId, NodeId } from '../../base/ids.js';
import type { Member, Persist } from './membership/members.js';
import type { Registry } from './membership/registry.js';

/**
 * The role of a node. `starting` means that it is looking for the other nodes, and `joining` that it is asking an
 * existing cluster for admission. A `learner` receives everything but does not vote yet, and a `worker` is a learner
 * that never will (I49). `removed` means that the cluster has permanently removed the node.
 */
export type NodeRole =
  | 'starting'
  | 'joining'
  | 'learner'
  | 'worker'
  | 'follower'
  | 'pre-candidate'
  | 'candidate'
  | 'leader'
  | 'removed';

export interface ClusterView {
  readonly nodeId: NodeId;
  /** The Raft id, or 0 while the node has not been admitted to a cluster. */
  readonly raftId: number;
  readonly clusterId: ClusterId | undefined;
  readonly role: NodeRole;
  readonly term: number;
  /** The leader's Raft id, or 0 if none is known. */
  readonly leader: number;
  readonly members: readonly Member[];
  /** The Raft ids of the voters. */
  readonly voters: readonly number[];
  /**
   * The number of nodes that count towards availability: the voters, or the founders while there is no cluster yet. In
   * ecc mode it is all nodes, if those tolerate fewer failures.
   */
  readonly size: number;
  /** How many of those nodes must be up: a majority, or k if all nodes are counted. */
  readonly needed: number;
  /** How many of those nodes are up as far as this node can tell, including itself. */
  readonly up: number;
  /** The ids of the counted nodes that are down and, in ecc mode, of the learners that are. */
  readonly missing: readonly string[];
  /** The version of the formats that the cluster writes; see cluster-version.ts. */
  readonly clusterVersion: number;
  /** See `Members.foundingVersion`. It is set together with `clusterId`, and never changes. */
  readonly foundingVersion?: number | undefined;
  /** The keyspace events that are published (members.ts). */
  readonly keyEvents?: string | undefined;
  readonly registry?: Registry | undefined;
  /** The setting made by `cluster persist`, if any. */
  readonly persist?: Persist | undefined;
  /** The ids of the members that keep the cluster version below the newest one that this release supports. */
  readonly heldBackBy: readonly string[];
  /** The Redis Cluster addresses of the members that have reported one. */
  readonly redisClusterAddresses: readonly NodeAddress[];
}

export interface NodeAddress {
  readonly nodeId: string;
  readonly address: string;
}

/**
 * Returns whether two views are equal. Member lists are compared by identity, because the list is recreated whenever a
 * member changes.
 */
export function sameView(a: ClusterView, b: ClusterView): boolean {
  return (
    a.role === b.role &&
    a.term === b.term &&
    a.leader === b.leader &&
    a.raftId === b.raftId &&
    a.nodeId === b.nodeId &&
    a.clusterId === b.clusterId &&
    a.members === b.members &&
    a.size === b.size &&
    a.needed === b.needed &&
    a.up === b.up &&
    a.clusterVersion === b.clusterVersion &&
    a.foundingVersion === b.foundingVersion &&
    a.keyEvents === b.keyEvents &&
    a.registry === b.registry &&
    a.persist === b.persist &&
    sameList(a.heldBackBy, b.heldBackBy) &&
    sameList(a.redisClusterAddresses.map(addressText), b.redisClusterAddresses.map(addressText)) &&
    sameList(a.voters, b.voters) &&
    sameList(a.missing, b.missing)
  );
}

function addressText({ nodeId, address }: NodeAddress): string {
  return `${nodeId} ${address}`;
}

function sameList<T>(a: readonly T[], b: readonly T[]): boolean {
  return a === b || (a.length === b.length && a.every((item, i) => item === b[i]));
}

export function majorityOf(count: number): number {
  return Math.floor(count / 2) + 1;
}

/** Describes a shortage of nodes, such as "1 of 3 nodes up, 2 needed". */
export function describeShortage(view: ClusterView): string {
  return `${view.up} of ${view.size} nodes up, ${view.needed} needed`;
}

export interface DataPeer {
  readonly nodeId: NodeId;
  /** The address of the peer's data port, as host:port. */
  readonly dataAddress: string;
}
