import { expect, onTestFinished, test } from 'vitest';
import { ByteReader } from '../../../../src/base/byte-reader.js';
import { ByteWriter } from '../../../../src/base/byte-writer.js';
import { fromLatin1 } from '../../../../src/base/bytes.js';
import { erasureCode } from '../../../../src/core/erasure/erasure-code.js';
import { ErasureCodec } from '../../../../src/core/erasure/erasure-codec.js';
import { loopKernel } from '../../../../src/core/erasure/xor-kernel.js';
import { decodeImage } from '../../../../src/core/replication/codecs/image-codec.js';
import { cutImage, encodeImage, type ImageCut } from '../../../../src/core/replication/codecs/image-writer.js';
import type { DetachedShards } from '../../../../src/core/replication/detached-shards.js';
import { ShardCache } from '../../../../src/core/replication/paging/shard-cache.js';
import { ParityShards } from '../../../../src/core/replication/parity-shards.js';
import { EntryList } from '../../../../src/core/store/index/entry-list.js';
import { IndexBucket } from '../../../../src/core/store/index/index-bucket.js';
import { seedOfCluster, SipKeyHash } from '../../../../src/core/store/index/key-hash.js';
import { MAX_SEGMENTS, SegmentLayout } from '../../../../src/core/store/segments/layout.js';
import { PartitionStore } from '../../../../src/core/store/segments/partition-store.js';
import { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { SegmentTable } from '../../../../src/core/store/segments/segment-table.js';
import { SlabPool } from '../../../../src/core/store/segments/slab-pool.js';
import { hashOfPartition } from '../../../../src/core/store/snapshot/state-hash.js';
import { imageIn, sourceOf } from '../../../support/images.js';
import { withNewestFormats } from '../../../support/newest-formats.js';
import { someImage } from '../some-images.js';

const IMAGE = someImage();
const layout = new SegmentLayout([{ count: MAX_SEGMENTS, bytes: 4096 }]);
const keyOf = (n: number): Uint8Array => fromLatin1(`key:${n}`);
const VALUE = new Uint8Array(200).fill(7);

function filledStore(keys: number): SegmentStore {
  const hash = new SipKeyHash(seedOfCluster(IMAGE.clusterId));
  const partition = new PartitionStore(new SlabPool(), layout, hash);
  const store = withNewestFormats(new SegmentStore({ hash, partition, maxKeyBytes: 64 }));
  for (let n = 0; n < keys; n++) store.set(keyOf(n), VALUE, n + 1, 1);
  return store;
}

function segmentOf({ table }: PartitionStore, number: number): [number, Uint8Array, number] {
  const { bytes, length, checksum } = table.get(number);
  return [number, bytes.subarray(0, length), checksum];
}

function parityOf(store: PartitionStore): ParityShards {
  const parity = new ParityShards(
    new ErasureCodec(erasureCode(2, 1), loopKernel),
    0,
    layout,
    new ShardCache(store.pool),
  );
  for (const { number } of store.sealedListings()) parity.fold(0, ...segmentOf(store, number));
  return parity;
}

function cutOf(store: PartitionStore, parity?: ParityShards): ImageCut {
  return cutImage(IMAGE, { incarnation: 1, serial: 1 }, { partitions: [{ ...IMAGE.partitions[0]!, store }], parity });
}

function writeAndRead({ pieces }: ImageCut, betweenPieces: () => void): ReturnType<typeof imageIn> {
  const taken: Uint8Array[] = [];
  for (const piece of pieces) {
    taken.push(piece.slice());
    betweenPieces();
  }
  return imageIn(Buffer.concat(taken), { pool: new SlabPool(), layout });
}

test('an image has the state at its cut, although keys change and segment numbers are reused meanwhile', () => {
  const store = filledStore(10_000);
  const { partition } = store;
  const before = hashOfPartition(partition);
  let n = 10_000;
  const image = writeAndRead(cutOf(partition), () => {
    for (let left = 200; left > 0 && n > 0; left--) {
      if (--n % 3 === 0) store.delete(keyOf(n), 1);
      else store.set(keyOf(n), VALUE, 30_000 - n, 1);
    }
    for (const { number, state, liveBytes } of partition.table.all())
      if (state === 'sealed' && liveBytes === 0) partition.release(number);
  });
  expect(partition.table.opened).toBeGreaterThan(partition.table.limit);
  expect([image.damaged, hashOfPartition(image.partitions[0]!.store)]).toEqual([0, before]);
});

test('an image has the parity shards at its cut', () => {
  const { partition } = filledStore(500);
  const parity = parityOf(partition);
  const listed = ({ shards, owed }: DetachedShards): unknown => [
    new Map(shards.map(({ shard, contributions }) => [shard.number, [shard.block!.bytes.join(), contributions]])),
    owed,
  ];
  parity.unfold(0, ...segmentOf(partition, 4));
  const before = listed(parity.all());
  const cut = cutOf(partition, parity);
  parity.fold(1, ...segmentOf(partition, 1));
  parity.unfold(0, ...segmentOf(partition, 2));
  parity.reset(3);
  parity.fold(0, ...segmentOf(partition, 4));
  let number = 4;
  expect(listed(writeAndRead(cut, () => parity.reset(++number)).parity)).toEqual(before);
});

test('an abandoned cut stops following its store', () => {
  const { partition } = filledStore(500);
  const parity = parityOf(partition);
  cutOf(partition, parity).end();
  expect([partition.index, partition.table, parity].filter(({ lazyCopy }) => lazyCopy !== undefined)).toEqual([]);
});

/** Counts the calls of all methods of the classes through which segments, shards and index entries pass. */
function countCalls(): { calls: number } {
  const counter = { calls: 0 };
  for (const { prototype } of [ByteReader, ByteWriter, EntryList, IndexBucket, SegmentTable, ParityShards]) {
    const descriptors: PropertyDescriptorMap = Object.getOwnPropertyDescriptors(prototype);
    onTestFinished(() => void Object.defineProperties(prototype, descriptors));
    for (const [name, descriptor] of Object.entries(descriptors)) {
      const method: unknown = descriptor.value;
      if (typeof method !== 'function' || name === 'constructor') continue;
      Object.defineProperty(prototype, name, {
        value(this: unknown, ...args: unknown[]): unknown {
          counter.calls++;
          return Reflect.apply(method, this, args);
        },
      });
    }
  }
  return counter;
}

test('I145: no step of a checkpoint, a save or a load visits all segments or keys', () => {
  const { partition: store } = filledStore(200_000);
  const parity = parityOf(store);
  const image = { ...IMAGE, partitions: [{ ...IMAGE.partitions[0]!, store }], parity: parity.all() };
  const file = Buffer.concat([...encodeImage(image)]);
  expect(parity.count).toBeGreaterThan(10_000);
  const counter = countCalls();
  const largestStep = (steps: Iterable<unknown>): number => {
    let largest = (counter.calls = 0);
    for (const _ of steps) [largest, counter.calls] = [Math.max(largest, counter.calls), 0];
    return Math.max(largest, counter.calls);
  };
  const { pieces } = cutOf(store, parity);
  expect(counter.calls).toBeLessThan(50);
  for (const steps of [pieces, encodeImage(image), decodeImage(sourceOf(file), { pool: new SlabPool(), layout })])
    expect(largestStep(steps)).toBeLessThan(35_000);
});
