/**
 * Limits concurrent faults: no more nodes may be down, paused, partitioned or not yet back in sync than the cluster
 * tolerates. A cut or slow link between two nodes counts as one node, because the cluster may have to do without one of
 * its ends, and which one is unknown. A fault's charge is refunded once the fault is over and all nodes have since been
 * seen back in their positions. This module is pure.
 */

export interface Charge {
  /**
   * The nodes that the fault may take away: one node, or either end of a link. An empty list stands for one unknown
   * node.
   */
  readonly nodes: readonly string[];
  /** Undefined while the fault lasts. */
  healedAtMs: number | undefined;
}

/** A removal that was decided just before a fault ended is applied shortly afterwards. */
export const SETTLE_MS = 2_500;

export class Budget {
  private readonly tolerated: number;
  private readonly charges = new Set<Charge>();

  /** @param tolerated The number of nodes that may be down at once, at least 1. */
  constructor(tolerated: number) {
    this.tolerated = tolerated;
  }

  /** Returns the nodes that may be down or resyncing. */
  get degraded(): string[] {
    return [...new Set([...this.charges].flatMap(({ nodes }) => nodes))];
  }

  get isClear(): boolean {
    return this.charges.size === 0;
  }

  /** Returns the nodes that an active fault affects. */
  get faulted(): Set<string> {
    return new Set([...this.charges].flatMap(({ nodes, healedAtMs }) => (healedAtMs === undefined ? nodes : [])));
  }

  /**
   * Charges a fault if the budget allows it.
   * @returns The value to pass to `healed` when the fault ends, or undefined if it would exceed the budget.
   */
  take(nodes: readonly string[]): Charge | undefined {
    const charge: Charge = { nodes, healedAtMs: undefined };
    if (maxDown([...this.charges, charge]) > this.tolerated) return undefined;
    this.charges.add(charge);
    return charge;
  }

  /**
   * Charges more nodes than the cluster tolerates, on top of other faults.
   * @returns Undefined while the budget is exceeded, so that the cluster serves between two such outages.
   */
  overdraw(nodes: readonly string[]): readonly Charge[] | undefined {
    if (maxDown([...this.charges]) > this.tolerated) return undefined;
    const charges = nodes.map((node): Charge => ({ nodes: [node], healedAtMs: undefined }));
    for (const charge of charges) this.charges.add(charge);
    return charges;
  }

  healed(charge: Charge, nowMs: number): void {
    charge.healedAtMs = nowMs;
  }

  /**
   * Records an observation of the nodes.
   * @param down The nodes that are not in sync, for any reason, such as a busy machine.
   * @param askedAtMs The time at which the status was requested.
   */
  observe(down: readonly string[], askedAtMs: number): void {
    const known = this.degraded;
    for (const node of down) if (!known.includes(node)) this.charges.add({ nodes: [node], healedAtMs: askedAtMs });
    if (down.length > 0) return;
    const isOver = ({ healedAtMs }: Charge): boolean => healedAtMs !== undefined && healedAtMs + SETTLE_MS <= askedAtMs;
    const last = [...this.charges].filter((charge) => !isOver(charge));
    // Either end of a failed link may be removed, so the earlier faults of both nodes count for as long as it lasts.
    const stillAffected = new Set(last.flatMap(({ nodes }) => nodes));
    for (const charge of this.charges) {
      if (isOver(charge) && !charge.nodes.some((node) => stillAffected.has(node))) this.charges.delete(charge);
    }
  }
}

/**
 * Counts each charged node, and one node for each link. A link of a node that is down counts too, because it may have
 * caused the removal of the other end.
 */
function maxDown(charges: readonly Charge[]): number {
  const singleNode = charges.filter(({ nodes }) => nodes.length === 1);
  return new Set(singleNode.flatMap(({ nodes }) => nodes)).size + (charges.length - singleNode.length);
}
