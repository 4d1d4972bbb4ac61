/**
 * Mixes plugs with every other way of moving and removing records, in entries of up to hundreds of commands. A segment
 * is then emptied, plugged and released within one entry, which the clients of a simulated cluster hardly cause (I156).
 */
import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.js';
import { ShardCache } from '../../../src/core/replication/paging/shard-cache.js';
import { ParityFolds } from '../../../src/core/replication/parity-folds.js';
import { ParityShards } from '../../../src/core/replication/parity-shards.js';
import { applierTo } from '../../../src/core/replication/partition-state.js';
import { undoEntry } from '../../../src/core/replication/undo-entry.js';
import type { EvictionPolicy } from '../../../src/core/store/reclaim/eviction-policy.js';
import { lineSumsOf } from '../../../src/core/store/segments/line-sums.js';
import { RecordView } from '../../../src/core/store/segments/record.js';
import type { SegmentStore } from '../../../src/core/store/segments/segment-store.js';
import { hashOfPartition } from '../../../src/core/store/snapshot/state-hash.js';
import { codecOf } from '../../simulator/ecc/codecs.js';
import { runs } from '../../support/effort.js';
import { seedsOf } from '../../support/seeds.js';
import { bytes, patterned, SMALL_LAYOUT } from '../store/store-fixture.js';
import { apply, emptyPartition, recordedStore } from './entry-fixture.js';

const KEYS = 300;
const STEPS = 3_000;
const [RUN_PIECES, PIECE_BYTES] = [4, 600];
const CODEC = codecOf(2, 2);
const PARITY_INDEX = 1;

const keyOf = (number: number): Uint8Array => bytes(`key-${number}`);

interface Stored {
  readonly value: Uint8Array;
  readonly expiresAtMs: number;
}

class Partition {
  plugs = 0;
  private readonly prng: Prng;
  private readonly recorded: ReturnType<typeof recordedStore>;
  private readonly dataHolder = emptyPartition();
  private readonly parityHolder = emptyPartition();
  private readonly shards = new ParityShards(CODEC, PARITY_INDEX, SMALL_LAYOUT, new ShardCache(this.parityHolder.pool));
  private readonly model = new Map<number, Stored>();
  private readonly evicts: boolean;
  private run: { readonly run: ReturnType<SegmentStore['beginRun']>; pieces: number } | undefined;
  private version = 0;
  private nowMs = 1;

  constructor(seed: number) {
    const prng = (this.prng = new Prng(seed));
    const policy = prng.pick<EvictionPolicy>(['noeviction', 'noeviction', 'lru', 'volatile-lru', 'ttl']);
    this.evicts = policy !== 'noeviction';
    this.recorded = recordedStore({ cleansWhenIdle: true, maxEntryBytes: prng.pick([2_000, 1 << 20, 1 << 20]) });
    this.recorded.store.partition.verifiesBytes = true;
    this.recorded.store.limiter.share({
      policy,
      mayPlug: true,
      isTight: prng.chance(1, 3),
      isAmple: prng.chance(1, 2),
      mayClean: true,
      isReleasing: false,
      // A refusal leaves a segment partly emptied.
      mayOpenForMoves: () => prng.chance(3, 4),
      frees: () => true,
      isShared: () => false,
    });
  }

  step(): void {
    const { prng, model } = this;
    const { store } = this.recorded;
    const key = prng.below(KEYS);
    const expiresAtMs = prng.chance(1, 3) ? this.nowMs + prng.between(1, 2_000) : 0;
    const kind = prng.below(100);
    if (kind < 65) {
      const value = patterned(prng.chance(1, 100) ? 9_000 : prng.below(600), ++this.version);
      store.set(keyOf(key), value, this.version, this.nowMs, expiresAtMs);
      model.set(key, { value, expiresAtMs });
    } else if (kind < 75) {
      const value = model.get(key)?.value;
      if (store.setExpiry(keyOf(key), expiresAtMs, this.nowMs) && value) model.set(key, { value, expiresAtMs });
    } else if (kind < 80) {
      store.delete(keyOf(key), this.nowMs);
      model.delete(key);
    } else if (kind < 90) store.touch(keyOf(key));
    else if (kind < 94) store.tick((this.nowMs += prng.below(20)), prng.below(2_000));
    else this.reclaim();
  }

  private reclaim(): void {
    const { prng } = this;
    const { store } = this.recorded;
    const { cleaner, allocator, partition } = store;
    prng.pick<() => unknown>([
      () => cleaner.empty(prng.below(partition.table.limit)),
      () => this.thinOutAndEmpty(),
      () => this.continueRun(),
      () => cleaner.compact(1),
      () => cleaner.reclaim(1, 1 / 32),
      () => cleaner.vacateOpen(1),
      () => allocator.evictBytes(prng.between(1, 1_000), true),
      () => prng.chance(1, 8) && this.flushIncrementally(),
    ])();
  }

