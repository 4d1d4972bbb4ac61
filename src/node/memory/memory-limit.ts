/**
 * Derives the memory limit of a node that has no `--max-memory` but runs in a cgroup with a limit
 * (docs/operations/sizing.md). Pure.
 *
 * The operator has not chosen this limit, so it never costs data: in ecc mode it rises if the node's existing share of
 * the cluster does not fit. In raft mode a store above its limit keeps what it has anyway.
 */
import type { EvictionPolicy } from '../../core/store/reclaim/eviction-policy.js';
import type { MemoryRules } from '../../core/store/reclaim/memory-limiter.js';

const MIB = 1024 ** 2;
/** The memory that a process needs beside its data while large requests are in flight. All advice uses this figure. */
export const PEAK_OVERHEAD_BYTES = 300 * MIB;
/** The overhead without large requests. It is what a raised or live limit must still leave in its cgroup. */
export const BASE_OVERHEAD_BYTES = 200 * MIB;
/**
 * The share of memory that data may use. The rest is for what grows with the data or the clients: buffers, snapshots
 * and fragmentation.
 */
const USABLE_SHARE = 0.9;
/** A small cgroup cannot set the peak overhead aside, and gives this share to data. */
const SMALL_SHARE = 1 / 6;
/** The headroom above the data that overwrites and cleaning need. */
const SLACK_FACTOR = 1.12;
const RESYNC_FACTOR = 1.5;

export interface Cgroup {
  readonly limitBytes: number;
  /** The number of nodes that share the cgroup. */
  readonly nodes: number;
}

export function derivedLimitBytes({ limitBytes, nodes }: Cgroup): number {
  const ownBytes = limitBytes / nodes;
  return roundToMib(Math.max(ownBytes * USABLE_SHARE - PEAK_OVERHEAD_BYTES, ownBytes * SMALL_SHARE));
}

/** Returns the memory of a machine or container whose workers share this limit. It inverts `derivedLimitBytes`. */
export function machineBytesFor(maxBytes: number, workers = 1): number {
  return roundToMib((maxBytes + workers * PEAK_OVERHEAD_BYTES) / USABLE_SHARE);
}

/** Returns whether nodes that are filled to `maxBytes` risk being OOM-killed in their cgroup. */
export function mayExceed({ limitBytes, nodes }: Cgroup, maxBytes: number): boolean {
  return nodes * (maxBytes + PEAK_OVERHEAD_BYTES) > limitBytes;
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
   * Raises the limit above what the node holds, and returns whether it changed.
   * @param neededBytes The bytes that the node holds, plus its reserve.
   * @param isResyncing Whether it ran out of memory during a resync, before it had its whole share.
   */
  raise(neededBytes: number, isResyncing: boolean): boolean {
    const { limitBytes, nodes } = this.cgroup;
    const forResync = isResyncing ? Math.min(limitBytes, this.maxBytes * RESYNC_FACTOR) : neededBytes * SLACK_FACTOR;
    // A deployment that has grown so far without a limit may go on growing for as long as its cgroup is likely to allow.
    const raised = roundToMib(Math.max(forResync, limitBytes / nodes - BASE_OVERHEAD_BYTES));
    if (raised <= this.maxBytes) return false;
    this.maxBytes = raised;
    return true;
  }
}

function roundToMib(bytes: number): number {
  return Math.ceil(bytes / MIB) * MIB;
}
