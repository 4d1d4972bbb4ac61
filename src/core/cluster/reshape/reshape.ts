/** This module derives the state of a reshape from the cluster map (docs/internals/reshaping.md). It is pure. */
import type { NodeId } from '../../../base/ids.js';
import { evenRange, SLOT_COUNT, type SlotRange } from '../../../base/slots.js';
import type { Code } from '../code-layout.js';
import { type ClusterMap, codeOf, type Group, groupOf, type Shape } from '../map/cluster-map.js';
import { type OwnedRange, shareOfSlots, slotTableOf } from '../map/slot-table.js';

/** Leases name groups by their IDs modulo this number, so no two groups of a map may have the same remainder. */
export const GROUP_ID_MODULUS = 1_024;

/** Returns the group that is receiving slots and owns none yet, if there is one. */
export function targetOf(map: ClusterMap): Group | undefined {
  const migration = map.reshape?.migration;
  return migration && groupOf(map, migration.target);
}

/** Returns the groups that own slots, in slot order. */
export function owningGroups(map: ClusterMap): readonly Group[] {
  return map.reshape?.migration === undefined ? map.groups : map.groups.slice(0, -1);
}

/** Returns the partitions that own the slots of the target, in slot order. */
export function sourcesOf(map: ClusterMap): readonly OwnedRange[] {
  const target = targetOf(map);
  return target === undefined ? [] : slotTableOf(map).overlapping(shareOfSlots(map, target));
}

/** Returns the groups whose next epoch would abort the migration (I71 d). */
export function migratingGroups(map: ClusterMap): readonly Group[] {
  const ids = new Set([...sourcesOf(map).map(({ group }) => group), map.reshape?.migration?.target]);
  return map.groups.filter(({ id }) => ids.has(id));
}

/** Returns the groups that belong to the shape and own all their slots. */
export function finishedGroups(map: ClusterMap, { layout }: Shape): readonly Group[] {
  return owningGroups(map).filter(({ share, movedBelow }) => share?.layout === layout && movedBelow === undefined);
}

/** Returns the index of the first group that the shape lacks, or undefined if it is complete. */
export function nextIndexOf(map: ClusterMap, shape: Shape): number | undefined {
  const finished = new Set(finishedGroups(map, shape).map(({ share }) => share?.index));
  const index = shape.holders.findIndex((_, each) => !finished.has(each));
  return index < 0 ? undefined : index;
}

/** Returns the number of slots that are in groups of the new shape. All are if no reshape is in progress. */
export function finishedSlots(map: ClusterMap): number {
  if (map.reshape === undefined) return SLOT_COUNT;
  const ranges: readonly SlotRange[] = finishedGroups(map, map.reshape.to).map((group) => shareOfSlots(map, group));
  return ranges.reduce((sum, { first, last }) => sum + last + 1 - first, 0);
}

export function nextGroupId({ groups, history }: ClusterMap): number {
  const taken = new Set(groups.map(({ id }) => id % GROUP_ID_MODULUS));
  let id = history?.nextGroupId ?? groups.length;
  while (taken.has(id % GROUP_ID_MODULUS)) id++;
  return id;
}

/** Returns the code of the group with the most holders. */
export function widestCodeOf({ k, m, groups, reshape }: ClusterMap): Code {
  const codes = reshape === undefined ? [] : groups.map(codeOf);
  return codes.reduce((widest, code) => (code.k + code.m > widest.k + widest.m ? code : widest), { k, m });
}

/** Returns the number of nodes in the narrowest group during a reshape, and otherwise undefined. */
export function narrowestNodesOf({ groups, reshape }: ClusterMap): number | undefined {
  return reshape && Math.min(...groups.map(({ holders }) => holders.length));
}

export function missingHolders({ holders, inSync }: Group): readonly NodeId[] {
  return holders.filter((holder) => !inSync.some(({ nodeId }) => nodeId === holder));
}

/** I73: returns whether the group has no learner, can decode its data, and lacks no holder but those in `absent`. */
export function allowsMigration(group: Group, absent: readonly NodeId[] = []): boolean {
  const { inSync, joining } = group;
  return (
    joining.length === 0 &&
    inSync.length >= codeOf(group).k &&
    missingHolders(group).every((holder) => absent.includes(holder))
  );
}

/** Returns the shape of a map in which no reshape is in progress. */
export function shapeOf({ k, m, groups }: ClusterMap): Shape {
  return { layout: groups[0]?.share?.layout ?? 0, k, m, holders: groups.map(({ holders }) => holders) };
}

/** Returns the slots of which the node holds a data position in either shape of the reshape. */
export function slotsInBothShapes({ reshape }: ClusterMap, nodeId: string): readonly SlotRange[] {
  return (reshape === undefined ? [] : [reshape.from, reshape.to]).flatMap(({ k, holders }) =>
    holders.flatMap((nodeIds, index) => {
      const position = nodeIds.findIndex((each) => each === nodeId);
      return position < 0 || position >= k ? [] : evenRange(index * k + position, holders.length * k);
    }),
  );
}