  /** Moves half of a segment's records, as eviction spares them, and empties it after it may have become a target. */
  private thinOutAndEmpty(): void {
    const { cleaner, partition } = this.recorded.store;
    const sealed = [...partition.table.all()].filter(({ isCleanable }) => isCleanable);
    if (sealed.length === 0) return;
    const segment = this.prng.pick(sealed);
    const view = new RecordView();
    for (let offset = 0; offset < segment.length / 2; offset += view.sizeBytes) {
      segment.read(offset, view);
      if (segment.isLive(offset)) cleaner.moveRecord(segment, offset, view);
    }
    cleaner.empty(sealed.reduce((a, b) => (b === segment || a.liveBytes < b.liveBytes ? a : b)).number);
    cleaner.empty(segment.number);
  }

  /** Writes a value in pieces, whose fragments have no head while other steps move them. */
  private continueRun(): void {
    const { store } = this.recorded;
    const value = patterned(RUN_PIECES * PIECE_BYTES, 1);
    this.run ??= { run: store.beginRun(keyOf(0), value.length, this.nowMs), pieces: 0 };
    const { run } = this.run;
    const from = this.run.pieces++ * PIECE_BYTES;
    store.addToRun(run, value.subarray(from, from + PIECE_BYTES));
    if (this.run.pieces < RUN_PIECES) return;
    this.run = undefined;
    if (this.prng.chance(1, 2)) return store.dropRun(run);
    store.setRun(run, ++this.version, this.nowMs, 0);
    this.model.set(0, { value, expiresAtMs: 0 });
  }

  private flushIncrementally(): void {
    this.recorded.store.flush(++this.version);
    this.model.clear();
  }

  commit(): void {
    const { store, recorder } = this.recorded;
    const { partition } = store;
    const applier = applierTo(this.parityHolder, new ParityFolds(this.shards, 0), new Set());
    for (const entry of recorder.takeEntry()) {
      apply(this.dataHolder, entry, { onPlugged: () => this.plugs++ });
      applier.apply(entry);
    }
    for (const number of partition.releasingNumbers()) partition.finishRelease(number);
    partition.predecessors.clear();
  }

  rollBack(): void {
    const { store, recorder } = this.recorded;
    for (const entry of recorder.takeEntry().toReversed()) undoEntry(store.partition, entry);
  }

  /** Compares the indexes, the bytes, the shards and the line sums of all members. */
  expectEqualMembers(): void {
    const { partition } = this.recorded.store;
    expect([this.dataHolder, this.parityHolder].map((each) => hashOfPartition(each))).toEqual(
      Array(2).fill(hashOfPartition(partition)),
    );
    expect([partition.table.droppedCount, this.dataHolder.table.droppedCount, this.shards.owed().length]).toEqual([
      0, 0, 0,
    ]);
    expect(partition.pool.lingeringBytes).toBe(0);
    for (const segment of partition.table.all()) {
      const { number, length, sizeBytes, state } = segment;
      const content = segment.bytes.subarray(0, length);
      expect(this.dataHolder.table.get(number).bytes.subarray(0, length)).toEqual(content);
      if (state !== 'sealed') continue;
      const [padded, shard] = [new Uint8Array(sizeBytes), new Uint8Array(sizeBytes)];
      padded.set(content);
      CODEC.fold(0, padded, PARITY_INDEX, shard);
      expect(this.shards.shard(number)).toEqual(shard);
      expect(this.parityHolder.table.get(number).lineSums).toEqual(lineSumsOf(content));
    }
  }

  /** Lets the expirer finish first, which must find every expired and flushed key without a request. */
  expectValues(): void {
    const { store } = this.recorded;
    for (let i = 0; i < 5; i++) store.tick(this.nowMs, 1 << 24);
    const { keyCount } = store.values;
    let found = 0;
    for (let key = 0; key < KEYS; key++) {
      const stored = this.model.get(key);
      const expected = stored && (stored.expiresAtMs || Infinity) > this.nowMs ? stored : undefined;
      const isHit = store.lookUp(keyOf(key), this.nowMs) === 'hit';
      if (!isHit && this.evicts) continue;
      found += Number(isHit);
      expect(isHit ? { value: store.entry.value(), expiresAtMs: store.entry.expiresAtMs } : undefined).toEqual(
        expected,
      );
    }
    expect(keyCount).toBe(found);
  }
}

test('members follow long entries with plugs, and their primary can roll them back', () => {
  const seeds = seedsOf(runs(40));
  let plugs = 0;
  for (const seed of seeds) {
    const partition = new Partition(seed);
    const prng = new Prng(seed).fork();
    const stepsPerCommit = prng.pick([3, 30, 300]);
    for (let step = 0; step < STEPS; step++) {
      partition.step();
      if (prng.chance(1, stepsPerCommit)) partition.commit();
      if (step % 500 === 0) partition.expectValues();
    }
    partition.expectValues();
    partition.commit();
    partition.expectEqualMembers();
    for (let step = prng.between(1, 400); step > 0; step--) partition.step();
    partition.rollBack();
    partition.expectEqualMembers();
    plugs += partition.plugs;
  }
  expect(plugs).toBeGreaterThan(100 * seeds.length);
});
