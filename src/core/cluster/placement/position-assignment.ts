/**
 * This module assigns the free shard positions of groups. The candidates are the nodes that have no position in the
 * group and have capacity for one more. It prefers the machine and then the zone with the fewest holders of the group,
 * then the node that holds the fewest positions for its size, then the first by name. The positions of one group are
 * assigned one at a time, each after the previous one has been taken.
 *
 * Changes to several groups are planned from one map. All free positions are therefore assigned in one fixed order,
 * each taking the earlier ones into account, so the result for one group is the same as if all had been requested. The
 * module is pure.
 */
import type { Code } from '../code-layout.js';
import type { BalancedNode } from './balance.js';
import type { UsableBytes } from './layout.js';
import { shardPositionsHeld } from './shard-counts.js';
import { countInZone } from './zones.js';

/** The part of a group that describes its shard positions. */
export interface GroupPositions<Id extends string> {
  readonly id: number;
  readonly holders: readonly Id[];
}

export interface PositionAssignment<Id extends string> {
  readonly group: number;
  readonly holder: Id;
  /** The new holder, or undefined if no node outside the group has capacity. */
  readonly by: Id | undefined;
}

/**
 * @param isFree Returns whether that holder's position in the group is to be reassigned.
 * @param recipientsFor Returns the nodes that may receive that holder's positions, with the capacity of each, including
 *   the positions that it holds.
 */
export function assignPositions<Id extends string, Group extends GroupPositions<Id>>(
  groups: readonly Group[],
  isFree: (group: Group, holder: Id) => boolean,
  recipientsFor: (holder: Id) => ReadonlyMap<Id, number>,
  zoneOf: (nodeId: Id) => string,
  machineOf: (nodeId: Id) => string = (nodeId) => nodeId,
  sizeOf: (nodeId: Id) => number = () => 1,
): readonly PositionAssignment<Id>[] {
  const held = shardPositionsHeld(groups);
  const assignments: PositionAssignment<Id>[] = [];
  const choose = (group: Group, holder: Id): Id | undefined => {
    const staying = group.holders.filter((nodeId) => !isFree(group, nodeId));
    let by: Id | undefined;
    let min = { onMachine: Infinity, inZone: Infinity, load: Infinity };
    for (const [nodeId, capacity] of recipientsFor(holder)) {
      const holds = held.get(nodeId) ?? 0;
      if (group.holders.includes(nodeId) || holds >= capacity) continue;
      const inZone = countInZone(staying, zoneOf(nodeId), zoneOf);
      const onMachine = countInZone(staying, machineOf(nodeId), machineOf);
      const load = (holds + 1) / sizeOf(nodeId);
      const order = onMachine - min.onMachine || inZone - min.inZone || load - min.load;
      if (order > 0 || (order === 0 && by !== undefined && by < nodeId)) continue;
      by = nodeId;
      min = { onMachine, inZone, load };
    }
    return by;
  };
  for (const group of groups) {
    const choices = group.holders
      .filter((holder) => isFree(group, holder))
      .map((holder) => ({ group: group.id, holder, by: choose(group, holder) }));
    const assignment = choices.find(({ by }) => by !== undefined) ?? choices[0];
    if (assignment === undefined) continue;
    if (assignment.by !== undefined) held.set(assignment.by, (held.get(assignment.by) ?? 0) + 1);
    assignments.push(assignment);
  }
  return assignments;
}

/** What a node holds in sync, and the size of a position that it may have to add. */
export interface Replacing extends Code {
  readonly usableBytes: UsableBytes;
  readonly filled: number;
  readonly positionBytes: number;
}

/**
 * Returns how many positions the node can hold without evicting (I130). Further ones count as parity, which needs more.
 */
export function positionsThatFit({ limitBytes, roomBytes, maxPositions }: BalancedNode, replacing: Replacing): number {
  if (limitBytes === Infinity) return maxPositions;
  const { usableBytes, filled, positionBytes, m } = replacing;
  const usableWith = (count: number): number =>
    usableBytes(limitBytes, replacing, m > 0 ? { data: 0, parity: count } : { data: count, parity: 0 });
  const freeBytes = roomBytes ?? usableWith(filled) - filled * positionBytes;
  const leftBytes = freeBytes - usableWith(filled);
  // The reserves do not grow evenly with the positions, so the count is searched.
  let [fitting, max] = [Math.min(filled, maxPositions), maxPositions];
  while (fitting < max) {
    const count = Math.ceil((fitting + max) / 2);
    if (leftBytes + usableWith(count) >= (count - filled) * positionBytes) fitting = count;
    else max = count - 1;
  }
  return fitting;
}
