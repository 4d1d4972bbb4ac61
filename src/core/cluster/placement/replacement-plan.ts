/**
 * This module reassigns the shard positions of a node that was permanently removed (`cluster remove`) or has been
 * silent for `--replace-after` (I15), as soon as it is out of the group. The other nodes each take as many as they have
 * capacity for (position-assignment.ts), and join like a node that returns empty. They evict for that only if an
 * operator has removed the node (I130).
 *
 * A holder that returns earlier keeps its positions, because moving its share for a restart would cost more than it is
 * worth. A holder that returns later holds nothing, and gets its share like an added node (move-plan.ts). The module is
 * pure.
 */
import type { NodeId } from '../../../base/ids.js';
import type { GroupEpoch } from '../leases/heartbeat.js';
import { type ClusterMap, type Group, groupOf, kOf } from '../map/cluster-map.js';
import type { MapCommand } from '../map/map-commands.js';
import { isAlive, isMemberAlive, isRemoved, type Observations } from '../map/observations.js';
import { machinesOf } from '../membership/machines.js';
import type { OfPosition } from './balance.js';
import { relativeSizes } from './layout.js';
import { observedNodes } from './observed-nodes.js';
import { assignPositions, type PositionAssignment, positionsThatFit } from './position-assignment.js';
import { positionBytes } from './position-weights.js';
import { isFree, mayTakeShards, shardPositionsHeld } from './shard-counts.js';
import { zonesOf } from './zones.js';

/** Positions of evenly spread keys differ by less than this, so that trying them singly would only cost time. */
const SMALL_POSITION_SHARE = 0.9;

/**
 * Plans a replacement, or returns undefined unless a position of the group is permanently free and a node can take it.
 */
export function planReplacement(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  if (!group.holders.some((holder) => isFree(group, holder, observed))) return undefined;
  const change = byCapacity(map, group, observed);
  return change && { type: 'replace-holder', group: group.id, epoch: group.epoch, ...change };
}

interface Replacement {
  readonly holder: NodeId;
  readonly by: NodeId;
}

/** All groups are planned from one observation, and again at every tick for as long as no node has room. */
const ASSIGNED = new WeakMap<
  Observations,
  { readonly map: ClusterMap; readonly assignments: readonly PositionAssignment<NodeId>[] }
>();

function byCapacity(map: ClusterMap, group: Group, observed: Observations): Replacement | undefined {
  const known = ASSIGNED.get(observed);
  const assignments = known?.map === map ? known.assignments : assignFree(map, observed);
  ASSIGNED.set(observed, { map, assignments });
  const found = assignments.find(({ group: id }) => id === group.id);
  return found?.by === undefined ? undefined : { holder: found.holder, by: found.by };
}

/** Free positions count as large as the largest of them. If none fits at that size, the smaller ones are tried singly. */
function assignFree(map: ClusterMap, observed: Observations): readonly PositionAssignment<NodeId>[] {
  const isVacant = (group: Group, holder: NodeId): boolean => isFree(group, holder, observed);
  const hasTaker = (assignments: readonly PositionAssignment<NodeId>[]): boolean =>
    assignments.some(({ by }) => by !== undefined);
  const all = assignReplacements(map, observed, isVacant);
  // A node's room does not yet reflect a position that it is still filling.
  const isFilling = (group: Group): boolean => absentHolders(group).some((holder) => mayTakeShards(observed, holder));
  if (hasTaker(all) || map.groups.some(isFilling)) return all;
  const bytesOf = currentSizes(map, observed);
  const sizes = all.map(({ group, holder }) => bytesOf(group, groupOf(map, group)?.holders.indexOf(holder) ?? 0));
  const smallBytes = SMALL_POSITION_SHARE * Math.max(...sizes);
  for (const { group: id } of all.filter((_, i) => sizes[i]! < smallBytes)) {
    const alone = assignReplacements(map, observed, (group, holder) => group.id === id && isVacant(group, holder));
    if (hasTaker(alone)) return alone;
  }
  return all;
}

