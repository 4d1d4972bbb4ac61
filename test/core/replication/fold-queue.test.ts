import { describe, expect, it } from 'vitest';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { NULL_METRICS } from '../../../src/base/metrics.js';
import { Prng } from '../../../src/base/prng.js';
import { erasureCode } from '../../../src/core/erasure/erasure-code.js';
import { ErasureCodec } from '../../../src/core/erasure/erasure-codec.js';
import { loopKernel } from '../../../src/core/erasure/xor-kernel.js';
import { runFolds } from '../../../src/core/replication/fold-job.js';
import { FoldQueue, type FoldRules } from '../../../src/core/replication/fold-queue.js';
import { ShardCache } from '../../../src/core/replication/paging/shard-cache.js';
import { ParityShards } from '../../../src/core/replication/parity-shards.js';
import { hashBytes } from '../../../src/core/store/segments/byte-hash.js';
import { STANDARD_LAYOUT } from '../../../src/core/store/segments/layout.js';
import { SlabPool } from '../../../src/core/store/segments/slab-pool.js';
import { patterned } from '../store/store-fixture.js';

const codec = new ErasureCodec(erasureCode(3, 2), loopKernel);
const SIZE = 4096;
const RULES = { minShardBytes: SIZE, sustainedBytes: 0, batchBytes: 2 * SIZE, delayMs: 1, maxPendingBytes: 5 * SIZE };
const sumOf = (bytes: Uint8Array): number => hashBytes(bytes, bytes.length, 0);

/** A parity holder whose timers and worker advance only by steps. */
class Holder {
  nowMs = 0;
  hasSpace = true;
  isWorkerDead = false;
  readonly memory = { pool: new SlabPool(), foldBytes: 0, hasCacheSpace: () => this.hasSpace };
  readonly queue: FoldQueue;
  readonly shards: ParityShards;
  private readonly tasks = new Set<() => void>();

  constructor(rules: Partial<FoldRules> = {}) {
    const { tasks, memory } = this;
    const after = (_ms: number, task: () => void): (() => void) => {
      tasks.add(task);
      return () => tasks.delete(task);
    };
    this.queue = new FoldQueue({
      memory,
      metrics: NULL_METRICS,
      logger: NULL_LOGGER,
      scheduler: { nowMs: () => this.nowMs, soon: (task) => tasks.add(task), after },
      pool: {
        foldRules: { ...RULES, ...rules },
        fold: (jobs, onDone) =>
          tasks.add(() => onDone(this.isWorkerDead ? new Error('dead') : jobs.map((job) => runFolds(codec, job)))),
      },
    });
    this.shards = new ParityShards(codec, 1, STANDARD_LAYOUT, new ShardCache(memory.pool), {
      queue: this.queue,
      onApplied: () => undefined,
    });
  }

  fold(position: number, number: number, segment: Uint8Array, checksum = sumOf(segment)): void {
    if (!this.shards.requestDeferral(number)) return this.shards.fold(position, number, segment, checksum);
    const { bytes, unpin } = this.queue.share(segment, SIZE);
    this.shards.foldLater(number, {
      change: { type: 'fold', position, bytes, length: segment.length, checksum },
      unpin,
    });
  }

  step(count = Infinity): void {
    for (const task of this.tasks) {
      if (count-- === 0) return;
      this.tasks.delete(task);
      task();
    }
  }
}

describe('deferred folds', () => {
  const [one, two] = [patterned(400, 1), patterned(SIZE, 2)];

  it('give the same shards as inline ones, within their limit, whenever the worker finishes or dies', () => {
    const [prng, holder] = [new Prng(1), new Holder()];
    const { shards, memory, queue } = holder;
    const model = new ParityShards(codec, 1, STANDARD_LAYOUT, new ShardCache(new SlabPool()));
    const folded = new Map<number, Uint8Array>();
    for (let i = 0; i < 3_000; i++) {
      const [position, number] = [prng.below(3), prng.between(1, 4)];
      const slot = 3 * number + position;
      const bytes = folded.get(slot) ?? patterned(4 * prng.between(1, SIZE / 4), i);
      if (folded.delete(slot)) for (const each of [shards, model]) each.unfold(position, number, bytes, sumOf(bytes));
      else {
        folded.set(slot, bytes);
        for (const each of [holder, model]) each.fold(position, number, bytes, sumOf(bytes));
      }
      holder.nowMs += 2_000;
      holder.isWorkerDead = prng.chance(1, 20);
      holder.step(prng.below(2));
      expect(memory.foldBytes - queue.targetBytes).toBeLessThanOrEqual(RULES.maxPendingBytes);
      if (prng.chance(1, 8)) expect(sumOf(shards.shard(number) ?? one)).toBe(sumOf(model.shard(number) ?? one));
    }
    holder.step();
    expect([memory.foldBytes, memory.pool.blockBytes]).toEqual([0, model.heldBytes]);
  });

  it('leave a corrupt segment out of the shard, and owe it', () => {
    const holder = new Holder();
    holder.fold(0, 1, one);
    const before = holder.shards.shard(1)?.slice();
    holder.fold(1, 1, two, 7);
    holder.step();
    expect(holder.shards.owed()).toEqual([{ position: 1, number: 1, checksum: 7 }]);
    expect(holder.shards.shard(1)).toEqual(before);
  });

  it('reset a shard from which a corrupt segment cannot be unfolded', () => {
    const holder = new Holder();
    holder.fold(0, 1, one);
    holder.fold(1, 1, two);
    holder.step();
    holder.shards.unfold(1, 1, patterned(SIZE, 3), sumOf(two));
    holder.step();
    expect(holder.shards.owed()).toEqual([{ position: 0, number: 1, checksum: sumOf(one) }]);
    expect(holder.memory.pool.blockBytes).toBe(0);
  });

  it('need sustained writes and free memory', () => {
    const holder = new Holder({ sustainedBytes: SIZE / 2 });
    const admitsAt = (nowMs: number): boolean => {
      holder.nowMs = nowMs;
      return holder.queue.admit(SIZE);
    };
    expect([0, 500, 4_000].map(admitsAt)).toEqual([false, false, true]);
    holder.hasSpace = false;
    expect(admitsAt(4_500)).toBe(false);
    holder.hasSpace = true;
    expect([4_600, 20_000].map(admitsAt)).toEqual([true, false]);
  });
});
