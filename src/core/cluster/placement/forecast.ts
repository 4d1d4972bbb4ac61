/**
 * This module forecasts the layout after an operator adds or removes nodes, by running the leader's own planners to their
 * end. It assumes that all positions have the same size, and that every running node keeps up. It is pure.
 */
import { type MembershipObservation, planVotes } from '../membership/membership-plan.js';
import { type BalancedGroup, type BalancedNode, settle } from './balance.js';
import type { Layout, UsableBytes } from './layout.js';
import { assignByMemory, type Takers } from './position-assignment.js';
import { type PositionSizes, sizesAt } from './position-memory.js';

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
  /** The nodes that stay down beyond `--replace-after`, and so lose their positions and votes where others can take them. */
  readonly replaced?: readonly string[];
}

/** More changes than any membership needs to settle. */
const MAX_VOTE_CHANGES = 256;
/** It stands for `--replace-after`. A forecast has only nodes that are never silent, or for ever. */
const ANY_WAIT_MS = 60_000;

export function forecastLayout(before: PlannedLayout, change: LayoutChange, usableBytes: UsableBytes): PlannedLayout {
  const { k, m, dataBytes, indexShare } = before;
  const { added = [], removed = [], replaced = [] } = change;
  // All nodes have the same `--persist`, and a new one is taken to have a disk like the largest.
  const [parityDisk] = [...before.nodes.values()]
    .flatMap((node) => node.parityDisk ?? [])
    .sort((a, b) => b.maxBytes - a.maxBytes);
  const all = new Map(before.nodes);
  for (const [nodeId, node] of added) all.set(nodeId, { parityDisk, ...node });
  const nodes = new Map([...all].filter(([nodeId]) => !removed.includes(nodeId)));
  const held = replaceHolders({ ...before, nodes }, replaced, usableBytes);
  for (const nodeId of held.flatMap(({ holders }) => holders))
    if (!all.has(nodeId))
      all.set(nodeId, { zone: `down ${nodeId}`, machine: nodeId, limitBytes: Infinity, maxPositions: 0, parityDisk });
  const isLeaving = (nodeId: string): boolean => removed.includes(nodeId) || before.removedHolders.includes(nodeId);
  const { recordBytes, dataIndexBytes, parityIndexBytes } = sizesOf(before);
  const settled = settle({
    k,
    m,
    // The leader breaks ties by name.
    nodes: new Map(
      [...all]
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([id, node]) => [id, { ...node, roomBytes: undefined, isDraining: isLeaving(id) }]),
    ),
    groups: held,
    usableBytes,
    weightOf: () => 1,
    bytesOf: (_, position) => recordBytes + (position < k ? dataIndexBytes : parityIndexBytes),
    recordBytesOf: () => recordBytes,
    indexShare,
  });
  const groups = settled.map(({ holders }) => ({ k, holders }));
  const silent = before.silentVoters.filter((nodeId) => !removed.includes(nodeId));
  const allVoters = settleVotes({ ...before, nodes, groups, silentVoters: silent }, replaced);
  const [voters, silentVoters] = [allVoters.filter((id) => nodes.has(id)), allVoters.filter((id) => !nodes.has(id))];
  const votesNeeded = Math.floor((voters.length + silentVoters.length) / 2) + 1;
  const removedHolders = [...new Set(groups.flatMap(({ holders }) => holders.filter(isLeaving)))];
  return { k, m, nodes, groups, voters, votesNeeded, silentVoters, removedHolders, dataBytes, indexShare };
}

/** Returns the running nodes as takers of positions, which must have room for them. */
export function takersOf(layout: PlannedLayout, usableBytes: UsableBytes): Takers<string> {
  const { k, m, nodes } = layout;
  const sizes = sizesOf(layout);
  const positionBytes = sizes.recordBytes + sizes.dataIndexBytes;
  return { k, m, nodes, usableBytes, positionBytes, sizes, mayEvict: () => false };
}

function sizesOf(layout: PlannedLayout): PositionSizes {
  return sizesAt(layout.dataBytes / (layout.k * layout.groups.length), layout);
}

/** Returns the groups once the running nodes have taken all positions of `replaced` that they have room for. */
function replaceHolders(
  layout: PlannedLayout,
  replaced: readonly string[],
  usableBytes: UsableBytes,
): readonly BalancedGroup<string>[] {
  const { k, m } = layout;
  const takers = takersOf(layout, usableBytes);
  let groups = layout.groups.map(({ holders, members = holders }, id) => ({ id, k, holders, members }));
  // A round fills one position of each group.
  for (let round = 0; round < m; round++) {
    // No holder leaves a group that has too few members to rebuild its shard.
    const assigned = assignByMemory(
      groups,
      ({ members }, holder: string) => replaced.includes(holder) && members.length >= k,
      takers,
    );
    const byGroup = new Map(assigned.map((assignment) => [assignment.group, assignment]));
    groups = groups.map((group) => {
      const { holder, by } = byGroup.get(group.id) ?? {};
      return { ...group, holders: group.holders.map((nodeId) => (nodeId === holder ? (by ?? nodeId) : nodeId)) };
    });
  }
  return groups;
}

/** Returns the voters once no change is due. */
function settleVotes(
  { nodes, voters: present, silentVoters, m, groups }: PlannedLayout,
  replaced: readonly string[],
): readonly string[] {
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
      progress: all.map((raftId) => ({
        raftId,
        match: 1,
        recentlyActive: nodes.has(nameOf(raftId)),
        silentMs: replaced.includes(nameOf(raftId)) ? Infinity : 0,
      })),
      locationOf: (raftId) => {
        const node = nodes.get(nameOf(raftId));
        return node && { zone: node.zone, machine: node.machine, workers: 0 };
      },
      toleratedFailures: m,
      groups,
    };
    const change = planVotes({ list, founders: [] }, observed, voters[0] ?? 0, ANY_WAIT_MS);
    if (change === undefined) break;
    for (const { type, id } of change.changes)
      voters = type === 'add-voter' ? [...voters, id] : voters.filter((other) => other !== id);
  }
  return voters.map(nameOf);
}
