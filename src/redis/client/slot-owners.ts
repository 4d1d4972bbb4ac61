/** Describes slot ownership as reported to Redis Cluster clients: each partition's slots belong to its primary. */
import { LIMITS } from '../../base/limits.js';
import type { SlotRange as Slots } from '../../base/slots.js';
import { evenSlotTable, type SlotTable } from '../../core/cluster/map/slot-table.js';
import type { SlotHistory } from './slot-history.js';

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
   * The owners in slot order: one per partition in ecc mode, and only the leader in
   * raft mode. If there is no primary, or clients could not reach it, the owner is `self`, which forwards requests.
   */
  readonly byPartition: readonly SlotOwner[];
  /** The slots of each of them. By default they are split evenly. */
  readonly slots?: SlotTable;
  /** During a reshape, the slots that `self` holds in the old or the new shape. */
  readonly reshapedSlots?: readonly Slots[];
  /** The slots of a fenced migration. Other nodes may already know their next owners, so they are forwarded (I71 f). */
  readonly switchingSlots?: Slots | undefined;
  /** The slots that `self` holds, or has held. */
  readonly history?: SlotHistory;
  /** The slots that `self` owns only because their primary has failed and has no successor yet. */
  readonly orphanedSlots?: readonly Slots[];
  /** When two nodes disagree, the assignment with the larger epoch is newer. */
  readonly epoch: number;
}

export interface SlotRange extends Slots {
  readonly owner: SlotOwner;
}

export function ownerOf(owners: SlotOwners, slot: number): SlotOwner {
  return owners.byPartition[tableOf(owners).indexOf(slot)] ?? owners.self;
}

function tableOf({ slots, byPartition }: SlotOwners): SlotTable {
  return slots ?? evenSlotTable(byPartition.length);
}

/** Returns ranges that cover each slot once, in order. */
export function slotRanges(owners: SlotOwners): readonly SlotRange[] {
  const runs: SlotRange[] = [];
  tableOf(owners).ranges.forEach(({ first, last }, part) => {
    const owner = owners.byPartition[part] ?? owners.self;
    const before = runs.at(-1);
    if (before?.owner.id === owner.id) runs[runs.length - 1] = { ...before, last };
    else runs.push({ first, last, owner });
  });
  return runs;
}

/** Returns the slots that the replying node owns. */
export function ownSlots(owners: SlotOwners): readonly Slots[] {
  return slotRanges(owners).flatMap(({ first, last, owner }) => (owner.id === owners.self.id ? { first, last } : []));
}

/** Returns the slots that the node's KEYS covers. During a reshape, both the old and the new holder cover a slot. */
export function listedSlots(owners: SlotOwners): readonly Slots[] {
  return [...ownSlots(owners), ...(owners.reshapedSlots ?? [])];
}

/**
 * Returns the slots that the node's SCAN covers (I76 d).
 * @param idleSinceMs When the connection opened or last finished a scan. The client's present scan began no earlier.
 */
export function scannedSlots(owners: SlotOwners, idleSinceMs: number): readonly Slots[] {
  return [...listedSlots(owners), ...(owners.history?.heldSince(idleSinceMs - LIMITS.maxSlotMapAgeMs) ?? [])];
}
