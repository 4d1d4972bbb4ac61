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
  readonly byPart: readonly SlotOwner[];
  /** When two nodes disagree, the assignment with the larger epoch is newer. */
  readonly epoch: number;
}

export interface SlotRun {
  readonly first: number;
  readonly last: number;
  readonly owner: SlotOwner;
}

export function ownerOf({ byPart, self }: SlotOwners, slot: number): SlotOwner {
  return byPart[partitionOfSlot(slot, byPart.length, 1).group] ?? self;
}

/** Returns ranges that cover each slot once, in order. */
export function slotRuns({ byPart }: SlotOwners): readonly SlotRun[] {
  const runs: SlotRun[] = [];
  byPart.forEach((owner, part) => {
    const { first, last } = slotRange({ group: part, position: 0 }, byPart.length, 1);
    const before = runs.at(-1);
    if (before?.owner.id === owner.id) runs[runs.length - 1] = { ...before, last };
    else runs.push({ first, last, owner });
  });
  return runs;
}

/** Returns the indexes of the parts that the replying node owns. */
export function ownParts({ byPart, self }: SlotOwners): readonly number[] {
  return byPart.flatMap(({ id }, part) => (id === self.id ? [part] : []));
}
