/**
 * Tracks the changes that the shards of one parity position record, but that their bytes still lack (I111). The node's
 * queue (fold-queue.ts) has them applied by a worker, unless an access to a shard catches up first.
 */
import { assert } from '../../base/assert.js';
import type { ErasureCodec } from '../erasure/erasure-codec.js';
import { applyChange, type ChangeResult, type FoldType, type ShardChange } from './fold-job.js';
import type { DeferredChange, FoldQueue, PendingFolds } from './fold-queue.js';
import type { CachedShard } from './paging/cached-shard.js';

export interface FoldDeferral {
  readonly queue: FoldQueue;
  /** Called when deferred changes have been applied, which changes the memory of line sums and stripes. */
  onApplied(): void;
}

export interface DeferredFoldsDeps {
  readonly codec: ErasureCodec;
  readonly parityIndex: number;
  /** Without it, every change runs inline. */
  readonly deferral: FoldDeferral | undefined;
  onApplied(number: number, corrupt: readonly ShardChange[]): void;
}

export class DeferredFolds {
  private readonly deps: DeferredFoldsDeps;
  private readonly byStripe = new Map<number, PendingFolds>();

  constructor(deps: DeferredFoldsDeps) {
    this.deps = deps;
  }

  /** Counts a change to a shard of this size, and returns whether it may be deferred. */
  admit(sizeBytes: number): boolean {
    return this.deps.deferral?.queue.admit(sizeBytes) === true;
  }

  has(number: number): boolean {
    return this.byStripe.has(number);
  }

  hasPosition(number: number, position: number): boolean {
    return this.byStripe.get(number)?.deferred.some(({ change }) => change.position === position) === true;
  }

  add(number: number, shard: CachedShard, deferred: DeferredChange): void {
    const changes = this.byStripe.get(number) ?? this.begin(number, shard);
    // A write-back that is in progress lacks this change.
    shard.change();
    this.queue.add(changes, deferred);
  }

  /** `segment` is only read. */
  addUnfold(number: number, shard: CachedShard, position: number, segment: Uint8Array, checksum: number): void {
    const { bytes, unpin } = this.queue.share(segment, shard.sizeBytes);
    this.add(number, shard, { change: { type: 'unfold', position, bytes, length: segment.length, checksum }, unpin });
  }

  /** Applies the deferred changes of a shard in place, which voids a worker's result for it. */
  catchUp(number: number): void {
    this.byStripe.get(number)?.applyInline();
  }

  catchUpAll(): void {
    for (const number of this.byStripe.keys()) this.catchUp(number);
  }

  /** Forgets the changes of a shard that is dropped. */
  abandon(number: number): void {
    const changes = this.byStripe.get(number);
    if (changes !== undefined) this.queue.remove(changes);
    this.byStripe.delete(number);
  }

  runInline(type: FoldType, change: () => void): void {
    if (this.deps.deferral === undefined) change();
    else this.queue.runInline(type, change);
  }

  private get queue(): FoldQueue {
    assert(this.deps.deferral !== undefined, 'changes are deferred only with a queue');
    return this.deps.deferral.queue;
  }

  private begin(number: number, shard: CachedShard): PendingFolds {
    const { codec, parityIndex } = this.deps;
    const changes: PendingFolds = {
      deferred: [],
      parityIndex,
      shard: () => shard.change().bytes,
      applyInline: () => {
        const block = shard.change();
        block.loan?.detach();
        const results = changes.deferred.map(({ change }) =>
          this.queue.runInline(change.type, () => applyChange(codec, parityIndex, change, block.bytes)),
        );
        this.onApplied(number, results);
      },
      swapIn: (block, results) => {
        shard.replaceBlock(block);
        this.onApplied(number, results);
      },
    };
    this.byStripe.set(number, changes);
    return changes;
  }

  /** Completes the oldest deferred changes of a shard, which have these results. */
  private onApplied(number: number, results: readonly ChangeResult[]): void {
    const changes = this.byStripe.get(number);
    assert(changes !== undefined, 'I111 c: results belong to changes that are still deferred');
    const corrupt: ShardChange[] = [];
    for (const [i, { change, onLineSums }] of this.queue.remove(changes, results.length).entries()) {
      const { isIntact, lineSums } = results[i]!;
      if (lineSums !== undefined) onLineSums?.(lineSums);
      if (!isIntact) corrupt.push(change);
    }
    if (changes.deferred.length === 0) this.byStripe.delete(number);
    this.deps.onApplied(number, corrupt);
    this.deps.deferral?.onApplied();
  }
}
