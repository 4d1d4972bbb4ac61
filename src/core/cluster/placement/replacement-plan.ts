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
import type { GroupEpoch, PositionLoad } from '../leases/heartbeat.js';
import { type ClusterMap, type Group, groupOf, kOf } from '../map/cluster-map.js';
import type { MapCommand } from '../map/map-commands.js';
import { isAlive, isMemberAlive, isRemoved, type Observations } from '../map/observations.js';
import { machinesOf } from '../membership/machines.js';
import type { OfPosition } from './balance.js';
import { observedNodes } from './observed-nodes.js';
import { assignByMemory, type PositionAssignment } from './position-assignment.js';
import type { PositionSizes } from './position-memory.js';
import { positionBytes } from './position-weights.js';
import { isFree, mayTakeShards } from './shard-counts.js';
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
  const nodes = new Map([...observed.nodes].filter(([nodeId]) => isCurrent(observed, nodeId)));
  const reported = positionBytes(map.groups, { nodes });
  return (id, position) => {
    const group = groupOf(map, id);
    if (group === undefined || position < kOf(group)) return reported(id, position);
    const loads = currentLoads(observed, id, group.holders.slice(0, kOf(group)));
    const indexBytes = loads.reduce((sum, load) => sum + (load.indexBytes ?? 0), 0);
    return Math.max(reported(id, position), ...loads.map(({ bytes }) => bytes + indexBytes));
  };
}

/** Works like `currentSizes`, but keeps the records apart from the indexes. It returns the largest of each. */
function largestSizes(groups: readonly Group[], observed: Observations): PositionSizes {
  let [recordBytes, dataIndexBytes, parityIndexBytes] = [0, 0, 0];
  for (const group of groups) {
    const k = kOf(group);
    const data = currentLoads(observed, group.id, group.holders.slice(0, k));
    const parity = currentLoads(observed, group.id, group.holders.slice(k));
    const indexesOf = (loads: readonly PositionLoad[]): number[] => loads.map(({ indexBytes = 0 }) => indexBytes);
    const knownBytes = indexesOf(data).reduce((sum, bytes) => sum + bytes, 0);
    const allBytes = Math.max(knownBytes, ...indexesOf(parity));
    recordBytes = Math.max(recordBytes, ...[...data, ...parity].map(({ bytes }) => bytes));
    // What a parity holder has beyond the indexes of the live data holders belongs to the others.
    const absentBytes = (allBytes - knownBytes) / Math.max(1, k - data.length);
    dataIndexBytes = Math.max(dataIndexBytes, absentBytes, ...indexesOf(data));
    parityIndexBytes = Math.max(parityIndexBytes, allBytes);
  }
  return { recordBytes, dataIndexBytes, parityIndexBytes };
}

function currentLoads(observed: Observations, id: number, holders: readonly NodeId[]): readonly PositionLoad[] {
  return holders
    .filter((holder) => isCurrent(observed, holder))
    .flatMap((holder) => observed.nodes.get(holder)?.heartbeat.loads.find((load) => load.group === id) ?? []);
}

function isCurrent(observed: Observations, nodeId: NodeId): boolean {
  return isAlive(observed, nodeId) && !observed.excluded.has(nodeId);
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
  const bytesOf = currentSizes(map, observed);
  const sizes = map.groups.flatMap((group) =>
    group.holders.flatMap((holder, position) => (isVacant(group, holder) ? bytesOf(group.id, position) : [])),
  );
  const groups = map.groups.map((group) => {
    const { id, holders, inSync } = group;
    return { id, holders, group, k: kOf(group), members: inSync.map(({ nodeId }) => nodeId) };
  });
  const shardBytes = new Map<NodeId, number>();
  for (const { id, holders, k, members } of groups) {
    for (const holder of holders.slice(k).filter((each) => members.includes(each)))
      shardBytes.set(holder, (shardBytes.get(holder) ?? 0) + (currentLoads(observed, id, [holder])[0]?.bytes ?? 0));
  }
  const withVacancy = map.groups.filter((group) => group.holders.some((holder) => isVacant(group, holder)));
  const takers = {
    k: map.k,
    m: map.m,
    nodes: observedNodes(observed),
    usableBytes: observed.usableBytes,
    positionBytes: Math.max(0, ...sizes),
    sizes: largestSizes(withVacancy, observed),
    shardBytesOf: (nodeId: NodeId) => shardBytes.get(nodeId) ?? 0,
    mayEvict: (holder: NodeId) => isRemoved(observed, holder),
  };
  const [zoneOf, machineOf] = [zonesOf(observed), machinesOf(observed.workers)];
  return assignByMemory(groups, ({ group }, holder) => isVacant(group, holder), takers, zoneOf, machineOf);
}
