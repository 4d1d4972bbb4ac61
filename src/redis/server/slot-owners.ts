/** Describes slot ownership as reported to Redis Cluster clients: each partition's slots belong to its primary. */
import { partitionOfSlot, slotRange } from '../../core/cluster/slots.js';

export interface SlotOwner {
  /** The node's id, as 40 hexadecimal digits. */
  readonly id: string;
  /** The address of the node's Redis Cluster port. */
  readonly host: string;
  readonly port: number;
}

export interface SlotOwners {
  /** The replying node. */
  readonly self: SlotOwner;
  /**
   * The owners among which the slots are split evenly, in order: one per partition in ecc mode, and only the leader in
   * raft mode. If there is no primary, or clients could not reach it, the owner is `self`, which forwards requests.
   */
  readonly byPartition: readonly SlotOwner[];
  /** When two nodes disagree, the assignment with the larger epoch is newer. */
  readonly epoch: number;
}

export interface SlotRange {
  readonly first: number;
  readonly last: number;
  readonly owner: SlotOwner;
}

export function ownerOf({ byPartition, self }: SlotOwners, slot: number): SlotOwner {
  return byPartition[partitionOfSlot(slot, byPartition.length, 1).group] ?? self;
}

/** Returns ranges that cover each slot once, in order. */
export function slotRanges({ byPartition }: SlotOwners): readonly SlotRange[] {
  const runs: SlotRange[] = [];
  byPartition.forEach((owner, part) => {
    const { first, last } = slotRange({ group: part, position: 0 }, byPartition.length, 1);
    const before = runs.at(-1);
    if (before?.owner.id === owner.id) runs[runs.length - 1] = { ...before, last };
    else runs.push({ first, last, owner });
  });
  return runs;
}

/** Returns the indexes of the parts that the replying node owns. */
export function ownParts({ byPartition, self }: SlotOwners): readonly number[] {
  return byPartition.flatMap(({ id }, part) => (id === self.id ? [part] : []));
}
