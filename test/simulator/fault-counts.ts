/**
 * Lists the kinds of faults and counts how often each occurred, because a simulation that never injects the faults it
 * claims to proves nothing.
 */

import type { Mode } from '../../src/base/ids.js';

export const RAFT_FAULTS = [
  'message lost',
  'message doubled',
  'message delayed past others',
  'request or answer lost',
  'connection broken',
  'network split in two',
  'link cut one way',
  'node cut off',
  'links of a node stalled',
  'node crashed',
  'crashed before a write',
  'crashed after a write',
  'all nodes crashed',
  'node stopped cleanly',
  'planned restart',
  'disk lost',
  'node removed and admitted again',
  'disk slow',
  'node paused',
  'main thread paused',
  'control thread paused',
  'clock jumped',
  'leader moved on request',
  'node back at another address',
  'address taken by another cluster',
] as const;

/** Faults that affect only the control connections, or only the data links. */
const DATA_LINK_FAULTS = ['control links cut', 'data link cut', 'data links stalled', 'data link reset'] as const;
/** The nodes are cut off from their peers until they have been removed from their groups, and survive. */
export const DEPOSED = 'nodes deposed';
const MEMORY_FAULTS = ['bit flipped in a parity shard', 'bit flipped in a segment', 'bit flipped in a delta'] as const;
/** It results from the clients' writes, in runs that write more than fits. */
export const LOW_MEMORY = 'node short of memory';
const MULTI_NODE_FAULTS = ['several nodes crashed', 'several nodes paused'] as const;

/** It occurs once in a run, in some runs (scenario/ecc-parameters.ts). */
export const FAULT_BEYOND_TOLERANCE = 'more lost than is promised';

/** All nodes of a zone at once, in runs that have zones (scenario/ecc-parameters.ts). */
export const ZONE_CRASHED = 'whole zone crashed';

/** In a third of the runs (scenario/ecc-parameters.ts). */
export const ALL_STOPPED = 'all nodes stopped';
/** These affect nodes that are stopped (ecc/value-dirs.ts). */
const STOP_FAULTS = ['killed while it writes its values', 'old values put back'] as const;

/** In runs with journals, which are more than a third (scenario/ecc-parameters.ts). */
export const POWER_CUT = 'power of all machines cut';
export const ALL_KILLED = 'all processes killed';
export const DISK_FULL = 'disk of values full';
export const DISK_HUNG = 'disk of values hung';
const JOURNAL_FAULTS = [POWER_CUT, ALL_KILLED, DISK_FULL, DISK_HUNG, 'write of a journal torn'] as const;

export type FaultKind =
  | (typeof JOURNAL_FAULTS)[number]
  | (typeof RAFT_FAULTS)[number]
  | (typeof DATA_LINK_FAULTS)[number]
  | (typeof MEMORY_FAULTS)[number]
  | typeof DEPOSED
  | typeof LOW_MEMORY
  | (typeof MULTI_NODE_FAULTS)[number]
  | typeof ZONE_CRASHED
  | typeof ALL_STOPPED
  | (typeof STOP_FAULTS)[number]
  | typeof FAULT_BEYOND_TOLERANCE;

export const ECC_FAULTS: readonly FaultKind[] = [
  ...RAFT_FAULTS.filter((kind) => kind !== 'all nodes crashed'),
  ...DATA_LINK_FAULTS,
  DEPOSED,
  ...MEMORY_FAULTS,
  LOW_MEMORY,
  ...MULTI_NODE_FAULTS,
  ZONE_CRASHED,
  ALL_STOPPED,
  ...STOP_FAULTS,
  ...JOURNAL_FAULTS,
  FAULT_BEYOND_TOLERANCE,
];

/** The kinds of each mode. */
export function faultsOf(mode: Mode): readonly FaultKind[] {
  return mode === 'raft' ? RAFT_FAULTS : ECC_FAULTS;
}

/**
 * The kinds that are not scheduled. Faults of single messages belong to the network (scenario/network-parameters.ts),
 * address changes to the start of a process (scenario/address-parameters.ts), and some are drawn separately.
 */
const NOT_SCHEDULED: readonly FaultKind[] = [
  'message lost',
  'message doubled',
  'message delayed past others',
  'request or answer lost',
  'node back at another address',
  'address taken by another cluster',
  LOW_MEMORY,
  ZONE_CRASHED,
  ALL_STOPPED,
  ...STOP_FAULTS,
  ...JOURNAL_FAULTS,
  FAULT_BEYOND_TOLERANCE,
];

/** Returns the kinds of a mode that the schedule of a run injects. */
export function scheduledKindsOf(mode: Mode): readonly FaultKind[] {
  return faultsOf(mode).filter((kind) => !NOT_SCHEDULED.includes(kind));
}

/** These destroy their victim's memory. */
export const MEMORY_LOSS_FAULTS: readonly FaultKind[] = ['node crashed', 'several nodes crashed', 'disk lost'];
/**
 * These destroy it later: at some write, or after a handover, or once the cluster has agreed to continue without the
 * node.
 */
export const DELAYED_CRASH_FAULTS: readonly FaultKind[] = [
  'crashed before a write',
  'crashed after a write',
  'planned restart',
  'node removed and admitted again',
  'node stopped cleanly',
];
/** These never make a node appear dead. */
export const BENIGN_FAULTS: readonly FaultKind[] = ['clock jumped', 'leader moved on request', ...MEMORY_FAULTS];
/** These affect more than one node. */
export const PARTITION_FAULTS: readonly FaultKind[] = ['network split in two', 'link cut one way'];

/** The focus of an ecc mode run: lost memory, stalled nodes, or both. */
export const FAULT_FOCUSES = ['losses', 'disturbances', 'both'] as const;
export type FaultFocus = (typeof FAULT_FOCUSES)[number];

export function hasFocus(fault: FaultKind, focus: FaultFocus): boolean {
  if (focus === 'both' || BENIGN_FAULTS.includes(fault)) return true;
  return (MEMORY_LOSS_FAULTS.includes(fault) || DELAYED_CRASH_FAULTS.includes(fault)) === (focus === 'losses');
}

export class FaultCounts {
  private readonly counts = new Map<FaultKind, number>();

  add(kind: FaultKind, times = 1): void {
    this.counts.set(kind, this.of(kind) + times);
  }

  of(kind: FaultKind): number {
    return this.counts.get(kind) ?? 0;
  }

  addAll(other: FaultCounts): void {
    for (const [kind, times] of other.counts) this.add(kind, times);
  }

  /** Those of `kinds` that never happened. */
  missing(kinds: readonly FaultKind[]): FaultKind[] {
    return kinds.filter((kind) => this.of(kind) === 0);
  }
}
