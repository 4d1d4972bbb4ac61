/**
 * Tracks which processes reply at the addresses that this node was started with. It is used where the log does not
 * help:
 *
 * - A founder that does not know its cluster id yet cannot recognize foreign nodes by that id. Its address may have
 *   belonged to a node of another cluster, whose leader still sends messages there for the same raft id. It therefore
 *   accepts messages from a cluster member only if it has discovered that very process itself.
 * - When many machines restart with new addresses, the log still has the old ones. Each node that is probed learns this
 *   node's new address from the probe, and replies with its own. A leader that is no founder has no configured
 *   address, so a node that cannot reach it asks another member for it.
 */
import { DcacheError } from '../../../base/errors.js';
import { detach } from '../../../base/scheduling/detach.js';
import type { Founder, NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import { HELLO_TIMEOUT_MS, type PeerTransport } from '../ports.js';

export interface KnownPeersDeps {
  readonly self: NodeIdentity;
  readonly founders: readonly Founder[];
  readonly transport: Pick<PeerTransport, 'hello' | 'join'>;
  onFound(nodeIdentity: NodeIdentity): void;
  /** Called on an internal error. */
  onFailure(error: unknown): void;
}

export class KnownPeers {
  private readonly deps: KnownPeersDeps;
  /** Incarnations by node id. */
  private readonly found = new Map<string, number>();
  private isSearching = false;
  private leaderQueries = 0;

  constructor(deps: KnownPeersDeps) {
    this.deps = deps;
  }

  /**
   * Returns whether this process has been discovered. If not, it starts a search, so that the sender may be known when
   * it retries.
   */
  includes({ nodeId, incarnation }: NodeIdentity): boolean {
    if (this.found.get(nodeId) === incarnation) return true;
    this.search();
    return false;
  }

  /** Probes all other founders' addresses, unless a search is in progress. */
  search(): void {
    if (this.isSearching) return;
    this.isSearching = true;
    const { founders, self } = this.deps;
    const others = founders.filter(({ nodeId }) => nodeId !== self.nodeId);
    detach(
      Promise.all(others.map(({ controlAddress }) => this.ask(controlAddress))).finally(
        () => (this.isSearching = false),
      ),
      (error: unknown) => this.deps.onFailure(error),
    );
  }

  /**
   * Probes the leader, at the address that one of the members names. They take turns. A follower answers a join request
   * with that address, and the leader refuses one from a member.
   */
  findLeader(memberAddresses: readonly string[]): void {
    const address = memberAddresses[this.leaderQueries++ % memberAddresses.length];
    if (address === undefined) return;
    detach(
      this.deps.transport.join(address, false, HELLO_TIMEOUT_MS).then(async (answer) => {
        if (answer.type === 'ask-leader' && answer.controlAddress !== undefined) await this.ask(answer.controlAddress);
      }),
      (error: unknown) => {
        if (!(error instanceof DcacheError)) this.deps.onFailure(error);
      },
    );
  }

  private async ask(controlAddress: string): Promise<void> {
    try {
      const nodeIdentity = await this.deps.transport.hello(controlAddress, HELLO_TIMEOUT_MS);
      this.found.set(nodeIdentity.nodeId, nodeIdentity.incarnation);
      this.deps.onFound(nodeIdentity);
    } catch (error) {
      // The peer is unreachable or was rejected, so it stays unknown.
      if (!(error instanceof DcacheError)) throw error;
    }
  }
}
