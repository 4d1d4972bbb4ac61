import { beforeEach, describe, expect, it } from 'vitest';
import { finished } from '../../../../src/base/paced.js';
import { erasureCode } from '../../../../src/core/erasure/erasure-code.js';
import { ErasureCodec } from '../../../../src/core/erasure/erasure-codec.js';
import { loopKernel } from '../../../../src/core/erasure/xor-kernel.js';
import type { SegmentListing, TransferMetadata } from '../../../../src/core/replication/messages.js';
import { ShardCache } from '../../../../src/core/replication/paging/shard-cache.js';
import { ParityShards } from '../../../../src/core/replication/parity-shards.js';
import { ReusableShards } from '../../../../src/core/replication/resync/reusable-segments.js';
import { SegmentCandidates } from '../../../../src/core/replication/resync/segment-candidates.js';
import { hashBytes } from '../../../../src/core/store/segments/byte-hash.js';
import type { PartitionStore } from '../../../../src/core/store/segments/partition-store.js';
import { liveRecords, restoreSegment } from '../../../../src/core/store/segments/restore-segments.js';
import { copyOfSegment, metadataOf } from '../../../../src/core/store/segments/segment-image.js';
import { SlabPool } from '../../../../src/core/store/segments/slab-pool.js';
import { hashOfPartition } from '../../../../src/core/store/snapshot/state-hash.js';
import { SMALL_LAYOUT } from '../../store/store-fixture.js';
import { emptyPartition, recordedStore } from '../entry-fixture.js';

const KEYS = 250;

/** A store with some sealed segments, in which every third record is dead. */
function filled(): PartitionStore {
  const { store } = recordedStore();
  for (let i = 0; i < KEYS; i++) store.set(new Uint8Array([1, i]), new Uint8Array(100).fill(i), i + 1, 1);
  for (let i = 0; i < KEYS; i += 3) store.delete(new Uint8Array([1, i]), 1);
  return store.partition;
}

/** Copies the metadata of a segment as a message would, so that the store may change afterwards. */
function metadataMessage(store: PartitionStore, number: number, form: 'raw' | 'folded' = 'raw'): TransferMetadata {
  const { length } = store.table.get(number);
  const records = form === 'folded' ? liveRecords(store, number) : new Int32Array(0);
  const facts = metadataOf(store.table.get(number));
  return { type: 'transfer-facts', group: 0, position: 0, joinIndex: 1, index: 1, facts, length, records };
}

function list(
  kept: Pick<SegmentCandidates, 'onList'>,
  listed: readonly SegmentListing[],
  decide: (numbers: readonly number[]) => unknown,
): void {
  finished(
    kept.onList(listed, function* (numbers) {
      decide(numbers);
      yield;
    }),
  );
}

function decidedBy(kept: Pick<SegmentCandidates, 'onList'>, listed: readonly SegmentListing[]): readonly number[] {
  let decided: readonly number[] = [-1];
  list(kept, listed, (numbers) => (decided = numbers));
  return decided;
}

/** Returns the first sealed segment of each store. */
function firstOf(listed: readonly SegmentListing[]): SegmentListing {
  const [first] = listed;
  if (first === undefined) throw new Error('something is sealed');
  return first;
}

describe('raw segments that a data holder has kept', () => {
  let before: PartitionStore;
  let listed: readonly SegmentListing[];
  let candidates: SegmentCandidates;

  beforeEach(() => {
    before = filled();
    listed = before.sealedListings();
    expect(listed.length).toBeGreaterThan(1);
    candidates = new SegmentCandidates();
    finished(candidates.keepAll(before));
  });

  it('become the segments of another store, with the records that are live by then', () => {
    const messages = listed.map(({ number }) => metadataMessage(before, number));
    const sent = emptyPartition();
    for (const { number } of listed) restoreSegment(sent, copyOfSegment(before.table.get(number)));
    before.clear();
    expect(decidedBy(candidates, listed)).toEqual(listed.map(({ number }) => number));
    const store = emptyPartition();
    for (const message of messages) expect(candidates.restore(store, message)).toBe(true);
    expect(hashOfPartition(store)).toBe(hashOfPartition(sent));
    expect(candidates.heldBytes).toBe(0);
    expect(before.pool.blockBytes).toBe(0);
  });

  it('are discarded when they are not listed, or listed with another checksum', () => {
    const [first, second] = listed;
    if (first === undefined || second === undefined) throw new Error('two are sealed');
    expect(decidedBy(candidates, [first, { ...second, checksum: second.checksum ^ 1 }])).toEqual([first.number]);
    const held = before.pool.blockBytes;
    before.clear();
    expect(before.pool.blockBytes).toBe(candidates.heldBytes);
    expect(candidates.heldBytes).toBeLessThan(held);
  });

  it('are refused permanently when their bytes have changed', () => {
    const { number } = firstOf(listed);
    const message = metadataMessage(before, number);
    before.table.get(number).bytes[40] = 99;
    decidedBy(candidates, listed);
    expect(candidates.restore(emptyPartition(), message)).toBe(false);
    finished(candidates.keepAll(before));
    expect(decidedBy(candidates, listed)).not.toContain(number);
  });

  it('are refused when the number was reused, although the checksum is the same', () => {
    const { number } = firstOf(listed);
    const message = metadataMessage(before, number);
    decidedBy(candidates, listed);
    const again = { ...message, facts: { ...message.facts, serial: message.facts.serial + 1 } };
    expect(candidates.restore(emptyPartition(), again)).toBe(false);
  });

  it('release their memory on request', () => {
    before.clear();
    expect(before.pool.blockBytes).toBe(candidates.heldBytes);
    candidates.dropAll();
    expect(before.pool.blockBytes).toBe(0);
  });
});

