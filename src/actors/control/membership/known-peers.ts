/**
 * Who answers at the addresses that this node was started with. Asked where what the log says does not help:
 *
 * - A founder that does not know the id of its cluster yet cannot tell by an id who is a stranger, and its address may have belonged to a
 *   node of another cluster, whose leader still calls there with messages for the same raft id. So it listens to members of a cluster
 *   only if the very process that speaks is one that it has found by itself.
 * - When many machines come back under new addresses, the log names the old ones. Whoever is asked gets to know the new address of
 *   this node by it, and answers with its own.
 */
import { DcacheError } from '../../../base/errors.js';
import type { Founder, NodeIdentity } from '../../../cluster/membership/node-identity.js';
import type { PeerTransport } from '../ports.js';

const HELLO_TIMEOUT_MS = 1_000;

export interface KnownPeersDeps {
  readonly self: NodeIdentity;
  readonly founders: readonly Founder[];
  readonly transport: Pick<PeerTransport, 'hello'>;
  onFound(speaker: NodeIdentity): void;
  /** A defect. */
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

  /** If not, the others are looked for, and the speaker, who will come again, may be known then. */
  includes({ nodeId, incarnation }: NodeIdentity): boolean {
    if (this.found.get(nodeId) === incarnation) return true;
    this.search();
    return false;
  }

  /** Asks everywhere, unless that is under way. */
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
      const speaker = await this.deps.transport.hello(controlAddress, HELLO_TIMEOUT_MS);
      this.found.set(speaker.nodeId, speaker.incarnation);
      this.deps.onFound(speaker);
    } catch (error) {
      // Not there, or not to be listened to: it stays unknown.
      if (!(error instanceof DcacheError)) throw error;
    }
  }
}
