/**
 * This module assigns the free shard positions of groups. The candidates are the nodes that have no position in the
 * group and have capacity for one more. It prefers the machine and then the zone with the fewest holders of the group,
 * then the node that holds the fewest positions for its size, then the first by name. With parity on disk, positions of
 * the same kind are compared before all positions. The positions of one group are assigned one at a time, each after
 * the previous one has been taken.
 *
 * Changes to several groups are planned from one map. All free positions are therefore assigned in one fixed order,
 * each taking the earlier ones into account, so the result for one group is the same as if all had been requested. The
 * module is pure.
 */
import type { Code } from '../code-layout.js';
import type { BalancedNode } from './balance.js';
import { relativeSizes, type UsableBytes } from './layout.js';
import {
  bytesOnDisk,
  countPositions,
  hasParityDisks,
  kindOf,
  memoryOf,
  NO_POSITIONS,
  plus,
  type PositionCounts,
  type PositionSizes,
  type ShardKind,
  totalOf,
} from './position-memory.js';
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

/** Tells data from parity positions, which take different memory if parity is on disk. */
interface Kinds<Id, Group> {
  kOf(group: Group): number;
  /** Returns whether the node may hold these positions, one of which is that of `holder`. */
  fits(nodeId: Id, counts: PositionCounts, holder: Id): boolean;
}

/**
 * @param isFree Returns whether that holder's position in the group is to be reassigned.
 * @param recipientsFor Returns the nodes that may receive that holder's positions, with the capacity of each, including
 *   the positions that it holds.
 * @param kinds Without it, all positions are alike.
 */
export function assignPositions<Id extends string, Group extends GroupPositions<Id>>(
  groups: readonly Group[],
  isFree: (group: Group, holder: Id) => boolean,
  recipientsFor: (holder: Id) => ReadonlyMap<Id, number>,
  zoneOf: (nodeId: Id) => string,
  machineOf: (nodeId: Id) => string = (nodeId) => nodeId,
  sizeOf: (nodeId: Id) => number = () => 1,
  kinds?: Kinds<Id, Group>,
): readonly PositionAssignment<Id>[] {
  const kOf = (group: Group): number => kinds?.kOf(group) ?? Infinity;
  const held = countPositions(groups.map((group) => ({ k: kOf(group), holders: group.holders })));
  const kindIn = (group: Group, holder: Id): ShardKind => kindOf(group.holders.indexOf(holder), kOf(group));
  const assignments: PositionAssignment<Id>[] = [];
  const choose = (group: Group, holder: Id): Id | undefined => {
    const staying = group.holders.filter((nodeId) => !isFree(group, nodeId));
    const kind = kindIn(group, holder);
    let by: Id | undefined;
    let min = { onMachine: Infinity, inZone: Infinity, ofKind: Infinity, load: Infinity };
    for (const [nodeId, capacity] of recipientsFor(holder)) {
      const after = plus(held.get(nodeId) ?? NO_POSITIONS, kind);
      if (group.holders.includes(nodeId) || totalOf(after) > capacity) continue;
      const inZone = countInZone(staying, zoneOf(nodeId), zoneOf);
      const onMachine = countInZone(staying, machineOf(nodeId), machineOf);
      const [ofKind, load] = [after[kind] / sizeOf(nodeId), totalOf(after) / sizeOf(nodeId)];
      const order = onMachine - min.onMachine || inZone - min.inZone || ofKind - min.ofKind || load - min.load;
      if (order > 0 || (order === 0 && by !== undefined && by < nodeId)) continue;
      if (kinds?.fits(nodeId, after, holder) === false) continue;
      by = nodeId;
      min = { onMachine, inZone, ofKind, load };
    }
    return by;
  };
  for (const group of groups) {
    const choices = group.holders
      .filter((holder) => isFree(group, holder))
      .map((holder) => ({ group: group.id, holder, by: choose(group, holder) }));
    const assignment = choices.find(({ by }) => by !== undefined) ?? choices[0];
    if (assignment === undefined) continue;
    const { holder, by } = assignment;
    if (by !== undefined) held.set(by, plus(held.get(by) ?? NO_POSITIONS, kindIn(group, holder)));
    assignments.push(assignment);
  }
  return assignments;
}

