/**
 * Defines and decodes the file of a group image, which image-writer.ts encodes. This is an on-disk format, so any change
 * needs a new format number. Integers are varints, and a list is its length followed by its items.
 *
 *   file      := frame(head) partition* batches* frame(contents) block*
 *   frame     := length(4 bytes) hash(4 bytes) payload, padded to a multiple of 8
 *   head      := format(1 byte) clusterId nodeId mapIndex group position logStart* incarnation* (cutIncarnation cutSerial)? numberOfPartitions
 *                lossGeneration droppedDictionaries [1 (number bytes isZstandard(1 byte))*]   the dictionaries from cluster version 11
 *   partition := frame(begin (epoch entry)* ages) frame(facts isRaw(1 byte) [1 line-sums])*   as sent to a learner (transfer-codec.ts); facts of each sealed segment
 *   ages      := a list of reclaim/segment-use.ts without counts, from release 0.8.0 on
 *   batches   := frame(count) frame(name reservedBytes bytes)*        the notes of staged batches, for each partition; formats 3 and 4
 *   contents  := kept:(number serial length checksum)* shards:(number hash (position checksum)*)* owed:(position number checksum)* [stored]
 *   stored    := (number file slot hash (position checksum)* blockHash?)*   the shards in parity files, from cluster version 17
 *   block     := the bytes of each raw segment, each kept one, each shard and each block of a stored shard, in that order
 *
 * The frames hold the metadata, and the file is unusable if one of them is lost. Blocks make up nearly all of the file
 * and are independent: a damaged or truncated block is skipped, and is rebuilt from parity like one corrupted in
 * memory.
 */
