/**
 * Decides which peers this node accepts. Besides comparing the two identities (cluster/membership/node-identity.ts), it
 * knows which nodes were removed from the cluster and which took part in founding it.
 *
 * A founder that does not know its cluster yet accepts members of a cluster only if it has discovered them itself
 * (known-peers.ts).
 *
 * Tracking the founders closes a window before the cluster id exists. A founder that votes and then loses its disk
 * would find no node that belongs to a cluster, start founding again under the same raft id, and vote twice in one
 * term. Nodes that have heard from it since they started refuse it until the cluster is founded. It then joins under a
 * new raft id.
 */
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import {
  type Founder,
  refusePeer,
  sortedFounders,
  type NodeIdentity,
} from '../../../core/cluster/membership/node-identity.js';
import type { PeerAddress } from '../ports.js';
import type { KnownPeers } from './known-peers.js';
import type { MemberTable } from './member-table.js';

export class PeerGate {
  private readonly members: MemberTable;
  private readonly knownPeers: Pick<KnownPeers, 'includes'>;
  /** The ids of the nodes that have identified themselves as founders. */
  private readonly founding = new Set<string>();

  constructor(members: MemberTable, knownPeers: Pick<KnownPeers, 'includes'>) {
    this.members = members;
    this.knownPeers = knownPeers;
  }

  /** Throws the DcacheError to return to `other` if it is refused. */
  admit(self: NodeIdentity, other: NodeIdentity, hasGroups = false): void {
    const refusal = refusePeer(self, other, hasGroups);
    if (refusal !== undefined) throw new DcacheError(refusal.code, refusal.message);
    if (this.members.wasRemoved(other.raftId)) {
      throw new DcacheError(
        'NOT_A_MEMBER',
        `${other.nodeId} was removed from the cluster; stop it, and remove its data directory before it joins again`,
      );
    }
    if (self.clusterId !== '') {
      this.founding.clear();
      return;
    }
    const isForeignNode = other.clusterId !== '' && !this.knownPeers.includes(other);
    if (isForeignNode && self.raftId === 0) return; // A stranger may query a node that is not a member either.
    if (isForeignNode) {
      throw new DcacheError(
        'UNREACHABLE',
        `${self.nodeId} is bootstrapping a cluster, and ${other.nodeId} of cluster ${other.clusterId} is not one ` +
          'of its initial members',
      );
    }
    if (other.raftId !== 0) {
      if (this.founding.size < LIMITS.maxNodes) this.founding.add(other.nodeId);
    } else if (this.founding.has(other.nodeId)) {
      throw new DcacheError(
        'NO_LEADER',
        `${other.nodeId} helped to bootstrap this cluster and has since lost its disk; it joins once the ` +
          'bootstrap completes',
      );
    }
  }
}

/**
 * The address book of the peers that this node must reach. It holds the members; the founders, until the first entry is
 * applied (their raft ids are then their ranks in the founder list); and members that have introduced themselves but
 * joined after this node's applied index. Such a member may be the leader, and this node must reply to it in order to
 * catch up. The address that a member reports takes precedence over the one in the log, which may be stale.
 */
export class PeerDirectory {
  private readonly founders: readonly PeerAddress[];
  private readonly members: MemberTable;
  private readonly announced = new Map<number, PeerAddress>();

  constructor(founders: readonly Founder[], members: MemberTable) {
    this.members = members;
    this.founders = sortedFounders(founders).map((founder, enrollment) => ({ raftId: enrollment + 1, ...founder }));
  }

  /** Records the identity presented by a peer of this cluster. Returns true if that changed the result of `peersOf`. */
  onPeerIdentity({ raftId, clusterId, nodeId, controlAddress }: NodeIdentity): boolean {
    if (raftId === 0 || clusterId === '') return false;
    const listed = this.members.byRaftId(raftId);
    if (listed !== undefined && listed.nodeId !== nodeId) return false;
    const known = this.announced.get(raftId) ?? listed;
    if (known?.controlAddress === controlAddress) return false;
    // Handshake identities are unauthenticated, so their number is bounded.
    if (!this.announced.has(raftId) && this.announced.size >= LIMITS.maxNodes) return false;
    this.announced.set(raftId, { raftId, nodeId, controlAddress });
    return true;
  }

  /** Whether this node was started with founder addresses that are not in the address book. */
  get hasOtherAddresses(): boolean {
    const known = new Set(this.peersOf(0).map(({ controlAddress }) => controlAddress));
    return this.founders.some(({ controlAddress }) => !known.has(controlAddress));
  }

  peersOf(ownRaftId: number): PeerAddress[] {
    for (const [raftId, announced] of this.announced) {
      const isListed = this.members.byRaftId(raftId)?.controlAddress === announced.controlAddress;
      if (isListed || this.members.wasRemoved(raftId)) this.announced.delete(raftId);
    }
    const known = this.members.list.length > 0 ? this.members.list : this.founders;
    const peers = new Map([...known, ...this.announced.values()].map((peer) => [peer.raftId, peer]));
    peers.delete(ownRaftId);
    return [...peers.values()];
  }
}