export interface ReplacedGroup<Id extends string> extends GroupPositions<Id> {
  readonly k: number;
  /** The holders that are in sync. */
  readonly members: readonly Id[];
}

/** The nodes that may take free positions, and what those need. */
export interface Takers<Id extends string> extends Code {
  /** Those that may take none have a `maxPositions` of 0. */
  readonly nodes: ReadonlyMap<Id, BalancedNode>;
  readonly usableBytes: UsableBytes;
  /** The size of any position that a node has yet to fill, while all parity is in memory. */
  readonly positionBytes: number;
  /** The sizes that count otherwise. */
  readonly sizes: PositionSizes;
  /** Returns the size of the parity shards that the node has in sync. By default it follows from `sizes`. */
  readonly shardBytesOf?: (nodeId: Id) => number;
  /** Returns whether nodes may evict for that holder's positions (I130). */
  readonly mayEvict: (holder: Id) => boolean;
}

/** Works like `assignPositions`, with the capacity that the memory of the nodes leaves. */
export function assignByMemory<Id extends string, Group extends ReplacedGroup<Id>>(
  groups: readonly Group[],
  isFree: (group: Group, holder: Id) => boolean,
  takers: Takers<Id>,
  zoneOf = (nodeId: Id): string => takers.nodes.get(nodeId)?.zone ?? '',
  machineOf = (nodeId: Id): string => takers.nodes.get(nodeId)?.machine ?? nodeId,
): readonly PositionAssignment<Id>[] {
  const { nodes, usableBytes, mayEvict } = takers;
  const filled = countPositions(groups, (nodeId, i) => groups[i]?.members.includes(nodeId) === true);
  const filledOf = (nodeId: Id): PositionCounts => filled.get(nodeId) ?? NO_POSITIONS;
  const sizeOf = relativeSizes(nodes, takers, usableBytes);
  const byEvicting = new Map([...nodes].map(([nodeId, { maxPositions }]) => [nodeId, maxPositions]));
  if (hasParityDisks(nodes)) {
    return assignPositions(groups, isFree, () => byEvicting, zoneOf, machineOf, sizeOf, {
      kOf: ({ k }) => k,
      fits: (nodeId, counts, holder) => mayEvict(holder) || hasRoomFor(takers, nodeId, filledOf(nodeId), counts),
    });
  }
  const byRoom = new Map(
    [...nodes].map(([id, node]) => [id, positionsThatFit(node, { ...takers, filled: totalOf(filledOf(id)) })]),
  );
  const recipientsFor = (holder: Id): ReadonlyMap<Id, number> => (mayEvict(holder) ? byEvicting : byRoom);
  return assignPositions(groups, isFree, recipientsFor, zoneOf, machineOf, sizeOf);
}

/** Returns whether a node that has `filled` in sync can hold `counts` without evicting (I130). */
function hasRoomFor<Id extends string>(
  takers: Takers<Id>,
  nodeId: Id,
  filled: PositionCounts,
  counts: PositionCounts,
): boolean {
  const { nodes, usableBytes, sizes, shardBytesOf } = takers;
  const { limitBytes = 0, roomBytes, parityDisk } = nodes.get(nodeId) ?? {};
  if (limitBytes === Infinity) return true;
  const added = { data: counts.data - filled.data, parity: counts.parity - filled.parity };
  const shardBytes = shardBytesOf?.(nodeId) ?? filled.parity * sizes.recordBytes;
  const diskBytes =
    bytesOnDisk(parityDisk, counts.parity, shardBytes + added.parity * sizes.recordBytes) -
    bytesOnDisk(parityDisk, filled.parity, shardBytes);
  const [before, after] = [usableBytes(limitBytes, takers, filled), usableBytes(limitBytes, takers, counts)];
  const freeBytes = roomBytes ?? before - memoryOf(parityDisk, filled, sizes);
  return memoryOf(undefined, added, sizes) - diskBytes <= freeBytes - (before - after);
}

/** What a node holds in sync, and the size of a position that it may have to add. */
interface Replacing extends Code {
  readonly usableBytes: UsableBytes;
  readonly filled: number;
  readonly positionBytes: number;
}

/**
 * Returns how many positions the node can hold without evicting (I130). Further ones count as parity, which needs more.
 */
function positionsThatFit({ limitBytes, roomBytes, maxPositions }: BalancedNode, replacing: Replacing): number {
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
