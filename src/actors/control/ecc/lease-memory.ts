/**
 * Holds this node's lease in shared memory. The control thread publishes it, and the main thread reads it before every
 * reply (I4(e)).
 */
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { HeldLease } from '../../../core/cluster/leases/lease-holder.js';
import { GROUP_ID_MODULUS } from '../../../core/cluster/reshape/reshape.js';
import { newPublishedNumbers, type Numbers, NumbersReader, NumbersWriter } from '../../runtime/published-numbers.js';

const WORD_BITS = 32;
/** The bitmap of the groups that a lease excludes, by their IDs modulo its size. */
const EXCEPTIONS = Array.from({ length: GROUP_ID_MODULUS / WORD_BITS }, (_, word) => `except${word}` as const);
const NAMES = ['leaseStartMs', 'leaseEndMs', 'leaseMapIndex', ...EXCEPTIONS] as const;

type LeaseNumbers = Numbers<(typeof NAMES)[number]>;

/** A lease as the main thread reads it. */
export interface PublishedLease {
  readonly leaseStartMs: number;
  readonly leaseEndMs: number;
  /** The lease is usable once the map has been applied up to this index. */
  readonly leaseMapIndex: number;
  /** The groups that the lease does not cover. */
  readonly exceptGroups: readonly number[];
}

/**
 * Allocates the memory shared by the two threads, initially with a long-expired lease. Times are on the
 * `Scheduler.nowMs` clock, which all threads share.
 */
export function newLeaseMemory(): SharedArrayBuffer {
  return newPublishedNumbers(NAMES);
}

export function leasePublisher(memory: SharedArrayBuffer): (lease: HeldLease) => void {
  const writer = new NumbersWriter(memory, NAMES);
  return ({ leaseStartMs, leaseEndMs, mapIndex, exceptGroups }) => {
    const words: Record<string, number> = Object.fromEntries(EXCEPTIONS.map((name) => [name, 0]));
    for (const group of new Set(exceptGroups.map((id) => id % GROUP_ID_MODULUS))) {
      const name = `except${Math.floor(group / WORD_BITS)}`;
      words[name] = (words[name] ?? 0) + 2 ** (group % WORD_BITS);
    }
    writer.publish({ ...words, leaseStartMs, leaseEndMs, leaseMapIndex: mapIndex });
  };
}

/**
 * Returns a function that reads the latest lease, and returns the same object until the lease changes. A lease that is
 * not yet usable, because the main thread has not applied the map far enough, does not cancel an earlier one: the
 * caller must keep that.
 */
export function leaseReader(memory: SharedArrayBuffer): () => PublishedLease {
  const reader = new NumbersReader(memory, NAMES);
  let numbers: LeaseNumbers | undefined;
  let lease: PublishedLease = { leaseStartMs: 0, leaseEndMs: 0, leaseMapIndex: 0, exceptGroups: [] };
  return () => {
    const latest = reader.read();
    if (latest !== numbers) {
      numbers = latest;
      const { leaseStartMs, leaseEndMs, leaseMapIndex } = latest;
      lease = { leaseStartMs, leaseEndMs, leaseMapIndex, exceptGroups: groupsIn(latest) };
    }
    return lease;
  };
}

function groupsIn(numbers: LeaseNumbers): readonly number[] {
  return EXCEPTIONS.flatMap((name, word) => {
    const bits = numbers[name] ?? 0;
    if (bits === 0) return [];
    const isSet = (bit: number): boolean => Math.floor(bits / 2 ** bit) % 2 === 1;
    return Array.from({ length: WORD_BITS }, (_, bit) => bit).flatMap((bit) =>
      isSet(bit) ? [word * WORD_BITS + bit] : [],
    );
  });
}

export interface LeaseReaderDeps {
  /** Returns the latest lease. */
  readonly readLease: () => PublishedLease;
  readonly clock: Scheduler['leaseClock'];
}

/**
 * The main thread's view of the lease that the control thread holds for this node (docs/internals/replication.md, I4).
 * A lease carries a map index and becomes usable once this thread has applied the map up to that index. A lease that is
 * not yet usable does not cancel an earlier one.
 *
 * A lease may exclude groups (I4 f). For those, the earlier lease runs until its own expiry.
 */
export class LeaseReader {
  private readonly deps: LeaseReaderDeps;
  private mapIndex = 0;
  /** The latest expiry among the leases that have become usable. It never decreases, because leases are not revoked. */
  private publishedEndMs = 0;
  /** That expiry in lease time, which includes suspends (I170). */
  private endMs = 0;
  /** The earlier expiry of each group that the latest lease excludes, by group. */
  private earlierExpiriesMs: ReadonlyMap<number, number> = new Map();

  constructor(deps: LeaseReaderDeps) {
    this.deps = deps;
  }

  /**
   * Returns whether this node may currently reply as a primary in that group. It reads the clock, so call it after
   * reading the value (I4 e).
   */
  isHeldFor(group: number): boolean {
    this.check();
    const endMs = this.earlierExpiriesMs.size === 0 ? this.endMs : this.expiryOf(group);
    return endMs > this.deps.clock.nowMs();
  }

  remainingMsFor(group: number): number {
    this.check();
    return Math.max(0, this.expiryOf(group) - this.deps.clock.nowMs());
  }

  /** The remaining lease time for groups that the lease does not exclude, or 0 without a lease. */
  get leftMs(): number {
    this.check();
    return Math.max(0, this.endMs - this.deps.clock.nowMs());
  }

  /** The map has been applied up to `index`. */
  onMapApplied(index: number): void {
    this.mapIndex = Math.max(this.mapIndex, index);
    this.check();
  }

  /**
   * Adopts the latest lease if it is usable. Call it more often than leases arrive. Otherwise an idle node would miss
   * the usable leases and, when a map change makes it a primary, find only a lease that requires the following change.
   */
  check(): void {
    const { leaseStartMs, leaseEndMs, leaseMapIndex, exceptGroups } = this.deps.readLease();
    if (leaseMapIndex > this.mapIndex || leaseEndMs <= this.publishedEndMs) return;
    const earlier = new Map<number, number>();
    for (const group of exceptGroups) earlier.set(group, this.expiryOf(group));
    this.earlierExpiriesMs = earlier;
    this.publishedEndMs = leaseEndMs;
    // An idle node would otherwise find a step of the wall clock only at its next read, which would then have to wait.
    this.deps.clock.nowMs();
    this.endMs = leaseEndMs + (this.deps.clock.at(leaseStartMs) - leaseStartMs);
  }

  private expiryOf(group: number): number {
    return this.earlierExpiriesMs.get(group % GROUP_ID_MODULUS) ?? this.endMs;
  }
}
