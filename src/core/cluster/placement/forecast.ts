/**
 * This module forecasts the layout after an operator adds or removes nodes, by running the leader's own planners to their
 * end. It assumes that all positions have the same size, and that every running node keeps up. It is pure.
 */
import { type MembershipObservation, planVotes } from '../membership/membership-plan.js';
import { type BalancedNode, settle } from './balance.js';
import type { Layout, UsableBytes } from './layout.js';

/** A layout with what the planners need beside it. */
export interface PlannedLayout extends Layout {
  readonly nodes: ReadonlyMap<string, BalancedNode>;
  /** The voters that are down. Their zones are unknown. */
  readonly silentVoters: readonly string[];
  /** The holders that are no longer members. */
  readonly removedHolders: readonly string[];
  /** The records and their index, without parity. */
  readonly dataBytes: number;
}

export interface LayoutChange {
  readonly added?: ReadonlyMap<string, BalancedNode>;
  readonly removed?: readonly string[];
}

/** More changes than any membership needs to settle. */
const MAX_VOTE_CHANGES = 256;

export function forecastLayout(before: PlannedLayout, change: LayoutChange, usableBytes: UsableBytes): PlannedLayout {
  const { k, m, dataBytes } = before;
  const { added = [], removed = [] } = change;
  const all = new Map<string, BalancedNode>([...before.nodes, ...added]);
  const nodes = new Map([...all].filter(([nodeId]) => !removed.includes(nodeId)));
  for (const nodeId of before.groups.flatMap(({ holders }) => holders))
    if (!all.has(nodeId))
      all.set(nodeId, { zone: `down ${nodeId}`, machine: nodeId, limitBytes: Infinity, maxPositions: 0 });
  const isLeaving = (nodeId: string): boolean => removed.includes(nodeId) || before.removedHolders.includes(nodeId);
  const settled = settle({
    k,
    m,
    // The leader breaks ties by name.
    nodes: new Map(
      [...all]
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([id, node]) => [id, { ...node, roomBytes: undefined, isDraining: isLeaving(id) }]),
    ),
    groups: before.groups.map(({ holders }, id) => ({ id, holders })),
    usableBytes,
    weightOf: () => 1,
    bytesOf: () => dataBytes / (k * before.groups.length),
  });
  const groups = settled.map(({ holders }) => ({ k, holders }));
  const silentVoters = before.silentVoters.filter((nodeId) => !removed.includes(nodeId));
  const voters = settleVotes({ ...before, nodes, groups, silentVoters });
  const votesNeeded = Math.floor((voters.length + silentVoters.length) / 2) + 1;
  const removedHolders = [...new Set(groups.flatMap(({ holders }) => holders.filter(isLeaving)))];
  return { k, m, nodes, groups, voters, votesNeeded, silentVoters, removedHolders, dataBytes };
}

/** Returns the running voters once no change is due. */
function settleVotes({ nodes, voters: present, silentVoters, m, groups }: PlannedLayout): readonly string[] {
  const names = [...nodes.keys(), ...silentVoters];
  const list = names.map((nodeId, i) => ({ nodeId, raftId: i + 1 }));
  const nameOf = (raftId: number): string => names[raftId - 1] ?? '';
  const all = list.map(({ raftId }) => raftId);
  let voters = all.filter((id) => present.includes(nameOf(id)) || silentVoters.includes(nameOf(id)));
  for (let left = MAX_VOTE_CHANGES; left > 0; left--) {
    const observed: MembershipObservation = {
      voters,
      learners: all.filter((id) => !voters.includes(id)),
      joint: false,
      commit: 1,
      progress: all.map((raftId) => ({ raftId, match: 1, recentlyActive: nodes.has(nameOf(raftId)), silentMs: 0 })),
      locationOf: (raftId) => {
        const node = nodes.get(nameOf(raftId));
        return node && { zone: node.zone, machine: node.machine, workers: 0 };
      },
      toleratedFailures: m,
      groups,
    };
    const change = planVotes({ list, founders: [] }, observed, voters[0] ?? 0, 0);
    if (change === undefined) break;
    for (const { type, id } of change.changes)
      voters = type === 'add-voter' ? [...voters, id] : voters.filter((other) => other !== id);
  }
  return voters.map(nameOf).filter((name) => nodes.has(name));
}
