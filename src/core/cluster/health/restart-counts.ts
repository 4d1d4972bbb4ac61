/**
 * Counts the restarts of each node, so that a crash loop can be named (docs/internals/slow-nodes.md). A node in one is
 * up too often to count as down, and each restart ends its health record. The counts decide nothing. The module is pure.
 */
import type { NodeId } from '../../../base/ids.js';
import type { NodeProcess } from './node-health.js';

/** A series of restarts ends after this long. It is twice the longest backoff of Kubernetes. */
const STABLE_ROUNDS = 600;

export class RestartCounts {
  private readonly byNode: Map<NodeId, NodeProcess>;

  /** @param inherited What the previous leader knew, which may be the node that has crashed. */
  constructor(inherited: readonly NodeProcess[]) {
    this.byNode = new Map(inherited.map((each) => [each.nodeId, each]));
  }

  get processes(): readonly NodeProcess[] {
    return [...this.byNode.values()];
  }

  onReport(nodeId: NodeId, incarnation: number): void {
    const known = this.byNode.get(nodeId);
    if (known?.incarnation === incarnation) return;
    this.byNode.set(nodeId, {
      nodeId,
      incarnation,
      restarts: known === undefined ? 0 : known.restarts + 1,
      ageRounds: 0,
    });
  }

  endRound(members: readonly NodeId[]): void {
    for (const [nodeId, known] of this.byNode) {
      const ageRounds = Math.min(known.ageRounds + 1, STABLE_ROUNDS);
      if (!members.includes(nodeId)) this.byNode.delete(nodeId);
      else this.byNode.set(nodeId, { ...known, ageRounds, restarts: ageRounds < STABLE_ROUNDS ? known.restarts : 0 });
    }
  }
}
