/**
 * Tracks which processes reply at the addresses that this node was started with. It is used where the log does not
 * help:
 *
 * - A founder that does not know its cluster id yet cannot recognize foreign nodes by that id. Its address may have
 *   belonged to a node of another cluster, whose leader still sends messages there for the same raft id. It therefore
 *   accepts messages from a cluster member only if it has discovered that very process itself.
 * - When many machines restart with new addresses, the log still has the old ones. Each node that is probed learns this
 *   node's new address from the probe, and replies with its own.
 */
import { DcacheError } from '../../../base/errors.js';
import type { Founder, NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import { HELLO_TIMEOUT_MS, type PeerTransport } from '../ports.js';

export interface KnownPeersDeps {
  readonly self: NodeIdentity;
  readonly founders: readonly Founder[];
  readonly transport: Pick<PeerTransport, 'hello'>;
  onFound(nodeIdentity: NodeIdentity): void;
  /** Called on an internal error. */
  onFailure(error: unknown): void;
}

export class KnownPeers {
  private readonly deps: KnownPeersDeps;
  /** Incarnations by node id. */
  private readonly found = new Map<string, number>();
  private isSearching = false;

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
    Promise.all(others.map(({ controlAddress }) => this.ask(controlAddress)))
      .finally(() => (this.isSearching = false))
      .catch((error: unknown) => this.deps.onFailure(error));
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
