/**
 * Makes a returning node's share of the data fit under its memory limit, if the policy allows eviction
 * (docs/internals/storage.md). An acting primary stores a partition only as parity, so partitions can
 * outgrow their absent holder, which could then never resync.
 *
 * A learner knows from the segment lists what it will need, before the segments arrive. While that does not fit, it
 * reports `full` to the primaries of its largest shard positions, which evict, and `relieving` to the others. Both
 * pause their streams. If the deficit stops falling, the streams continue, and the resync backs off when memory runs
 * out (recovery/resync-backoff.ts). So does a node whose limit is far too low, which is a mistake that must not empty
 * the cache.
 *
 * A node that only adds a few positions to its others shrinks those instead. It pauses the streams until it has freed
 * the memory for what they can have in flight.
 *
 * It is pure: time is an argument.
 */

/** What a learner needs for one shard position. */
export interface ResyncNeed {
  /** The memory that the segments still to come will take. */
  readonly awaitedBytes: number;
  /** The memory of the position once they have arrived. */
  readonly finalBytes: number;
  /** The incomplete partition with the most segments. Only its evictions are sure to shrink the position. */
  readonly longest: object;
}

export interface ResyncSpaceDeps {
  readonly needs: () => readonly ResyncNeed[];
  /** Returns how much must be evicted so that another `bytes` fit. */
  readonly deficitFor: (bytes: number) => number;
  /** Returns the most that all primaries together send ahead of the acknowledgements. */
  readonly windowBytes: () => number;
  /** Has this node reclaim memory until another `bytes` fit. */
  readonly reclaimFor: (bytes: number) => void;
  /** Withdraws that request. */
  readonly stopReclaiming: () => void;
  readonly memory: { readonly limitBytes: number; readonly heldBytes: number; readonly deferredBytes: number };
}

/** Positions with at least this fraction of the largest one's memory evict. */
const EVICTING_SHARE = 1 / 2;
/** How long the streams stay paused after the deficit last fell. */
const MAX_WAIT_MS = 3_000;
/** How long a deficit must last before anything is evicted. The node drops its retained copies meanwhile. */
const CONFIRM_MS = 100;
/** The largest deficit as a multiple of the limit. Each survivor can fill up with the absent node's partitions. */
const MAX_DEFICIT_LIMITS = 1.5;

interface Plan {
  readonly deficitBytes: number;
  readonly evicting: ReadonlySet<object>;
  /** The memory that this node frees itself. */
  readonly ownBytes?: number;
}

const NO_EVICTION: Plan = { deficitBytes: 0, evicting: new Set() };

export class ResyncSpace {
  /** Raises a limit that the operator has not chosen, which must never cost data. Returns whether it has. */
  tryRaiseLimit: () => boolean = () => false;
  private readonly deps: ResyncSpaceDeps;
  /** Cached, because it visits all groups. */
  private plan: Plan | undefined;
  private lowest: { readonly deficitBytes: number; readonly sinceMs: number } | undefined;
  private isStalled = false;
  private deficitSinceMs: number | undefined;
  private isConfirmed = false;
  private isReclaiming = false;
  /** Set until the attempt ends, because the need seems to shrink as its streams run out of memory. */
  private isInfeasible = false;
  /** Set until the node is in sync, because the last position of a returning node looks like an added one. */
  private isReturning = false;

  constructor(deps: ResyncSpaceDeps) {
    this.deps = deps;
  }

  /** Whether the resync waits for memory. */
  get isWaiting(): boolean {
    return !this.isStalled && this.current.deficitBytes > 0;
  }

  /** Whether segments are still to come, or the node still frees memory for them. */
  get isActive(): boolean {
    return this.isReclaiming || this.deps.needs().length > 0;
  }

  /** The deficit for which primaries evict, or 0. */
  get evictingBytes(): number {
    return this.isWaiting && this.isConfirmed && this.current.evicting.size > 0 ? this.current.deficitBytes : 0;
  }

  /** Returns the pressure that an incomplete partition reports to its primary. */
  pressureOf(partition: object): 'none' | 'relieving' | 'full' {
    if (!this.isWaiting) return 'none';
    return this.isConfirmed && this.current.evicting.has(partition) ? 'full' : 'relieving';
  }

  /** Called when a stream has begun or a segment has been released. */
  onNeedChanged(): void {
    this.plan = undefined;
  }

  onInSync(): void {
    this.isReturning = false;
  }

  /** Call it several times a second. */
  reevaluate(nowMs: number): void {
    this.plan = undefined;
    const { deficitBytes, ownBytes } = this.current;
    if (deficitBytes === 0) this.lowest = undefined;
    else if (deficitBytes < (this.lowest?.deficitBytes ?? Infinity)) this.lowest = { deficitBytes, sinceMs: nowMs };
    this.deficitSinceMs = deficitBytes === 0 ? undefined : (this.deficitSinceMs ?? nowMs);
    this.isConfirmed = nowMs - (this.deficitSinceMs ?? nowMs) >= CONFIRM_MS;
    this.isStalled = this.lowest !== undefined && nowMs - this.lowest.sinceMs >= MAX_WAIT_MS;
    const wasReclaiming = this.isReclaiming;
    this.isReclaiming = ownBytes !== undefined && this.isWaiting && this.isConfirmed;
    if (this.isReclaiming) this.deps.reclaimFor(ownBytes ?? 0);
    // The segments are about to take that memory, and the node would then evict to free it a second time (I130).
    else if (wasReclaiming) this.deps.stopReclaiming();
  }

  private get current(): Plan {
    return (this.plan ??= this.newPlan());
  }

  private newPlan(): Plan {
    const needs = this.deps.needs().filter(({ awaitedBytes }) => awaitedBytes > 0);
    const { memory } = this.deps;
    this.isInfeasible &&= needs.length > 0;
    const isAdding = !this.isReturning && needs.reduce((sum, need) => sum + need.finalBytes, 0) < memory.heldBytes / 2;
    if (needs.length === 0) return NO_EVICTION;
    const awaitedBytes = needs.reduce((sum, need) => sum + need.awaitedBytes, 0);
    const { deferredBytes } = memory;
    // I151: nothing is evicted for a deficit that cleaning on this node can end.
    if (isAdding || (deferredBytes > 0 && this.deps.deficitFor(awaitedBytes) <= deferredBytes)) {
      const ownBytes = Math.min(awaitedBytes, this.deps.windowBytes());
      return { ...NO_EVICTION, deficitBytes: this.deps.deficitFor(ownBytes), ownBytes };
    }
    let deficitBytes = this.deps.deficitFor(awaitedBytes);
    while (deficitBytes > 0 && this.tryRaiseLimit()) deficitBytes = this.deps.deficitFor(awaitedBytes);
    this.isInfeasible ||= deficitBytes > MAX_DEFICIT_LIMITS * memory.limitBytes;
    this.isReturning = !this.isInfeasible;
    if (this.isInfeasible) return NO_EVICTION;
    const minBytes = EVICTING_SHARE * Math.max(...needs.map(({ finalBytes }) => finalBytes));
    const largest = needs.filter(({ finalBytes }) => finalBytes >= minBytes);
    return { deficitBytes, evicting: new Set(largest.map(({ longest }) => longest)) };
  }
}