import { readList, readListPaced, ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { EMPTY_BYTES, toLatin1 } from '../../../base/bytes.js';
import { type Incarnation, isClusterId } from '../../../base/ids.js';
import { forEachSlice, type Paced } from '../../../base/paced.js';
import { readDictionaryList } from '../../cluster/dictionaries/dictionary-codec.js';
import { readFormat, readIncarnation, readNodeId, writeList, writeText } from '../../cluster/field-codec.js';
import { EntryList } from '../../store/index/entry-list.js';
import { HashIndex } from '../../store/index/hash-index.js';
import { seedOfCluster, SipKeyHash } from '../../store/index/key-hash.js';
import { adoptUse, readSegmentUse } from '../../store/reclaim/segment-use.js';
import { hashBytes } from '../../store/segments/byte-hash.js';
import type { SegmentLayout } from '../../store/segments/layout.js';
import { PartitionStore } from '../../store/segments/partition-store.js';
import { beginTransfer, restoreFolded, restoreSegment } from '../../store/segments/restore-segments.js';
import type { SlabPool } from '../../store/segments/slab-pool.js';
import type { DetachedShard } from '../detached-shards.js';
import { freeImage, type GroupImage, type ImageHead, type PartitionImage } from '../group-image.js';
import { readHistory } from '../image-history.js';
import type { Contribution } from '../messages.js';
import type { MissingSegment } from '../owed-segments.js';
import { CachedShard } from '../paging/cached-shard.js';
import { ShardCache } from '../paging/shard-cache.js';
import type { StoredCopy } from '../paging/shard-slots.js';
import { SegmentCandidates } from '../resync/segment-candidates.js';
import { decodeHeader } from './entry-codec.js';
import { readBeginPaced, readMetadata, readLineSums } from './transfer-codec.js';

export const FORMAT = 1;
/**
 * A format with the same layout, which indicates that the node had handed the group over. It is written from cluster
 * version 7 on.
 */
export const FORMAT_OF_DEPARTED = 2;
/** It is added to either format if the image has staged batches, which need cluster version 10. */
export const WITH_BATCHES = 2;
export const FRAME_HEAD_BYTES = 8;
const AGES_PER_STEP = 64;

export function writeHead(writer: ByteWriter, head: ImageHead): void {
  writer.lengthAndBytes(new TextEncoder().encode(head.clusterId));
  writeText(writer, head.nodeId);
  writer.varint(head.mapIndex).varint(head.group).varint(head.shardPosition);
  writeList(writer, head.logStarts, (index) => writer.varint(index));
}

/** @throws MalformedBytes */
export function readHead(reader: ByteReader): ImageHead {
  const clusterId = new TextDecoder().decode(reader.lengthAndBytes());
  if (!isClusterId(clusterId)) throw new MalformedBytes('not a cluster id');
  return {
    clusterId,
    nodeId: readNodeId(reader),
    mapIndex: reader.varint(),
    group: reader.varint(),
    shardPosition: reader.varint(),
    logStarts: readList(reader, () => reader.varint()),
  };
}

/** A file that is read sequentially. */
export interface ImageSource {
  readonly remainingBytes: number;
  /** Fills `target` and advances by its length. Returns false if those bytes cannot be read. */
  readInto(target: Uint8Array): boolean;
}

export interface ImageMemory {
  readonly pool: SlabPool;
  readonly layout: SegmentLayout;
  /** It knows the parity files. Without it there are none. */
  readonly shards?: ShardCache | undefined;
}

export interface ReadImage extends GroupImage {
  /** The number of blocks that were skipped. */
  readonly damaged: number;
  /**
   * Set if the journal covers the image. `partial` lists its incarnations that may have acknowledged more than it
   * contains.
   */
  readonly journal?: { readonly partial: readonly Incarnation[] };
}

/**
 * Decodes an image, yielding after each bounded step (I145).
 * @throws MalformedBytes after freeing the memory that it allocated.
 */
export function* decodeImage(source: ImageSource, memory: ImageMemory): Paced<ReadImage> {
  const reader = new ImageReader(source, memory);
  try {
    return yield* reader.read();
  } catch (error) {
    freeImage(reader);
    throw error;
  }
}

class ImageReader {
  readonly partitions: PartitionImage[] = [];
  readonly parity: { readonly shards: DetachedShard[]; readonly owed: MissingSegment[] } = { shards: [], owed: [] };
  readonly retained = new SegmentCandidates();
  private readonly source: ImageSource;
  private readonly memory: ImageMemory;
  private readonly scratch: Uint8Array;
  /** A reader for each block that the frames have announced, in order. */
  private readonly blocks: (() => void)[] = [];
  private readonly cache: ShardCache;
  private readonly slots: StoredCopy[] = [];
  private damaged = 0;

  constructor(source: ImageSource, memory: ImageMemory) {
    this.source = source;
    this.memory = memory;
    this.cache = memory.shards ?? new ShardCache(memory.pool);
    this.scratch = new Uint8Array(memory.layout.largestBytes);
  }

  *read(): Paced<ReadImage> {
    const reader = this.frame();
    const format = readFormat(reader, 'file of values', FORMAT, FORMAT_OF_DEPARTED + WITH_BATCHES);
    const head = {
      ...readHead(reader),
      hasDeparted: format === FORMAT_OF_DEPARTED || format === FORMAT_OF_DEPARTED + WITH_BATCHES,
      incarnations: readList(reader, () => readIncarnation(reader)),
      cut: readList(reader, () => ({ incarnation: reader.varint(), serial: reader.varint() }))[0],
    };
    const partitionCount = reader.varint();
    const counts = readHistory(reader);
    const hasDictionaries = reader.remaining > 0 && reader.uint8() === 1;
    const history = hasDictionaries ? { ...counts, dictionaries: readDictionaryList(reader) } : counts;
    const { pool, layout } = this.memory;
    const hash = new SipKeyHash(seedOfCluster(head.clusterId));
    for (let left = partitionCount; left > 0; left--) yield* this.readPartition(new PartitionStore(pool, layout, hash));
    if (format > WITH_BATCHES) yield* this.readBatches();
    yield* this.readContents();
    for (const readBlock of this.blocks) {
      readBlock();
      yield;
    }
    // I211 a: the file refers to its slots, whatever becomes of this image.
    this.cache.slots.replaceImage(head.group, this.slots)();
    const { partitions, parity, retained, damaged } = this;
    return { ...head, history, partitions, parity, retained, damaged };
  }

  private *readPartition(store: PartitionStore): Paced<void> {
    const reader = this.frame();
    const begin = yield* readBeginPaced(reader);
    const { position, index: appliedIndex, indexEpoch: appliedEpoch } = begin;
    const entries = readList(reader, (at) => ({
      index: appliedIndex + at + 1,
      epoch: reader.varint(),
      bytes: reader.lengthAndBytes(),
    }));
    // Earlier releases write only zero padding here, and ignore the ages.
    const ages = reader.remaining > 0 ? yield* readListPaced(reader, () => readSegmentUse(reader)) : [];
    this.partitions.push({
      position,
      store,
      appliedIndex,
      appliedEpoch,
      header: decodeHeader(new Uint8Array(begin.header)),
      entries,
    });
    if (!beginTransfer(store, begin)) throw new MalformedBytes('an open segment does not match its header');
    const indexed = new EntryList();
    yield* store.index.beginCopy(indexed).complete();
    for (let left = begin.sealed.length; left > 0; left--) {
      this.readSealed(store, indexed);
      yield;
    }
    store.index = yield* HashIndex.of(indexed);
    yield* forEachSlice(ages, AGES_PER_STEP, (some) => adoptUse(store.table, some, false));
  }

  private *readBatches(): Paced<void> {
    for (const [i, partition] of this.partitions.entries()) {
      const notes = [...(partition.header.notes ?? [])];
      for (let left = this.frame().varint(); left > 0; left--) {
        const reader = this.frame();
        notes.push([
          toLatin1(reader.lengthAndBytes()),
          { reservedBytes: reader.varint(), bytes: reader.lengthAndBytes() },
        ]);
        yield;
      }
      this.partitions[i] = { ...partition, header: { ...partition.header, notes } };
    }
  }

  private readSealed(store: PartitionStore, indexed: EntryList): void {
    const reader = this.frame();
    const { facts, length, records } = readMetadata(reader);
    const isRaw = reader.uint8() !== 0;
    // Before format 10 only zero padding follows, which its readers ignore.
    const lineSums = reader.remaining > 0 && reader.uint8() === 1 ? readLineSums(reader, length) : undefined;
    const isIn =
      length === 0
        ? restoreSegment(store, { ...facts, bytes: EMPTY_BYTES })
        : restoreFolded(store, facts, length, records, lineSums, indexed);
    if (!isIn) throw new MalformedBytes('a sealed segment does not match its header');
    if (!isRaw || length === 0) return;
    const { number, checksum } = facts;
    this.blocks.push(() => store.readBytes(number, (bytes) => this.readBlock(bytes, checksum)));
  }

  private *readContents(): Paced<void> {
    const reader = this.frame();
    const { pool } = this.memory;
    yield* readListPaced(reader, () => {
      const [number, serial, length, checksum] = [reader.varint(), reader.varint(), reader.varint(), reader.int32()];
      this.blocks.push(() => {
        const bytes = this.scratch.subarray(0, length);
        if (this.readBlock(bytes, checksum)) this.retained.add({ number, serial, checksum, bytes }, pool);
      });
    });
    yield* readListPaced(reader, () => {
      const [number, hash] = [reader.varint(), reader.int32()];
      this.addShard(number, readContributions(reader), hash, undefined);
    });
    yield* readListPaced(reader, () =>
      this.parity.owed.push({ position: reader.varint(), number: reader.varint(), checksum: reader.int32() }),
    );
    // Without stored shards only zero padding follows.
    if (reader.remaining === 0) return;
    yield* readListPaced(reader, () => {
      const number = reader.varint();
      const sizeBytes = this.memory.layout.sizeBytes(number);
      const stored = { file: reader.varint(), index: reader.varint(), sizeBytes, hash: reader.int32() };
      this.addShard(number, readContributions(reader), readList(reader, () => reader.int32(), 1)[0], stored);
    });
  }

  /** @param hash That of its block, if the file has one. */
  private addShard(
    number: number,
    contributions: readonly Contribution[],
    hash: number | undefined,
    stored: StoredCopy | undefined,
  ): void {
    const { cache, parity } = this;
    const sizeBytes = this.memory.layout.sizeBytes(number);
    this.blocks.push(() => {
      const block = hash === undefined ? undefined : cache.pool.allocate(sizeBytes);
      const hasBlock = block === undefined || this.readBlock(block.bytes, hash!);
      const hasSlot = stored === undefined || cache.slots.has(stored);
      if (hasBlock && hasSlot) {
        if (stored !== undefined) this.slots.push(stored);
        parity.shards.push({ shard: new CachedShard(cache, number, sizeBytes, { block, stored }), contributions });
        return;
      }
      if (hasBlock) this.damaged++;
      if (block !== undefined) cache.pool.free(block);
      for (const contribution of contributions) parity.owed.push({ ...contribution, number });
    });
  }

  private readBlock(target: Uint8Array, hash: number): boolean {
    const isWhole = this.source.readInto(target) && hashBytes(target, target.length, 0) === hash;
    if (!isWhole) this.damaged++;
    return isWhole;
  }

  private frame(): ByteReader {
    const head = new Int32Array(2);
    const isComplete = this.source.readInto(new Uint8Array(head.buffer));
    const [length = 0, hash] = head;
    const fits = length > 0 && length <= this.source.remainingBytes && length % FRAME_HEAD_BYTES === 0;
    if (!isComplete || !fits) throw new MalformedBytes('its table of contents is cut off or damaged');
    const payload = new Uint8Array(length);
    if (!this.readBlock(payload, hash ?? 0)) throw new MalformedBytes('its table of contents is damaged');
    return new ByteReader(payload);
  }
}

function readContributions(reader: ByteReader): readonly Contribution[] {
  return readList(reader, () => ({ position: reader.varint(), checksum: reader.int32() }));
}
