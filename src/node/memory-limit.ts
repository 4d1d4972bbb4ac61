/**
 * The memory limit of a node that has no `--max-memory` but runs in a cgroup with a limit (docs/operations/sizing.md). Pure.
 *
 * The operator has not chosen this limit, so it never costs data: in ecc mode it rises if the node's existing share of the cluster does
 * not fit. In raft mode a store above its limit keeps what it has anyway.
 */
import type { EvictionPolicy, MemoryRules } from '../store/reclaim/memory-cap.js';

const MIB = 1024 ** 2;
/** What a process usually takes beside its data. */
export const USUAL_OVERHEAD_BYTES = 200 * MIB;
/** The same with large values under way. */
const PEAK_OVERHEAD_BYTES = 300 * MIB;
/** The rest is for what grows with the data or the clients: buffers, snapshots and fragmentation. */
const USABLE_SHARE = 0.9;
/** A small cgroup cannot set the peak overhead aside, and gives this share to data. */
const SMALL_SHARE = 1 / 6;
/** The room above the data that overwrites and cleaning need. */
const SLACK_FACTOR = 1.12;
const REFILL_FACTOR = 1.5;

export interface Cgroup {
  readonly limitBytes: number;
  /** How many nodes share it. */
  readonly nodes: number;
}

export function derivedLimitBytes({ limitBytes, nodes }: Cgroup): number {
  const ownBytes = limitBytes / nodes;
  return inWholeMib(Math.max(ownBytes * USABLE_SHARE - PEAK_OVERHEAD_BYTES, ownBytes * SMALL_SHARE));
}

/** Whether nodes that are full to `maxBytes` risk being killed for the memory of their cgroup. */
export function mayExceed({ limitBytes, nodes }: Cgroup, maxBytes: number): boolean {
  return nodes * (maxBytes + USUAL_OVERHEAD_BYTES) > limitBytes;
}

export class DerivedMemoryRules implements MemoryRules {
  maxBytes: number;
  readonly policy: EvictionPolicy;
  readonly cgroup: Cgroup;

  constructor({ maxBytes, policy }: MemoryRules, cgroup: Cgroup) {
    this.maxBytes = maxBytes;
    this.policy = policy;
    this.cgroup = cgroup;
  }

  /**
   * Raises the limit above what the node holds. Returns whether it has changed.
   * @param neededBytes what the node holds, and its reserve. @param isRefilling it has run out of memory before it had its whole share
   */
  raise(neededBytes: number, isRefilling: boolean): boolean {
    const { limitBytes, nodes } = this.cgroup;
    const forRefill = isRefilling ? Math.min(limitBytes, this.maxBytes * REFILL_FACTOR) : neededBytes * SLACK_FACTOR;
    // A deployment that has grown so far without a limit may go on growing for as long as its cgroup is likely to allow.
    const raised = inWholeMib(Math.max(forRefill, limitBytes / nodes - USUAL_OVERHEAD_BYTES));
    if (raised <= this.maxBytes) return false;
    this.maxBytes = raised;
    return true;
  }
}

function inWholeMib(bytes: number): number {
  return Math.ceil(bytes / MIB) * MIB;
}
