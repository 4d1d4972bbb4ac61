/**
 * Caches the memory that one group of a node holds and has granted, excluding blocks of the pool. The sums are needed
 * several times per request, and adding them up over all partitions takes longer than the request itself. Each group
 * therefore caches its own until something in it may have changed.
 *
 * Rule: a sum is cached only while no change to the group is in progress. It is invalidated when the next change
 * begins, or when one of the group's stores is handed to a caller.
 */
export interface MemorySums {
  readonly heldBytes: number;
  /** The memory promised for open segments to grow and for entries to arrive and be applied. */
  readonly reservedBytes: number;
  /** The part of both that is freed without reclamation: log entries, and what only a resync needs. */
  readonly transientBytes?: number;
  /** The part of that which is in backlogs. */
  readonly backlogBytes?: number;
  /** The live records of the partition. For parity it is those of the largest one, whose length the shards have. */
  readonly liveBytes?: number;
  /** The same for the dead records. */
  readonly deadBytes?: number;
  /** Both together, and for parity with the gaps between segments. */
  readonly writtenBytes?: number;
}

export class MemorySumsCache {
  private readonly count: () => MemorySums;
  /** The cached sums. Read-only for other classes. */
  cached: MemorySums | undefined;
  /** The nesting depth of the changes in progress. */
  private inProgress = 0;

  constructor(count: () => MemorySums) {
    this.count = count;
  }

  get now(): MemorySums {
    if (this.cached !== undefined) return this.cached;
    const sums = this.count();
    if (this.inProgress === 0) this.cached = sums;
    return sums;
  }

  /** Whether the cached sums are accurate, for invariant checks. */
  get isAccurate(): boolean {
    const { cached } = this;
    if (cached === undefined) return true;
    const { heldBytes, reservedBytes } = this.count();
    return cached.heldBytes === heldBytes && cached.reservedBytes === reservedBytes;
  }

  /** Between two calls into the group, this means that an exception has interrupted a change. */
  get isChanging(): boolean {
    return this.inProgress > 0;
  }

  /** Invalidates the cache at the start of a change. */
  begin(): void {
    this.inProgress++;
    this.cached = undefined;
  }

  end(): void {
    this.inProgress--;
  }

  /**
   * Invalidates the cache because a caller has a reference through which it may change the group in this event-loop
   * iteration.
   */
  invalidate(): void {
    this.cached = undefined;
  }
}
