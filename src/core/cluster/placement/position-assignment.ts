/**
 * This module assigns the free shard positions of groups. The candidates are the nodes that have no position in the
 * group and have capacity for one more. It prefers the machine and then the zone with the fewest holders of the group,
 * then the node that holds the fewest positions, then the first by name. The positions of one group are assigned one at
 * a time, each after the previous one has been taken.
 *
 * Changes to several groups are planned from one map. All free positions are therefore assigned in one fixed order,
 * each taking the earlier ones into account, so the result for one group is the same as if all had been requested. The
 * module is pure.
 */
import { sortedNodeIds } from '../default-layout.js';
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
 * @param recipients The nodes that may receive positions, with the capacity of each, including the positions that it holds.
 */
export function assignPositions<Id extends string, Group extends GroupPositions<Id>>(
  groups: readonly Group[],
  isFree: (group: Group, holder: Id) => boolean,
  recipients: ReadonlyMap<Id, number>,
  zoneOf: (nodeId: Id) => string,
  machineOf: (nodeId: Id) => string = (nodeId) => nodeId,
): readonly PositionAssignment<Id>[] {
  const held = shardPositionsHeld(groups);
  const nodeIds = sortedNodeIds([...recipients.keys()]);
  const assignments: PositionAssignment<Id>[] = [];
  for (const group of groups) {
    const holder = group.holders.find((nodeId) => isFree(group, nodeId));
    if (holder === undefined) continue;
    const staying = group.holders.filter((nodeId) => !isFree(group, nodeId));
    let by: Id | undefined;
    let min = { onMachine: Infinity, inZone: Infinity, holds: Infinity };
    for (const nodeId of nodeIds) {
      const holds = held.get(nodeId) ?? 0;
      if (group.holders.includes(nodeId) || holds >= (recipients.get(nodeId) ?? 0)) continue;
      const inZone = countInZone(staying, zoneOf(nodeId), zoneOf);
      const onMachine = countInZone(staying, machineOf(nodeId), machineOf);
      if ((onMachine - min.onMachine || inZone - min.inZone || holds - min.holds) >= 0) continue;
      by = nodeId;
      min = { onMachine, inZone, holds };
    }
    if (by !== undefined) held.set(by, (held.get(by) ?? 0) + 1);
    assignments.push({ group: group.id, holder, by });
  }
  return assignments;
}