describe('shards that a parity holder has kept', () => {
  const k = 2;
  let stores: readonly PartitionStore[];
  let shards: ParityShards;
  let kept: ReusableShards;

  beforeEach(() => {
    shards = new ParityShards(
      new ErasureCodec(erasureCode(k, 1), loopKernel),
      0,
      SMALL_LAYOUT,
      new ShardCache(new SlabPool()),
    );
    stores = Array.from({ length: k }, filled);
    stores.forEach((store, position) => {
      for (const { number, checksum } of store.sealedListings()) {
        const { bytes, length } = store.table.get(number);
        shards.fold(position, number, bytes.subarray(0, length), checksum);
      }
    });
    kept = new ReusableShards(shards, k);
    kept.begin();
  });

  const listOf = (position: number): readonly SegmentListing[] => stores[position]?.sealedListings() ?? [];

  it('are accepted or discarded only when all lists have arrived', () => {
    const decided: string[] = [];
    list(kept.at(0), listOf(0), (numbers) => decided.push(`0: ${numbers.length}`));
    expect(decided).toEqual([]);
    list(kept.at(1), listOf(1), (numbers) => decided.push(`1: ${numbers.length}`));
    expect(decided).toEqual([`0: ${listOf(0).length}`, `1: ${listOf(1).length}`]);
  });

  it('are kept completely or not at all', () => {
    const released = firstOf(listOf(1)).number;
    const decided: (readonly number[])[] = [];
    list(kept.at(0), listOf(0), (numbers) => decided.push(numbers));
    list(
      kept.at(1),
      listOf(1).filter(({ number }) => number !== released),
      (numbers) => decided.push(numbers),
    );
    expect(decided[0]).not.toContain(released);
    expect(decided[0]).toHaveLength(listOf(0).length - 1);
    expect(shards.contributions(released)).toEqual([]);
  });

  it('are discarded when waiting for the other lists times out', () => {
    let decided: readonly number[] | undefined;
    list(kept.at(0), listOf(0), (numbers) => (decided = numbers));
    kept.at(0).dropAll();
    expect(decided).toEqual([]);
    expect(shards.heldBytes).toBe(0);
    list(kept.at(1), listOf(1), (numbers) => (decided = [...numbers, -1]));
    expect(decided).toEqual([-1]);
  });

  it('stay when memory gets low after the decision, since they also hold later contributions', () => {
    for (const position of [0, 1]) list(kept.at(position), listOf(position), () => undefined);
    const taken = new Uint8Array(8);
    const [number, checksum] = [1 + Math.max(...listOf(1).map((listing) => listing.number)), hashBytes(taken, 8, 0)];
    shards.fold(1, number, taken, checksum);
    kept.at(0).dropAll();
    expect(shards.listings(0)).toEqual(listOf(0));
    expect(shards.listings(1)).toEqual([...listOf(1), { number, checksum }]);
  });

  it('need no keys: the tags and locations of live records describe the segment', () => {
    const primary = stores[0] ?? emptyPartition();
    for (const position of [0, 1]) list(kept.at(position), listOf(position), () => undefined);
    const folded = emptyPartition();
    for (const { number } of listOf(0)) {
      expect(kept.at(0).restore(folded, metadataMessage(primary, number, 'folded'))).toBe(true);
    }
    const raw = emptyPartition();
    const { number, checksum } = firstOf(listOf(0));
    expect(hashBytes(primary.table.get(number).bytes, primary.table.get(number).length, 0)).toBe(checksum);
    for (const listing of listOf(0)) {
      const { bytes, length } = primary.table.get(listing.number);
      restoreSegment(raw, { ...metadataOf(primary.table.get(listing.number)), bytes: bytes.slice(0, length) });
      raw.dropBytes(listing.number);
    }
    expect(hashOfPartition(folded)).toBe(hashOfPartition(raw));
    expect(folded.table.chargedBytes).toBe(raw.table.chargedBytes);
  });

  it('refuse metadata whose records differ from the live ones', () => {
    const primary = stores[0] ?? emptyPartition();
    for (const position of [0, 1]) list(kept.at(position), listOf(position), () => undefined);
    const message = metadataMessage(primary, firstOf(listOf(0)).number, 'folded');
    const short = { ...message, records: message.records.slice(2) };
    expect(kept.at(0).restore(emptyPartition(), short)).toBe(false);
  });
});
