/**
 * Decides when a primary compacts stripes although memory is not short (docs/internals/storage.md). New segments take the lowest free numbers, so
 * writes fill gaps for nothing: compaction is for the gaps that the current rate of writes leaves open.
 */
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { PrimaryPartition } from '../../../core/replication/replica.js';

const CHECK_INTERVAL_MS = 3_000;
/** Cleaning opens and closes this many gaps as a matter of course while there are writes. */
const GAPS_WHILE_BUSY = 3;
/** The bytes moved per step, which takes about a millisecond. */
const STEP_BYTES = 256 * 1024;

export interface StripeCompactionDeps {
  readonly primary: PrimaryPartition;
  readonly scheduler: Scheduler;
  /** Lets `work` change the partition. `index` is 0 if nothing changed. */
  change(work: () => void): { readonly index: number };
}

/** The partition's state at the start of the current interval. */
interface IntervalStart {
  readonly atMs: number;
  readonly index: number;
  readonly opened: number;
}

export class StripeCompaction {
  private readonly deps: StripeCompactionDeps;
  private start: IntervalStart | undefined;
  /** Set while compaction is in progress. */
  private toleratedGaps: number | undefined;

  constructor(deps: StripeCompactionDeps) {
    this.deps = deps;
  }

  /** Does one step of compaction if it is due. Call it often while the partition may be changed. */
  step(): void {
    const { primary, scheduler } = this.deps;
    const start = (this.start ??= this.now());
    if (scheduler.nowMs() - start.atMs < CHECK_INTERVAL_MS || primary.memory.isReleasing) return;
    this.toleratedGaps ??= primary.lastIndex === start.index ? 0 : this.gapsForWrites(start.opened);
    const { cleaner } = primary.store;
    if (cleaner.needsCompaction(this.toleratedGaps) && this.deps.change(() => cleaner.compact(STEP_BYTES)).index > 0)
      return;
    this.toleratedGaps = undefined;
    this.start = this.now();
  }

  /** Near the memory limit, eviction keeps gaps open on purpose and compacts by itself when necessary. */
  private gapsForWrites(openedBefore: number): number {
    const { limiter, partition } = this.deps.primary.store;
    return limiter.isAmple ? GAPS_WHILE_BUSY + partition.table.opened - openedBefore : Infinity;
  }

  private now(): IntervalStart {
    const { primary, scheduler } = this.deps;
    return { atMs: scheduler.nowMs(), index: primary.lastIndex, opened: primary.store.partition.table.opened };
  }
}
