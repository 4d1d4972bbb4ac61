/**
 * Encodes a group image as a file. This is an on-disk format, so any change needs a new format number. Integers are
 * varints, and a list is its length followed by its items.
 *
 *   file      := frame(head) partition* batches* frame(contents) block*
 *   frame     := length(4 bytes) hash(4 bytes) payload, padded to a multiple of 8
 *   head      := format(1 byte) clusterId nodeId mapIndex group position logStart* incarnation* (cutIncarnation cutSerial)? numberOfPartitions
 *                lossGeneration droppedDictionaries [1 (number bytes isZstandard(1 byte))*]   the dictionaries from cluster version 11
 *   partition := frame(begin (epoch entry)* ages) frame(facts isRaw(1 byte) [1 line-sums])*   as sent to a learner (transfer-codec.ts); facts of each sealed segment
 *   ages      := a list of reclaim/segment-use.ts without counts, from release 0.8.0 on
 *   batches   := frame(count) frame(name reservedBytes bytes)*        the notes of staged batches, for each partition; formats 3 and 4
 *   contents  := kept:(number serial length checksum)* shards:(number hash (position checksum)*)* owed:(position number checksum)*
 *   block     := the bytes of each raw segment, each kept one and each shard, in that order
 *
 * The frames hold the metadata, and the file is unusable if one of them is lost. Blocks make up nearly all of the file
 * and are independent: a damaged or truncated block is skipped, and is rebuilt from parity like one corrupted in
 * memory.
 */
