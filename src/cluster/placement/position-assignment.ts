/**
 * Who gets the places that are free in groups: of the nodes that have no place in the group and room for one more, one in the zone that has
 * fewest holders of the group; of these the one that holds fewest places, and then the first by name. The places of one group go one after the other, each when the one before is taken.
 *
 * Changes of several groups are planned from one map. So all free places are given away in one order, each with those before it counted:
 * whoever asks for one group learns what it would get if all were asked for. Pure.
 */
import { sortedNodeIds } from '../default-layout.js';
import { shardPositionsHeld } from './shard-counts.js';
import { countInZone } from './zones.js';

/** A group as far as its places go. */
export interface GroupPositions<Id extends string> {
  readonly id: number;
  readonly holders: readonly Id[];
}

export interface PositionAssignment<Id extends string> {
  readonly group: number;
  readonly holder: Id;
  /** Undefined: nobody outside the group has room. */
  readonly by: Id | undefined;
}

/**
 * @param isFree whether the place of that holder in the group is to be given away
 * @param takers who may take places, and how many each has room for, those that it holds included
 */
export function assignPositions<Id extends string, Group extends GroupPositions<Id>>(
  groups: readonly Group[],
  isFree: (group: Group, holder: Id) => boolean,
  takers: ReadonlyMap<Id, number>,
  zoneOf: (nodeId: Id) => string,
): readonly PositionAssignment<Id>[] {
  const held = shardPositionsHeld(groups);
  const nodeIds = sortedNodeIds([...takers.keys()]);
  const allotted: PositionAssignment<Id>[] = [];
  for (const group of groups) {
    const holder = group.holders.find((nodeId) => isFree(group, nodeId));
    if (holder === undefined) continue;
    const staying = group.holders.filter((nodeId) => !isFree(group, nodeId));
    let by: Id | undefined;
    let least = { inZone: Infinity, holds: Infinity };
    for (const nodeId of nodeIds) {
      const holds = held.get(nodeId) ?? 0;
      if (group.holders.includes(nodeId) || holds >= (takers.get(nodeId) ?? 0)) continue;
      const inZone = countInZone(staying, zoneOf(nodeId), zoneOf);
      if (inZone > least.inZone || (inZone === least.inZone && holds >= least.holds)) continue;
      by = nodeId;
      least = { inZone, holds };
    }
    if (by !== undefined) held.set(by, (held.get(by) ?? 0) + 1);
    allotted.push({ group: group.id, holder, by });
  }
  return allotted;
}
