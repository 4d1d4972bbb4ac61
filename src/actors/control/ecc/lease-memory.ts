/** The lease of this node, published by the control thread and read by the main thread before every answer (I4(e)). */
import type { LeaseGrant } from '../../../cluster/leases/lease-holder.js';
import { newPublishedNumbers, type Numbers, NumbersReader, NumbersWriter } from '../../runtime/published-numbers.js';

/** Groups that a grant is not for are bits. A grant that leaves out others than these is not published. */
const MAX_GROUPS = 1_024;
const WORD_BITS = 32;
const EXCEPTIONS = Array.from({ length: MAX_GROUPS / WORD_BITS }, (_, word) => `except${word}` as const);
const NAMES = ['leaseEndMs', 'leaseMapIndex', ...EXCEPTIONS] as const;

type LeaseNumbers = Numbers<(typeof NAMES)[number]>;

/** As the main thread reads it. */
export interface PublishedGrant {
  readonly leaseEndMs: number;
  /** The grant counts from when the map is applied up to here. */
  readonly leaseMapIndex: number;
  /** It says nothing of these groups. */
  readonly exceptGroups: readonly number[];
}

/** Shared by the two threads; at first a lease that has run out long ago. Times are `Scheduler.nowMs`, which threads share. */
export function newLeaseMemory(): SharedArrayBuffer {
  return newPublishedNumbers(NAMES);
}

export function leasePublisher(memory: SharedArrayBuffer): (grant: LeaseGrant) => void {
  const writer = new NumbersWriter(memory, NAMES);
  return ({ leaseEndMs, mapIndex, exceptGroups }) => {
    if (exceptGroups.some((group) => group >= MAX_GROUPS)) return;
    const words: Record<string, number> = Object.fromEntries(EXCEPTIONS.map((name) => [name, 0]));
    for (const group of exceptGroups) {
      const name = `except${Math.floor(group / WORD_BITS)}`;
      words[name] = (words[name] ?? 0) + 2 ** (group % WORD_BITS);
    }
    writer.publish({ ...words, leaseEndMs, leaseMapIndex: mapIndex });
  };
}

/**
 * The latest grant; the same object as long as it is the latest. One that is not usable yet, because the main thread has not
 * applied the map that far, does not end an earlier one: whoever reads keeps that.
 */
export function leaseReader(memory: SharedArrayBuffer): () => PublishedGrant {
  const reader = new NumbersReader(memory, NAMES);
  let numbers: LeaseNumbers | undefined;
  let grant: PublishedGrant = { leaseEndMs: 0, leaseMapIndex: 0, exceptGroups: [] };
  return () => {
    const latest = reader.read();
    if (latest !== numbers) {
      numbers = latest;
      const { leaseEndMs, leaseMapIndex } = latest;
      grant = { leaseEndMs, leaseMapIndex, exceptGroups: groupsIn(latest) };
    }
    return grant;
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
  /** The newest. */
  readonly readGrant: () => PublishedGrant;
  /** The clock that `leaseEndMs` is on. */
  readonly nowMs: () => number;
}

/**
 * The main thread's view of the lease that the control thread holds for this node (docs/internals/replication.md, I4). A grant comes with a map
 * index and counts from when this thread has itself applied the map that far; one that does not count yet does not end an
 * earlier one.
 *
 * It may leave groups out (I4 f): for these an earlier one goes on to its own end.
 */
export class LeaseReader {
  private readonly deps: LeaseReaderDeps;
  private mapIndex = 0;
  /** The latest end among the grants that have become usable. Never goes back: a grant is not taken back. */
  private endMs = 0;
  /** By group, of those that the grant with that end leaves out. */
  private earlierEndsMs: ReadonlyMap<number, number> = new Map();

  constructor(deps: LeaseReaderDeps) {
    this.deps = deps;
  }

  /**
   * Whether this node may answer now for what it leads in that group. Reads the clock, so it is asked after the value has been taken (I4 e).
   */
  isHeldFor(group: number): boolean {
    this.look();
    return this.endOf(group) > this.deps.nowMs();
  }

  leftMsFor(group: number): number {
    this.look();
    return Math.max(0, this.endOf(group) - this.deps.nowMs());
  }

  /** For most groups. 0: no lease. */
  get leftMs(): number {
    this.look();
    return Math.max(0, this.endMs - this.deps.nowMs());
  }

  /** The map has been applied up to `index`. */
  onMapApplied(index: number): void {
    this.mapIndex = Math.max(this.mapIndex, index);
    this.look();
  }

  /**
   * Notes the newest grant, if it counts. To be called more often than grants come: a node that is asked for nothing yet would miss those
   * that count, and find, when a change of the map makes it a primary, only one that names the change after.
   */
  look(): void {
    const { leaseEndMs, leaseMapIndex, exceptGroups } = this.deps.readGrant();
    if (leaseMapIndex > this.mapIndex || leaseEndMs <= this.endMs) return;
    this.earlierEndsMs = new Map(exceptGroups.map((group) => [group, this.endOf(group)]));
    this.endMs = leaseEndMs;
  }

  private endOf(group: number): number {
    return this.earlierEndsMs.get(group) ?? this.endMs;
  }
}