import { readList, ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../../base/bytes.js';
import { type Incarnation, isClusterId } from '../../../base/ids.js';
import { readDictionaryList, writeDictionaryList } from '../../cluster/dictionaries/dictionary-codec.js';
import { readFormat, readIncarnation, readNodeId, writeList, writeText } from '../../cluster/field-codec.js';
import { FIRST_TAG, IndexCursor } from '../../store/index/hash-index.js';
import { seedOfCluster, SipKeyHash } from '../../store/index/key-hash.js';
import { adoptUse, readUse, useOf, writeUse } from '../../store/reclaim/segment-use.js';
import { hashBytes } from '../../store/segments/byte-hash.js';
import { type SegmentLayout, segmentOf } from '../../store/segments/layout.js';
import { PartitionStore } from '../../store/segments/partition-store.js';
import type { Segment } from '../../store/segments/segment.js';
import { metadataOf } from '../../store/segments/segment-table.js';
import { Loan, type SlabPool } from '../../store/segments/slab-pool.js';
import {
  type CutName,
  discard,
  type GroupImage,
  type ImageHead,
  type LiveHoldings,
  type PartitionImage,
} from '../group-image.js';
import { readHistory, writeHistory } from '../image-history.js';
import { isBatchNote } from '../notes.js';
import type { DetachedShard, MissingSegment } from '../parity-shards.js';
import { type RetainedSegment, SegmentCandidates } from '../resync/reusable-segments.js';
import { openImages } from '../resync/transfer-stream.js';
import { decodeHeader, encodeHeader } from './entry-codec.js';
import { readBegin, readMetadata, readLineSums, writeBegin, writeMetadata, writeLineSums } from './transfer-codec.js';

const FORMAT = 1;
/**
 * A format with the same layout, which indicates that the node had handed the group over. It is written from cluster
 * version 7 on.
 */
const FORMAT_OF_DEPARTED = 2;
/** It is added to either format if the image has staged batches, which need cluster version 10. */
const WITH_BATCHES = 2;
const FRAME_HEAD_BYTES = 8;

/** Bytes that are accessed lazily, when they are about to be written. */
type LazyBytes = Pick<Loan, 'bytes'>;

interface Contents {
  /** The blocks of the raw segments, in the order of their frames. */
  readonly blocks: LazyBytes[];
  readonly kept: readonly RetainedSegment[];
  readonly shards: readonly (Omit<DetachedShard, 'block'> & { readonly block: LazyBytes })[];
  readonly owed: readonly MissingSegment[];
}

/** Yields the pieces of the file in order. Blocks are views of the image's memory. */
export function* encodeImage(image: GroupImage): Generator<Uint8Array, void> {
  const { group, partitions, parity, retained } = image;
  yield headFrame(image, partitions);
  const blocks: LazyBytes[] = [];
  const keep = ({ bytes, length }: Segment): boolean => blocks.push({ bytes: bytes.subarray(0, length) }) > 0;
  for (const partition of partitions) yield* encodePartition(group, partition, keep);
  yield* encodeBatches(partitions);
  yield* encodeContents({ blocks, kept: retained.all(), ...parity });
}

export interface ImageCut {
  /** The pieces of the file, in order. Each is borrowed for the event-loop iteration in which it is taken. */
  readonly pieces: Iterable<Uint8Array>;
  /** Whether the image lacks some segments or shards because they were not available locally. */
  readonly isIncomplete: boolean;
  /** Signals that no more pieces will be taken. */
  end(): void;
}

/**
 * Takes an image of state that keeps changing. Everything but the blocks is copied immediately. A block is copied only
 * if it changes before it is taken (copy-on-write).
 */
export function cutImage(
  head: ImageHead & Pick<GroupImage, 'history'>,
  cut: CutName,
  holdings: LiveHoldings,
): ImageCut {
  const { partitions, parity } = holdings;
  const frames = [headFrame({ ...head, incarnations: [], cut }, partitions)];
  const blocks: Loan[] = [];
  // The raw bytes that an acting primary keeps beside its parity shard are a cache.
  const keep = (segment: Segment): boolean =>
    head.shardPosition < head.logStarts.length && blocks.push(segment.lend()) > 0;
  for (const partition of partitions)
    for (const each of encodePartition(head.group, partition, keep)) frames.push(each);
  const shards = parity.shards.map((shard) => ({ ...shard, block: new Loan(shard.block) }));
  function* pieces(): Generator<Uint8Array, void> {
    yield* frames;
    yield* encodeBatches(partitions);
    yield* encodeContents({ blocks, kept: [], shards, owed: parity.owed });
  }
  const end = (): void => {
    for (const loan of blocks) loan.end();
    for (const { block } of shards) block.end();
  };
  return { pieces: pieces(), isIncomplete: isIncomplete(head, holdings), end };
}

/** Returns whether bytes that belong to the shard position are missing. */
export function isIncomplete({ shardPosition, logStarts }: ImageHead, { partitions, parity }: LiveHoldings): boolean {
  if (shardPosition >= logStarts.length) return parity.owed.length > 0;
  return partitions.some(({ store }) => store.table.droppedCount > 0);
}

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

function headFrame(
  image: ImageHead & Pick<GroupImage, 'incarnations' | 'cut' | 'hasDeparted' | 'history'>,
  partitions: readonly PartitionImage[],
): Uint8Array {
  return frame((writer) => {
    const format = image.hasDeparted === true ? FORMAT_OF_DEPARTED : FORMAT;
    writeHead(writer.uint8(format + (hasBatches(partitions) ? WITH_BATCHES : 0)), image);
    writeList(writer, image.incarnations, (incarnation) => writer.varint(incarnation));
    writeList(writer, image.cut ? [image.cut] : [], ({ incarnation, serial }) =>
      writer.varint(incarnation).varint(serial),
    );
    writeHistory(writer.varint(partitions.length), image.history);
    if (image.history.dictionaries !== undefined) writeDictionaryList(writer.uint8(1), image.history.dictionaries);
  });
}

function hasBatches(partitions: readonly PartitionImage[]): boolean {
  return partitions.some(({ header }) => header.notes?.some(([name]) => isBatchNote(name)));
}

/** These notes are too large for one event-loop iteration. Their bytes never change, so they can be encoded later. */
function* encodeBatches(partitions: readonly PartitionImage[]): Generator<Uint8Array, void> {
  for (const { header } of hasBatches(partitions) ? partitions : []) {
    const notes = header.notes?.flatMap(([name, note]) => (note && isBatchNote(name) ? { name, ...note } : [])) ?? [];
    yield frame((writer) => writer.varint(notes.length));
    for (const { name, reservedBytes, bytes } of notes)
      yield frame((writer) => writer.lengthAndBytes(fromLatin1(name)).varint(reservedBytes).lengthAndBytes(bytes));
  }
}

function* encodeContents({ blocks, kept, ...parity }: Contents): Generator<Uint8Array, void> {
  const hashes = new Map<number, number>();
  for (const { number, block } of parity.shards) {
    hashes.set(number, hashBytes(block.bytes, block.bytes.length, 0));
    // The empty chunk lets the writer pause.
    yield EMPTY_BYTES;
  }
  yield frame((writer) => {
    writeList(writer, kept, ({ number, serial, bytes, checksum }) => {
      writer.varint(number).varint(serial).varint(bytes.length).int32(checksum);
    });
    writeList(writer, parity.shards, ({ number, contributions }) => {
      writer.varint(number).int32(hashes.get(number) ?? 0);
      writeList(writer, contributions, ({ position, checksum }) => writer.varint(position).int32(checksum));
    });
    writeList(writer, parity.owed, ({ position, number, checksum }) =>
      writer.varint(position).varint(number).int32(checksum),
    );
  });
  for (const block of [...blocks, ...kept, ...parity.shards.map((shard) => shard.block)]) yield block.bytes;
}

/** @param keep Called for each raw segment. If it returns false, the segment's bytes are omitted. */
function* encodePartition(
  group: number,
  partition: PartitionImage,
  keep: (segment: Segment) => boolean,
): Generator<Uint8Array, void> {
  const { position, store, appliedIndex: index, appliedEpoch: indexEpoch, entries } = partition;
  const cut = { group, position, joinIndex: 0, index };
  const sealed = store.sealedListings();
  yield frame((writer) => {
    const start = { opened: store.table.opened, open: openImages(store), headless: store.headless.list() };
    const notes = partition.header.notes?.filter(([name]) => !isBatchNote(name));
    const header = encodeHeader({ ...partition.header, notes });
    writeBegin(writer, { type: 'transfer-begin', ...cut, ...start, epoch: 0, indexEpoch, header, sealed });
    writeList(writer, entries, ({ epoch, bytes }) => writer.varint(epoch).lengthAndBytes(bytes));
    writeUse(
      writer,
      [...store.table.all()].map((segment) => useOf(store.table, segment, false)),
    );
  });
  const recordsOf = recordsBySegment(store);
  for (const { number } of sealed) {
    const segment = store.table.get(number);
    const { length } = segment;
    const isRaw = segment.isRaw && length > 0 && keep(segment);
    yield frame((writer) => {
      writeMetadata(writer, {
        type: 'transfer-facts',
        ...cut,
        facts: metadataOf(segment),
        length,
        records: recordsOf(number),
      });
      writer.uint8(isRaw ? 1 : 0);
      if (!isRaw && segment.lineSums !== undefined) writeLineSums(writer.uint8(1), segment.lineSums);
    });
  }
}

/**
 * Groups the records' tags and locations by segment with a counting sort. They come from the index, which also covers
 * segments whose bytes are not local.
 */
function recordsBySegment({ index, table }: PartitionStore): (number: number) => Int32Array {
  const cursor = new IndexCursor();
  const starts = new Uint32Array(table.limit + 1);
  for (let more = index.seek(cursor, FIRST_TAG); more; more = index.advance(cursor)) {
    const next = segmentOf(cursor.location) + 1;
    starts[next] = (starts[next] ?? 0) + 2;
  }
  for (let number = 1; number < starts.length; number++)
    starts[number] = (starts[number] ?? 0) + (starts[number - 1] ?? 0);
  const ends = starts.slice();
  const records = new Int32Array(2 * index.size);
  for (let more = index.seek(cursor, FIRST_TAG); more; more = index.advance(cursor)) {
    const number = segmentOf(cursor.location);
    const at = ends[number] ?? 0;
    records[at] = cursor.tag;
    records[at + 1] = cursor.location;
    ends[number] = at + 2;
  }
  return (number) => records.subarray(starts[number], ends[number]);
}

function frame(write: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter().skip(FRAME_HEAD_BYTES);
  write(writer);
  const bytes = writer.align(FRAME_HEAD_BYTES).finish();
  const length = bytes.length - FRAME_HEAD_BYTES;
  new Int32Array(bytes.buffer, 0, 2).set([length, hashBytes(bytes.subarray(FRAME_HEAD_BYTES), length, 0)]);
  return bytes;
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
 * Decodes an image, yielding after each segment.
 * @throws MalformedBytes after freeing the memory that it allocated.
 */
export function* decodeImage(source: ImageSource, memory: ImageMemory): Generator<void, ReadImage> {
  const reader = new ImageReader(source, memory);
  try {
    return yield* reader.read();
  } catch (error) {
    discard(reader, memory.pool);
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
  private damaged = 0;

  constructor(source: ImageSource, memory: ImageMemory) {
    this.source = source;
    this.memory = memory;
    this.scratch = new Uint8Array(memory.layout.largestBytes);
  }

  *read(): Generator<void, ReadImage> {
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
    this.readContents();
    for (const readBlock of this.blocks) {
      readBlock();
      yield;
    }
    const { partitions, parity, retained, damaged } = this;
    return { ...head, history, partitions, parity, retained, damaged };
  }

  private *readPartition(store: PartitionStore): Generator<void, void> {
    const reader = this.frame();
    const begin = readBegin(reader);
    const { position, index: appliedIndex, indexEpoch: appliedEpoch } = begin;
    const entries = readList(reader, (at) => ({
      index: appliedIndex + at + 1,
      epoch: reader.varint(),
      bytes: reader.lengthAndBytes(),
    }));
    // Earlier releases write only zero padding here, and ignore the ages.
    const ages = reader.remaining > 0 ? readUse(reader) : [];
    this.partitions.push({
      position,
      store,
      appliedIndex,
      appliedEpoch,
      header: decodeHeader(new Uint8Array(begin.header)),
      entries,
    });
    if (!store.beginTransfer(begin)) throw new MalformedBytes('an open segment does not match its header');
    for (let left = begin.sealed.length; left > 0; left--) {
      this.readSealed(store);
      yield;
    }
    adoptUse(store.table, ages, false);
  }

  private *readBatches(): Generator<void, void> {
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

  private readSealed(store: PartitionStore): void {
    const reader = this.frame();
    const { facts, length, records } = readMetadata(reader);
    const isRaw = reader.uint8() !== 0;
    // Before format 10 only zero padding follows, which its readers ignore.
    const lineSums = reader.remaining > 0 && reader.uint8() === 1 ? readLineSums(reader, length) : undefined;
    const isIn =
      length === 0
        ? store.restoreSegment({ ...facts, bytes: EMPTY_BYTES })
        : store.restoreFolded(facts, length, records, lineSums);
    if (!isIn) throw new MalformedBytes('a sealed segment does not match its header');
    if (!isRaw || length === 0) return;
    const { number, checksum } = facts;
    this.blocks.push(() => store.readBytes(number, (bytes) => this.readBlock(bytes, checksum)));
  }

  private readContents(): void {
    const reader = this.frame();
    const { pool, layout } = this.memory;
    const { shards, owed } = this.parity;
    readList(reader, () => {
      const [number, serial, length, checksum] = [reader.varint(), reader.varint(), reader.varint(), reader.int32()];
      this.blocks.push(() => {
        const bytes = this.scratch.subarray(0, length);
        if (this.readBlock(bytes, checksum)) this.retained.add({ number, serial, checksum, bytes }, pool);
      });
    });
    readList(reader, () => {
      const [number, hash] = [reader.varint(), reader.int32()];
      const contributions = readList(reader, () => ({ position: reader.varint(), checksum: reader.int32() }));
      this.blocks.push(() => {
        const block = pool.allocate(layout.sizeBytes(number));
        if (this.readBlock(block.bytes, hash)) shards.push({ number, block, contributions });
        else {
          pool.free(block);
          for (const contribution of contributions) owed.push({ ...contribution, number });
        }
      });
    });
    readList(reader, () => owed.push({ position: reader.varint(), number: reader.varint(), checksum: reader.int32() }));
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
