/**
 * Decides which folds and unfolds of a node are deferred, and sends them to the worker pool in batches, one batch at a
 * time (docs/internals/replication.md, I111). Whatever the pool cannot take runs inline, so no write waits for a worker.
 */
import { copyInto } from '../../base/bytes.js';
import type { Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { type Block, clearBlock } from '../store/segments/slab-pool.js';
import type { ChangeResult, FoldJob, FoldType, ShardChange } from './fold-job.js';
import type { NodeMemory } from './memory/node-memory.js';

export interface FoldRules {
  /** A smaller shard is changed faster than it is described to a worker. */
  readonly minShardBytes: number;
  /** Writes are sustained if this much is folded and unfolded per second. Less is not worth a thread's memory. */
  readonly sustainedBytes: number;
  /** A batch is sent once it has this many bytes of segments, or after `delayMs`. */
  readonly batchBytes: number;
  readonly delayMs: number;
  /** The limit on a node's deferred segments. The new shards of a batch take about `batchBytes` more. */
  readonly maxPendingBytes: number;
}

const MIB = 1024 * 1024;
export const FOLD_RULES: FoldRules = {
  minShardBytes: MIB / 16,
  sustainedBytes: 8 * MIB,
  batchBytes: 2 * MIB,
  delayMs: 250,
  maxPendingBytes: 6 * MIB,
};

/** The rate is averaged over this time, so that a short burst starts no thread. */
const WINDOW_MS = 4_000;
/** Nothing is deferred for this long after a failure, so that a worker which cannot start is not restarted constantly. */
const PAUSE_MS = 10_000;

/** The results of each job of a batch, or why there are none. */
export type FoldOutcome = readonly (readonly ChangeResult[])[] | Error;

export interface FoldPool {
  readonly foldRules: FoldRules;
  /** Calls `onDone` later, once no thread can write to the targets any more. */
  fold(jobs: readonly FoldJob[], onDone: (outcome: FoldOutcome) => void): void;
}

export interface DeferredChange {
  readonly change: ShardChange;
  readonly unpin: () => void;
  readonly onLineSums?: (sums: Uint16Array) => void;
}

/** The deferred changes of one shard. It ends when the shard is changed in place or dropped, and is never resumed. */
export interface PendingFolds {
  /** The changes, oldest first. It is empty once nothing is pending. */
  readonly deferred: DeferredChange[];
  readonly parityIndex: number;
  /** Returns the shard without these changes. */
  shard(): Uint8Array;
  applyInline(): void;
  /** Takes ownership of a shard to which the oldest changes have been applied, with these results. */
  swapIn(shard: Block, results: readonly ChangeResult[]): void;
}

export interface FoldQueueDeps {
  readonly pool: FoldPool;
  readonly memory: Pick<NodeMemory, 'pool' | 'hasCacheSpace' | 'foldBytes'>;
  readonly scheduler: Pick<Scheduler, 'after' | 'soon' | 'nowMs'>;
  readonly metrics: Metrics;
  readonly logger: Logger;
}

interface RunningJob {
  readonly pending: PendingFolds;
  readonly target: Block;
}

export class FoldQueue {
  private readonly deps: FoldQueueDeps;
  private readonly rules: FoldRules;
  /** The shards with pending folds, oldest first. */
  private readonly waiting = new Set<PendingFolds>();
  private deferredBytes = 0;
  private running: readonly RunningJob[] = [];
  private timer: { readonly delayMs: number; readonly cancel: () => void } | undefined;
  private windowStartMs = -Infinity;
  private windowBytes = 0;
  private bytesPerSecond = 0;
  private pausedUntilMs = -Infinity;

  constructor(deps: FoldQueueDeps) {
    this.deps = deps;
    this.rules = deps.pool.foldRules;
  }

  /** The memory of the new shards that a worker is computing. */
  get targetBytes(): number {
    return this.running.reduce((sum, { target }) => sum + target.bytes.length, 0);
  }

  /** Counts a change to a shard of this size, and returns whether it may be deferred. */
  admit(sizeBytes: number): boolean {
    const { rules } = this;
    const { memory, scheduler } = this.deps;
    if (sizeBytes < rules.minShardBytes) return false;
    const nowMs = scheduler.nowMs();
    if (nowMs - this.windowStartMs >= WINDOW_MS) {
      this.bytesPerSecond = (this.windowBytes * 1_000) / (nowMs - this.windowStartMs);
      this.windowStartMs = nowMs;
      this.windowBytes = 0;
    }
    this.windowBytes += sizeBytes;
    if (this.bytesPerSecond < rules.sustainedBytes || nowMs < this.pausedUntilMs) return false;
    if (memory.foldBytes - this.targetBytes + sizeBytes > rules.maxPendingBytes) return false;
    // Each deferred segment may need a new shard.
    return memory.hasCacheSpace('new', this.deferredBytes + 2 * sizeBytes);
  }

  /** Returns a padded copy of a segment in shared memory, which only its pin retains. */
  share(segment: Uint8Array, sizeBytes: number): { readonly bytes: Uint8Array; readonly unpin: () => void } {
    const { pool } = this.deps.memory;
    const block = pool.allocate(sizeBytes);
    clearBlock(block, segment.length);
    copyInto(block.bytes, 0, segment, 0, segment.length);
    pool.pin(block);
    pool.free(block);
    return { bytes: block.bytes, unpin: () => pool.unpin(block) };
  }

  add(pending: PendingFolds, deferred: DeferredChange): void {
    pending.deferred.push(deferred);
    this.waiting.add(pending);
    this.count(deferred.change.bytes.length);
    this.schedule();
  }

  /** Removes and returns the oldest changes of a shard. Their bytes must not be used afterwards. */
  remove(pending: PendingFolds, count = Infinity): readonly DeferredChange[] {
    const removed = pending.deferred.splice(0, count);
    for (const { change, unpin } of removed) {
      this.count(-change.bytes.length);
      unpin();
    }
    if (pending.deferred.length === 0) this.waiting.delete(pending);
    return removed;
  }

  /** Runs a change on this thread, and records that in the metrics. */
  runInline<Result>(type: FoldType, work: () => Result): Result {
    const { scheduler, metrics } = this.deps;
    const startMs = scheduler.nowMs();
    const result = work();
    metrics.histogram('codecRun', { type, place: 'inline' }).observe((scheduler.nowMs() - startMs) / 1000);
    return result;
  }

  private count(bytes: number): void {
    this.deferredBytes += bytes;
    this.deps.memory.foldBytes += bytes;
  }

  private schedule(): void {
    if (this.running.length > 0 || this.waiting.size === 0) return;
    const delayMs = this.deferredBytes >= this.rules.batchBytes ? 0 : this.rules.delayMs;
    if (this.timer !== undefined && this.timer.delayMs <= delayMs) return;
    this.timer?.cancel();
    this.timer = { delayMs, cancel: this.deps.scheduler.after(delayMs, () => this.sendBatch()) };
  }

  private sendBatch(): void {
    const { pool, memory, scheduler } = this.deps;
    this.timer = undefined;
    const isWorthSending = 4 * this.deferredBytes >= this.rules.batchBytes && scheduler.nowMs() >= this.pausedUntilMs;
    const running: RunningJob[] = [];
    const jobs: FoldJob[] = [];
    let bytes = 0;
    for (const pending of this.waiting) {
      if (bytes >= this.rules.batchBytes) break;
      const { parityIndex, deferred } = pending;
      const shard = pending.shard();
      bytes += shard.length * deferred.length;
      if (isWorthSending && memory.hasCacheSpace('cached', shard.length)) {
        const target = memory.pool.allocate(shard.length);
        running.push({ pending, target });
        jobs.push({ parityIndex, shard, changes: deferred.map(({ change }) => change), target: target.bytes });
      } else pending.applyInline();
    }
    this.running = running;
    memory.foldBytes += this.targetBytes;
    if (jobs.length === 0) this.schedule();
    else pool.fold(jobs, (outcome) => scheduler.soon(() => this.onBatchDone(outcome)));
  }

  private onBatchDone(outcome: FoldOutcome): void {
    const { memory, scheduler, logger } = this.deps;
    if (outcome instanceof Error) {
      logger.warn({ reason: outcome.message }, 'the codec pool has failed; parity is updated on the main thread');
      this.pausedUntilMs = scheduler.nowMs() + PAUSE_MS;
    }
    memory.foldBytes -= this.targetBytes;
    for (const [i, { pending, target }] of this.running.entries()) {
      const results = outcome instanceof Error ? undefined : outcome[i];
      if (results !== undefined && this.waiting.has(pending)) pending.swapIn(target, results);
      else memory.pool.free(target);
    }
    this.running = [];
    this.schedule();
  }
}