/**
 * Returns the memory of each position as the live holders report it. The last heartbeat of a node that is gone has the
 * sizes from before all later writes and deletes, so its position counts as large as any of its group. A parity
 * position also has the indexes of all data positions.
 */
function currentSizes(map: ClusterMap, observed: Observations): OfPosition {
  const isCurrent = (nodeId: NodeId): boolean => isAlive(observed, nodeId) && !observed.excluded.has(nodeId);
  const nodes = new Map([...observed.nodes].filter(([nodeId]) => isCurrent(nodeId)));
  const reported = positionBytes(map.groups, { nodes });
  return (id, position) => {
    const group = groupOf(map, id);
    if (group === undefined || position < kOf(group)) return reported(id, position);
    const loads = group.holders
      .slice(0, kOf(group))
      .flatMap((holder) => nodes.get(holder)?.heartbeat.loads.find((load) => load.group === id) ?? []);
    const indexBytes = loads.reduce((sum, load) => sum + (load.indexBytes ?? 0), 0);
    return Math.max(reported(id, position), ...loads.map(({ bytes }) => bytes + indexBytes));
  };
}

function absentHolders({ holders, inSync }: Group): readonly NodeId[] {
  return holders.filter((holder) => !inSync.some(({ nodeId }) => nodeId === holder));
}

/**
 * Returns the groups that only a lack of memory keeps from healing (I131). Each absent holder has either been given up
 * while another node could take its position, or has returned and found that its share does not fit.
 */
export function groupsAwaitingRoom(map: ClusterMap, observed: Observations): readonly GroupEpoch[] {
  const awaitsRoom = (group: Group): boolean => {
    const { holders, inSync, joining } = group;
    if (inSync.length === holders.length || joining.length > 0 || group.isSalvaging === true) return false;
    // A group that has lost further members may need the retained copies as they are.
    if (!inSync.every((member) => isMemberAlive(observed, member))) return false;
    const hasSpare = observed.members.some((nodeId) => !holders.includes(nodeId) && mayTakeShards(observed, nodeId));
    const lacksRoom = (holder: NodeId): boolean =>
      isFree(group, holder, observed)
        ? hasSpare
        : isAlive(observed, holder) && observed.nodes.get(holder)?.heartbeat.refillPaused === true;
    return absentHolders(group).every(lacksRoom) && planReplacement(map, group, observed) === undefined;
  };
  return map.groups.filter(awaitsRoom).map(({ id, epoch }) => ({ group: id, epoch }));
}

/** Returns who would take the next vacant position of each group. */
export function assignReplacements(
  map: ClusterMap,
  observed: Observations,
  isVacant: (group: Group, holder: NodeId) => boolean,
): readonly PositionAssignment<NodeId>[] {
  const { usableBytes } = observed;
  const nodes = observedNodes(observed);
  const bytesOf = currentSizes(map, observed);
  const sizes = map.groups.flatMap((group) =>
    group.holders.flatMap((holder, position) => (isVacant(group, holder) ? bytesOf(group.id, position) : [])),
  );
  const filled = shardPositionsHeld(map.groups.map(({ inSync }) => ({ holders: inSync.map(({ nodeId }) => nodeId) })));
  const largest = { k: map.k, m: map.m, usableBytes, positionBytes: Math.max(0, ...sizes) };
  const capacities = (mayEvict: boolean): ReadonlyMap<NodeId, number> =>
    new Map(
      [...nodes].map(([nodeId, node]) => [
        nodeId,
        mayEvict ? node.maxPositions : positionsThatFit(node, { ...largest, filled: filled.get(nodeId) ?? 0 }),
      ]),
    );
  const [byEvicting, byRoom] = [capacities(true), capacities(false)];
  return assignPositions(
    map.groups,
    isVacant,
    (holder) => (isRemoved(observed, holder) ? byEvicting : byRoom),
    zonesOf(observed),
    machinesOf(observed.workers),
    relativeSizes(nodes, map, usableBytes),
  );
}
