/** Who owns which slots, as Redis Cluster's clients are told: each partition's slots belong to the node that leads it. */
import { partitionOfSlot, slotRange } from '../../cluster/slots.js';

export interface SlotOwner {
  /** 40 hexadecimal digits. */
  readonly id: string;
  /** Where clients find its port for cluster clients. */
  readonly host: string;
  readonly port: number;
}

export interface SlotOwners {
  /** The node that tells. */
  readonly self: SlotOwner;
  /**
   * The slots are split evenly among them, in order: by partition in ecc mode, the leader alone in raft mode. Where nobody leads, or clients
   * could not find who does, it is `self`, which passes requests on.
   */
  readonly byPart: readonly SlotOwner[];
  /** Of two nodes' words the one with the larger epoch is newer. */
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

/** All slots, each once, in order. */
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

/** Numbers of the parts that the telling node owns. */
export function ownParts({ byPart, self }: SlotOwners): readonly number[] {
  return byPart.flatMap(({ id }, part) => (id === self.id ? [part] : []));
}
