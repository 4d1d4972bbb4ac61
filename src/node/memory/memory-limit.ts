/**
 * Derives the memory limit of a node that has no `--max-memory` from its cgroup or its machine
 * (docs/operations/sizing.md). Pure.
 *
 * The operator has not chosen this limit, so it never costs data: it rises if what the node already holds does not fit.
 */
import { formatBytes } from '../../base/amounts.js';
import type { EvictionPolicy } from '../../core/store/reclaim/eviction-policy.js';
import type { MemoryRules } from '../../core/store/reclaim/memory-limiter.js';
import { type AddressedNode, countLocalNodes, describePool, type MemoryPool, type SharedBytes } from './memory-pool.js';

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
/** The room for data from a higher limit. Eviction begins when live data takes about seven eighths of a limit. */
const STORE_FACTOR = 1.25;
/** A running node lowers its limit only if its data takes at most this share of the new one. */
const LOWERABLE_SHARE = 1 / 2;

export function derivedLimitBytes({ limitBytes, nodes }: SharedBytes): number {
  const ownBytes = limitBytes / nodes;
  return roundToMib(Math.max(ownBytes * USABLE_SHARE - PEAK_OVERHEAD_BYTES, ownBytes * SMALL_SHARE));
}

/** Returns the memory of a machine or container whose workers share this limit. It inverts `derivedLimitBytes`. */
export function machineBytesFor(maxBytes: number, workers = 1): number {
  return roundToMib((maxBytes + workers * PEAK_OVERHEAD_BYTES) / USABLE_SHARE);
}

/** Returns whether nodes that are filled to `maxBytes` risk being OOM-killed in their cgroup. */
export function mayExceed({ limitBytes, nodes }: SharedBytes, maxBytes: number): boolean {
  return nodes * (maxBytes + PEAK_OVERHEAD_BYTES) > limitBytes;
}

export interface Derivation {
  readonly policy: EvictionPolicy;
  readonly pool: MemoryPool;
  /** The range of limits that this node can use. */
  readonly minBytes: number;
  readonly maxBytes: number;
  readonly nodeId: string;
  /** The names and addresses of the machine. */
  readonly hosts: readonly string[];
}

export class DerivedMemoryRules implements MemoryRules {
  maxBytes: number;
  readonly policy: EvictionPolicy;
  pool: MemoryPool;
  private readonly derivation: Derivation;

  constructor(derivation: Derivation) {
    this.derivation = derivation;
    this.policy = derivation.policy;
    this.pool = derivation.pool;
    this.maxBytes = this.limitIn(this.pool);
  }

  /** Most nodes stay far below the memory of their machine, and should neither pay for that limit nor grow into it. */
  get appliesWhenNear(): boolean {
    return this.pool.source !== 'cgroup';
  }

  /** Lowers the limit if further members run on this machine and the data fits easily. Returns whether it did. */
  shareWith(members: readonly AddressedNode[], heldBytes: number): boolean {
    const { nodeId, hosts } = this.derivation;
    const pool = { ...this.pool, nodes: countLocalNodes(nodeId, members, hosts) };
    const lowered = this.limitIn(pool);
    if (pool.nodes <= this.pool.nodes || lowered >= this.maxBytes || heldBytes > lowered * LOWERABLE_SHARE)
      return false;
    this.pool = pool;
    this.maxBytes = lowered;
    return true;
  }

  /**
   * Raises the limit so that the node keeps what it has stored under a higher one. Returns whether it changed.
   * @param earlierBytes That limit, which is never exceeded, so that restarts and changes of the leader cannot add up.
   */
  keep(heldBytes: number, earlierBytes: number): boolean {
    return this.raiseTo(Math.min(roundToMib(heldBytes * STORE_FACTOR), earlierBytes, this.derivation.maxBytes));
  }

  /**
   * Raises the limit above what the node holds, and returns whether it changed.
   * @param neededBytes The bytes that the node holds, plus its reserve.
   * @param isResyncing Whether it ran out of memory during a resync, before it had its whole share.
   */
  raise(neededBytes: number, isResyncing: boolean): boolean {
    const { limitBytes, nodes } = this.pool;
    const forResync = isResyncing ? Math.min(limitBytes, this.maxBytes * RESYNC_FACTOR) : neededBytes * SLACK_FACTOR;
    // A deployment that has grown so far without a limit may go on growing for as long as its memory is likely to allow.
    return this.raiseTo(roundToMib(Math.max(forResync, limitBytes / nodes - BASE_OVERHEAD_BYTES)));
  }

  get description(): string {
    return `the memory limit is ${formatBytes(this.maxBytes)}, derived from ${describePool(this.pool)}; --max-memory overrides it`;
  }

  /** The warning to log after a raise. */
  get raiseWarning(): string {
    return (
      `the existing data exceeds the derived memory limit, which is raised to ${formatBytes(this.maxBytes)}: ` +
      `give the ${this.pool.source} more memory, or set --max-memory`
    );
  }

  private limitIn(pool: MemoryPool): number {
    const { minBytes, maxBytes } = this.derivation;
    return Math.max(minBytes, Math.min(derivedLimitBytes(pool), maxBytes));
  }

  private raiseTo(raised: number): boolean {
    if (raised <= this.maxBytes) return false;
    this.maxBytes = raised;
    return true;
  }
}

function roundToMib(bytes: number): number {
  return Math.ceil(bytes / MIB) * MIB;
}
