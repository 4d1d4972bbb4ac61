/**
 * This module derives which partition owns each hash slot. The partitions of a shape share the slots evenly. During a
 * reshape the owners belong to several shapes, and some have lost their lowest slots (docs/internals/reshaping.md).
 */
import type { NodeId } from '../../../base/ids.js';
import { evenRange, SLOT_COUNT, type SlotRange } from '../../../base/slots.js';
import { type ClusterMap, type Group, groupOf, kOf, type PartitionName, primaryOf } from './cluster-map.js';

export interface OwnedRange extends SlotRange, PartitionName {
  /** The index in `SlotTable.ranges`. */
  readonly index: number;
  /** See `Shape.layout`. */
  readonly layout: number;
}

export class SlotTable {
  /** The partitions that own slots, in slot order. */
  readonly ranges: readonly OwnedRange[];
  /** See the fields of `ReshapeHistory`. */
  readonly version: number;
  readonly partitionCounts: readonly number[];
  private readonly indexes = new Uint16Array(SLOT_COUNT);

  constructor(ranges: readonly OwnedRange[], version = 0, partitionCounts = [ranges.length]) {
    this.ranges = ranges;
    this.version = version;
    this.partitionCounts = partitionCounts;
    for (const { index, first, last } of ranges) this.indexes.fill(index, first, last + 1);
  }

  indexOf(slot: number): number {
    return this.indexes[slot] ?? 0;
  }

  /** Returns undefined only if there are no partitions. */
  ownerOf(slot: number): OwnedRange | undefined {
    return this.ranges[this.indexOf(slot)];
  }

  overlapping({ first, last }: SlotRange): readonly OwnedRange[] {
    return this.ranges.slice(this.indexOf(first), this.indexOf(last) + 1);
  }

  /** Returns the value of `partition` in a request for these slots. It is the index until the first reshape. */
  addressOf(range: OwnedRange): number {
    return this.version === 0 ? range.index : rangeCode(range);
  }

  /** Returns the partition that a request names, or undefined if its sender has divided the slots differently (I76). */
  at(address: number): OwnedRange | undefined {
    if (address < SLOT_COUNT) return this.version === 0 ? this.ranges[address] : undefined;
    const owner = this.ownerOf(address % SLOT_COUNT);
    return owner !== undefined && rangeCode(owner) === address ? owner : undefined;
  }

  /** Returns the first slot of the partition that a request names, even if a reshape has replaced it. */
  firstSlotAt(address: number): number {
    return address < SLOT_COUNT ? evenRange(address, this.partitionCounts[0] ?? 1).first : address % SLOT_COUNT;
  }
}

/** Returns a number that identifies the range, and that exceeds the index of every partition. */
export function rangeCode({ first, last }: SlotRange): number {
  return (last + 1) * SLOT_COUNT + first;
}

const tables = new WeakMap<ClusterMap, SlotTable>();

export function slotTableOf(map: ClusterMap): SlotTable {
  let table = tables.get(map);
  if (table === undefined) tables.set(map, (table = deriveTable(map)));
  return table;
}

function deriveTable(map: ClusterMap): SlotTable {
  const ranges: OwnedRange[] = [];
  for (const group of map.groups) {
    for (let position = 0; position < kOf(group); position++) {
      const owned = ownedSlots(map, group, position);
      if (owned === undefined) continue;
      ranges.push({ ...owned, group: group.id, position, index: ranges.length, layout: group.share?.layout ?? 0 });
    }
  }
  return new SlotTable(ranges, map.history?.version, map.history && [...map.history.partitionCounts]);
}

/** Returns the primary of each range of the map's table. */
export function primariesOf(map: ClusterMap): readonly (NodeId | undefined)[] {
  return slotTableOf(map).ranges.map(({ group: id, position }) => {
    const group = groupOf(map, id);
    return group && primaryOf(group, position)?.nodeId;
  });
}

const evenTables = new Map<number, SlotTable>();

/** Returns the table of a cluster that has never been reshaped. Each partition counts as a group. */
export function evenSlotTable(partitions: number): SlotTable {
  let table = evenTables.get(partitions);
  if (table !== undefined) return table;
  const range = (index: number): OwnedRange => {
    return { ...evenRange(index, partitions), group: index, position: 0, index, layout: 0 };
  };
  table = new SlotTable(Array.from({ length: partitions }, (_, index) => range(index)));
  evenTables.set(partitions, table);
  return table;
}

/** Returns the slots that the group's shape assigns to one of its partitions, or to all of them. */
export function shareOfSlots({ groups }: ClusterMap, group: Group, position?: number): SlotRange {
  const { index = group.id, count = groups.length } = group.share ?? {};
  const k = kOf(group);
  return position === undefined ? evenRange(index, count) : evenRange(index * k + position, count * k);
}

/** Returns undefined for a partition that is importing, or whose slots have all moved away. */
export function ownedSlots(map: ClusterMap, group: Group, position: number): SlotRange | undefined {
  if (group.id === map.reshape?.migration?.target) return undefined;
  const share = shareOfSlots(map, group, position);
  const { movedBelow = 0 } = group;
  if (movedBelow <= share.first) return share;
  return movedBelow > share.last ? undefined : { first: movedBelow, last: share.last };
}

/** Returns the slot below which the partition's keys have moved away (I75), or 0 if it has lost no slot. */
export function movedBelowIn({ share, movedBelow = 0, ...group }: Group, position: number): number {
  if (share === undefined) return 0;
  const k = kOf(group);
  const { first, last } = evenRange(share.index * k + position, share.count * k);
  return movedBelow <= first ? 0 : Math.min(movedBelow, last + 1);
}

/** Returns the slots of each partition that has some of these. */
export function partitionsOf(table: SlotTable, wanted: readonly SlotRange[]): readonly SlotRange[] {
  return [...new Set(wanted.flatMap((range) => table.overlapping(range)))].map(({ first, last }) => ({ first, last }));
}
