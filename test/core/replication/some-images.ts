/** Provides a sample image with content of every kind, which no real shard position has, and a similar journal. */
import { ByteWriter } from '../../../src/base/byte-writer.js';
import { EMPTY_HEADER } from '../../../src/core/replication/codecs/entry-codec.js';
import { type JournalRecord, writeRecord } from '../../../src/core/replication/codecs/journal-codec.js';
import type { GroupImage } from '../../../src/core/replication/group-image.js';
import { CachedShard } from '../../../src/core/replication/paging/cached-shard.js';
import { ShardCache } from '../../../src/core/replication/paging/shard-cache.js';
import { SegmentCandidates } from '../../../src/core/replication/resync/segment-candidates.js';
import { seedOfCluster, SipKeyHash } from '../../../src/core/store/index/key-hash.js';
import { incarnationOf } from '../cluster/some-maps.js';
import { CLUSTER } from '../cluster/some-members.js';
import { SMALL_LAYOUT } from '../store/store-fixture.js';
import { recordedStore } from './entry-fixture.js';

export function someImage(): GroupImage {
  const { store } = recordedStore({ hash: new SipKeyHash(seedOfCluster(CLUSTER)) });
  for (let i = 0; i < 150; i++) store.set(Uint8Array.of(1, i), new Uint8Array(100).fill(i), i + 1, 1);
  for (let i = 0; i < 150; i += 30) store.delete(Uint8Array.of(1, i), 1);
  store.set(Uint8Array.of(2), new Uint8Array(300), 151, 1);
  store.setExpiry(Uint8Array.of(2), 9_000, 1);
  const { partition } = store;
  partition.dropBytes(1);
  const retained = new SegmentCandidates();
  for (const segment of partition.table.all()) retained.keep(segment);
  const block = partition.pool.allocate(SMALL_LAYOUT.sizeBytes(1));
  block.bytes.fill(7);
  const shard = new CachedShard(new ShardCache(partition.pool), 1, block.bytes.length, { block, stored: undefined });
  const entries = [{ index: 201, epoch: 4, bytes: Uint8Array.of(1, 2, 3) }];
  return {
    clusterId: CLUSTER,
    nodeId: incarnationOf(1).nodeId,
    mapIndex: 17,
    history: { lossGeneration: 2, droppedDictionaries: 300 },
    group: 3,
    shardPosition: 1,
    logStarts: [0, 2 ** 24],
    incarnations: [incarnationOf(1).incarnation, incarnationOf(1, 2).incarnation],
    partitions: [{ position: 1, store: partition, appliedIndex: 200, appliedEpoch: 3, header: EMPTY_HEADER, entries }],
    parity: {
      shards: [{ shard, contributions: [{ position: 0, checksum: -5 }] }],
      owed: [{ position: 1, number: 2, checksum: 9 }],
    },
    retained,
  };
}

export const SOME_RECORDS: readonly JournalRecord[] = [
  { type: 'head', m: 2, previousBytes: 300 },
  {
    type: 'incarnations',
    mapIndex: 9,
    incarnations: [1, 2].map((each) => ({ incarnation: incarnationOf(1, each).incarnation, isWhole: each > 1 })),
  },
  {
    type: 'begin',
    head: {
      clusterId: CLUSTER,
      nodeId: incarnationOf(1).nodeId,
      mapIndex: 17,
      group: 3,
      shardPosition: 1,
      logStarts: [0, 5],
    },
  },
  { type: 'entry', group: 3, position: 1, entry: { index: 6, epoch: 4, bytes: Uint8Array.of(1, 2, 3) } },
  { type: 'durable', group: 3, position: 1, index: 6 },
  { type: 'cut', group: 3, name: { incarnation: 2, serial: 1 } },
  { type: 'history', group: 3, history: { lossGeneration: 2, droppedDictionaries: 300 } },
  { type: 'revoke', group: 3 },
];

export function someRecords(): Uint8Array {
  const writer = new ByteWriter();
  for (const record of SOME_RECORDS) writeRecord(writer, record);
  return writer.finish();
}
