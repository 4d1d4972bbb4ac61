/**
 * Decides which node each master name points to. Every move makes clients reconnect, so a name stays on its node unless that node is
 * down, with two exceptions: name 0 follows a preferred node, and a numbered name moves when that spreads the names more evenly.
 */
import { type Assignment, type DirectoryNode, isEligible } from './directory.js';

const UNASSIGNED: Assignment = { nodeId: '', epoch: 0, forcedFrom: '' };

export interface NamingRules {
  /** The minimum number of names. Existing names are kept, because applications depend on them. */
  readonly count: number;
  /** The node that name 0 should point to: the leader in raft mode, which saves a hop. Undefined in ecc mode. */
  readonly preferred: string | undefined;
  /** Nodes that failed recently. They get no name from a healthy node, so that a flapping node does not move clients repeatedly. */
  readonly recentlyFailed: ReadonlySet<string>;
}

export function planNames(
  before: readonly Assignment[],
  nodes: readonly DirectoryNode[],
  { count, preferred, recentlyFailed }: NamingRules,
): readonly Assignment[] {
  const names = Array.from({ length: Math.max(count, before.length) }, (_, i) => before[i] ?? UNASSIGNED);
  const eligible = nodes.filter(isEligible).map(({ nodeId }) => nodeId);
  const stable = eligible.filter((nodeId) => !recentlyFailed.has(nodeId));

  const [first = UNASSIGNED] = names;
  if (preferred !== undefined && eligible.includes(preferred) && first.nodeId !== preferred) {
    // After a manual failover the old leader still leads for a moment, and must not take the name back.
    if (first.forcedFrom !== preferred || !eligible.includes(first.nodeId)) names[0] = moved(first, preferred);
  }
  for (const [index, name] of names.entries()) {
    if (eligible.includes(name.nodeId)) continue;
    const [target] = byLoad(names, stable.length > 0 ? stable : eligible);
    if (target !== undefined) names[index] = moved(name, target);
  }
  for (const [index, name] of [...names.entries()].slice(1).reverse()) {
    const [target] = byLoad(names, stable);
    if (target === undefined || loadOf(names, name.nodeId) < loadOf(names, target) + 2) continue;
    names[index] = moved(name, target);
  }
  return names;
}

/**
 * Moves one name to another node. If the target has as many names as the source, the two exchange a name, because `planNames` would
 * otherwise undo the move. Returns undefined if no node can take the name.
 */
export function planFailover(
  names: readonly Assignment[],
  nodes: readonly DirectoryNode[],
  index: number,
): readonly Assignment[] | undefined {
  const name = names[index];
  if (name === undefined) return undefined;
  const source = name.nodeId;
  const others = nodes.filter((node) => isEligible(node) && node.nodeId !== source).map(({ nodeId }) => nodeId);
  for (const target of byLoad(names, others)) {
    const after = names.with(index, { ...moved(name, target), forcedFrom: source });
    if (loadOf(names, target) < loadOf(names, source)) return after;
    const partnerIndex = names.findLastIndex(({ nodeId }) => nodeId === target);
    const partner = names[partnerIndex];
    if (partner !== undefined && partnerIndex > 0) return after.with(partnerIndex, moved(partner, source));
  }
  return undefined;
}

function moved({ epoch }: Assignment, nodeId: string): Assignment {
  return { nodeId, epoch: epoch + 1, forcedFrom: '' };
}

function loadOf(names: readonly Assignment[], nodeId: string): number {
  return names.filter((name) => name.nodeId === nodeId).length;
}

/** Sorts nodes by how many names point to them, fewest first. */
function byLoad(names: readonly Assignment[], nodeIds: readonly string[]): readonly string[] {
  const loads = new Map<string, number>();
  for (const { nodeId } of names) loads.set(nodeId, (loads.get(nodeId) ?? 0) + 1);
  return nodeIds.toSorted((a, b) => (loads.get(a) ?? 0) - (loads.get(b) ?? 0));
}
