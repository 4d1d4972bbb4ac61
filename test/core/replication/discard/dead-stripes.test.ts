import { expect, it } from 'vitest';
import { erasureCode } from '../../../../src/core/erasure/erasure-code.js';
import { ErasureCodec } from '../../../../src/core/erasure/erasure-codec.js';
import { loopKernel } from '../../../../src/core/erasure/xor-kernel.js';
import { discardShards } from '../../../../src/core/replication/discard/dead-stripes.js';
import { ShardCache } from '../../../../src/core/replication/paging/shard-cache.js';
import { ParityShards } from '../../../../src/core/replication/parity-shards.js';
import type { PartitionState } from '../../../../src/core/replication/partition-state.js';
import { SlabPool } from '../../../../src/core/store/segments/slab-pool.js';
import { bytes, patterned, SMALL_LAYOUT, smallStore } from '../../store/store-fixture.js';

const STRIPE = 1;

/** A parity holder with a journal, whose partitions each log one entry per step. */
class Holder {
  readonly parity = new ParityShards(
    new ErasureCodec(erasureCode(2, 1), loopKernel),
    0,
    SMALL_LAYOUT,
    new ShardCache(new SlabPool()),
  );
  readonly states = [0, 1].map(() => {
    const segments = smallStore({});
    segments.maintenance.isPaused = true;
    return { segments, store: segments.partition, appliedIndex: 0, log: { journal: {}, durableIndex: 0 } };
  });

  seal(position: number): void {
    const state = this.states[position]!;
    state.segments.set(bytes('key'), patterned(300, position), 1, 0);
    state.segments.placement.seal('write');
    const { bytes: content, length, checksum } = state.store.table.get(STRIPE);
    this.parity.fold(position, STRIPE, content.subarray(0, length), checksum);
    state.appliedIndex++;
  }

  empty(position: number): void {
    this.states[position]!.segments.delete(bytes('key'), 0);
    this.states[position]!.appliedIndex++;
  }

  release(position: number): void {
    const state = this.states[position]!;
    const { bytes: content, length, checksum } = state.store.table.get(STRIPE);
    this.parity.unfold(position, STRIPE, content.subarray(0, length), checksum);
    state.store.release(STRIPE);
    state.appliedIndex++;
  }

  flush(position: number, index = this.states[position]!.appliedIndex): void {
    this.states[position]!.log.durableIndex = index;
  }

  ask(): number[] {
    const states = this.states as unknown as readonly PartitionState[];
    const indexes = states.map(({ appliedIndex }) => appliedIndex);
    const deps = { parity: this.parity, states, indexes, hasUnsyncedNodes: false, journal: undefined };
    return discardShards(deps, 0, STRIPE).map(({ number }) => number);
  }
}

it('a dead stripe is dropped once the entries from before its discovery are durable, although more follow', () => {
  const holder = new Holder();
  holder.seal(0);
  holder.empty(0);
  expect(holder.ask()).toEqual([]);
  holder.flush(0);
  holder.states[0]!.appliedIndex += 10;
  expect(holder.ask()).toEqual([STRIPE]);
  expect(holder.parity.count).toBe(0);
});

it('a stripe keeps its shard while the journal would restore a live segment that it has since released', () => {
  const holder = new Holder();
  holder.seal(0);
  holder.empty(0);
  expect(holder.ask()).toEqual([]);
  holder.flush(0);
  holder.seal(1);
  holder.flush(1);
  holder.empty(1);
  holder.release(1);
  expect(holder.ask()).toEqual([]);
  holder.flush(1);
  expect(holder.ask()).toEqual([STRIPE]);
});
