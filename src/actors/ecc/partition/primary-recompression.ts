/**
 * Drives recompression (store/compression/recompression.ts) at the primary of a partition. A rewrite takes memory before
 * it frees any, so it needs the members' grants like a write that does not grow. It therefore proceeds in a full cache,
 * unless it grows the data (I79).
 */
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { PrimaryPartition } from '../../../core/replication/replica.js';
import type { Recompression } from '../../../core/store/compression/recompression.js';
import type { Rewrite } from '../../../core/store/compression/record-compression.js';
import { applyRewrite, costOfRewrite } from '../../../core/store/compression/rewrite.js';
import { costOfBuckets } from '../../../core/store/write-cost.js';
import { RecompressionJob } from '../../compression/recompression-job.js';

/** A rewrite that has not been granted its memory within this time is given up. */
const GRANT_TIMEOUT_MS = 1_000;

export interface PrimaryRecompressionDeps {
  readonly primary: PrimaryPartition;
  readonly recompression: Recompression;
  readonly scheduler: Scheduler;
  /** Returns whether a transaction holds the key. Its cost was computed for the present form of the value. */
  isLocked(key: Uint8Array): boolean;
  /** Returns true at least while background work may not change the partition. */
  readonly isPassPaused: () => boolean;
  change(work: () => void): unknown;
  /** Called when there is something to send. */
  onChanged(): void;
}

export class PrimaryRecompression {
  readonly job: RecompressionJob;
  private readonly deps: PrimaryRecompressionDeps;
  /** The planned rewrites, the next one last. */
  private planned: Rewrite[] = [];
  private waitingSinceMs = Infinity;
  /**
   * The last log index when `Recompression.clearedBelow` rose. If a failover happens before it is durable, the new
   * primary may find older records.
   */
  private scannedIndex = 0;

  constructor(deps: PrimaryRecompressionDeps) {
    this.deps = deps;
    this.job = new RecompressionJob(deps.recompression, deps.scheduler, () => this.step(), deps.isPassPaused);
  }

  /**
   * No record here needs a dictionary numbered lower than this, and no later primary will find one that does (I21). 0
   * means unknown.
   */
  get clearedBelow(): number {
    return this.deps.primary.durableIndex >= this.scannedIndex ? this.deps.recompression.clearedBelow : 0;
  }

  /** Does one step, and returns whether the next one is urgent. */
  step(): boolean {
    const { primary, recompression, scheduler } = this.deps;
    const nowMs = scheduler.nowMs();
    // The store exists only once the primary serves. The first pass finds what was written before this step.
    primary.store.values.compression = recompression;
    if (this.planned.length === 0) {
      const { clearedBelow } = recompression;
      // This caches the memory sums, so it precedes `store`, which invalidates them: planning may add line sums.
      const headroomBytes = primary.memory.hasHeadroom ? Infinity : 0;
      this.planned = this.job.plan(primary.store, nowMs, headroomBytes).toReversed();
      if (recompression.clearedBelow !== clearedBelow) this.scannedIndex = primary.lastIndex;
    }
    if (this.planned.length > 0) this.deps.change(() => this.applyPlanned(nowMs));
    return this.planned.length === 0 && recompression.isUrgent;
  }

  private applyPlanned(nowMs: number): void {
    for (let next = this.planned.at(-1); next !== undefined; next = this.planned.at(-1)) {
      if (this.deps.primary.isFull) return;
      if (!this.tryApply(next, nowMs)) {
        this.waitingSinceMs = Math.min(this.waitingSinceMs, nowMs);
        if (nowMs - this.waitingSinceMs < GRANT_TIMEOUT_MS) return;
        this.deps.recompression.onRefused();
      }
      this.waitingSinceMs = Infinity;
      this.planned.pop();
    }
  }

  /** Returns false if the rewrite must wait for memory. One that is given up counts as applied. */
  private tryApply(rewrite: Rewrite, nowMs: number): boolean {
    const { store, memory } = this.deps.primary;
    if (this.deps.isLocked(rewrite.key)) {
      this.deps.recompression.onRefused();
      return true;
    }
    const cost = this.deps.recompression.isCurrent(rewrite) ? costOfRewrite(store, rewrite) : undefined;
    if (cost === undefined || (cost.growthBytes > 0 && !memory.hasHeadroom)) return true;
    const { bytes } = costOfBuckets(store, rewrite.key.length, { ...cost, records: cost.recordCount, grows: false });
    if (bytes > memory.allowanceBytes) {
      if (memory.ask(bytes, nowMs)) this.deps.onChanged();
      return false;
    }
    applyRewrite(store, rewrite);
    return true;
  }
}
