/**
 * Encodes a group image (image-codec.ts) in steps of bounded work, also while its state keeps changing
 * (docs/internals/persistence.md, I145).
 */
import { ByteWriter } from '../../../base/byte-writer.js';
import { EMPTY_BYTES, fromLatin1 } from '../../../base/bytes.js';
import { LazyCopy } from '../../../base/lazy-copy.js';
import { forEachPaced, type Paced } from '../../../base/paced.js';
import { writeDictionaryList } from '../../cluster/dictionaries/dictionary-codec.js';
import { writeList } from '../../cluster/field-codec.js';
import { EntryList } from '../../store/index/entry-list.js';
import { type SegmentUse, useOf, writeSegmentUse } from '../../store/reclaim/segment-use.js';
import { hashBytes } from '../../store/segments/byte-hash.js';
import { segmentOf } from '../../store/segments/layout.js';
import type { TransferStart } from '../../store/segments/restore-segments.js';
import { metadataOf, type SegmentMetadata } from '../../store/segments/segment-image.js';
import { Loan } from '../../store/segments/slab-pool.js';
import { type DetachedShard, withoutDamaged } from '../detached-shards.js';
import type { CutName, GroupImage, ImageHead, LiveHoldings, PartitionImage } from '../group-image.js';
import { writeHistory } from '../image-history.js';
import type { Contribution } from '../messages.js';
import { isBatchNote } from '../notes.js';
import type { MissingSegment } from '../owed-segments.js';
import type { StoredCopy } from '../paging/shard-slots.js';
import type { RetainedSegment } from '../resync/segment-candidates.js';
import { openImages } from '../resync/transfer-stream.js';
import { encodeHeader } from './entry-codec.js';
import { FORMAT, FORMAT_OF_DEPARTED, FRAME_HEAD_BYTES, WITH_BATCHES, writeHead } from './image-codec.js';
import { writeBeginPaced, writeLineSums, writeMetadata } from './transfer-codec.js';

/** The pieces of a file, in order. An empty one only lets the writer pause. */
type Pieces<Result = void> = Generator<Uint8Array, Result>;

/** A shard as of the cut. It is the XOR of its parts (I210). */
interface SavedShard {
  readonly number: number;
  readonly contributions: readonly Contribution[];
  readonly block: Loan | undefined;
  readonly stored: StoredCopy | undefined;
}

interface Contents {
  readonly kept: readonly RetainedSegment[];
  readonly shards: readonly SavedShard[];
  readonly owed: readonly MissingSegment[];
}

/** Encodes an image that no longer changes. Blocks are views of its memory. */
export function* encodeImage(image: GroupImage): Pieces {
  const { partitions, retained } = image;
  const { shards, owed } = withoutDamaged(image.parity);
  const saved = shards.map(saveShard);
  const cuts = partitions.map((partition) => new PartitionCut(partition, true));
  try {
    yield headFrame(image, partitions);
    for (const cut of cuts) yield* cut.frames(image.group);
    yield* encodeBatches(partitions);
    yield* encodeContents(cuts, { kept: retained.all(), shards: saved, owed });
  } finally {
    for (const cut of cuts) cut.end();
    for (const { block } of saved) block?.end();
  }
}

function saveShard({ shard, contributions }: DetachedShard): SavedShard {
  const { block, stored } = shard.savedParts;
  return { number: shard.number, contributions, block: block && new Loan(block), stored };
}

export interface ImageCut {
  /** The pieces of the file, in order. Each is borrowed for the event-loop iteration in which it is taken. */
  readonly pieces: Iterable<Uint8Array>;
  /** Whether the image lacks some segments or shards because they were not available locally. */
  readonly isIncomplete: boolean;
  /** The slots that the file refers to, once all pieces have been taken. */
  readonly slots: readonly StoredCopy[];
  /** Signals that no more pieces will be taken. */
  end(): void;
  /** Gives up `slots`, which must have other references by now if the file is to be used (I211 a). */
  releaseSlots(): void;
}

/** Takes an image of state that keeps changing. Only the open segments are copied immediately. */
export function cutImage(
  head: ImageHead & Pick<GroupImage, 'history'>,
  name: CutName,
  holdings: LiveHoldings,
): ImageCut {
  const { partitions, parity } = holdings;
  const shards: SavedShard[] = [];
  const slots: StoredCopy[] = [];
  // This comes first, because it completes the deferred folds, which set line sums and may leave segments owed.
  const shardCopy = parity?.beginCopy((shard) => {
    const saved = saveShard(shard);
    shards.push(saved);
    if (saved.stored !== undefined) slots.push(parity.cache.slots.retain(saved.stored));
  });
  const owed = parity === undefined ? [] : [...parity.owed(), ...parity.discarded.all()];
  // The raw bytes that an acting primary keeps beside its parity shard are a cache.
  const cuts = partitions.map((partition) => new PartitionCut(partition, parity === undefined));
  let isWritten = false;
  function* pieces(): Pieces {
    yield headFrame({ ...head, incarnations: [], cut: name }, partitions);
    for (const cut of cuts) yield* cut.frames(head.group);
    yield* encodeBatches(partitions);
    if (shardCopy !== undefined) yield* pausing(shardCopy.complete());
    yield* encodeContents(cuts, { kept: [], shards, owed });
    isWritten = true;
  }
  const end = (): void => {
    if (isWritten) return;
    shardCopy?.end();
    for (const cut of cuts) cut.end();
    for (const { block } of shards) block?.end();
  };
  const releaseSlots = (): void => {
    for (const slot of slots.splice(0)) parity?.cache.slots.release(slot);
  };
  return { pieces: pieces(), isIncomplete: isIncomplete(holdings), slots, end, releaseSlots };
}

/** Returns whether bytes that belong to the shard position are missing. */
export function isIncomplete({ partitions, parity }: LiveHoldings): boolean {
  if (parity !== undefined) return parity.owed().length > 0;
  return partitions.some(({ store }) => store.table.droppedCount > 0);
}

interface SealedCopy extends SegmentMetadata {
  readonly length: number;
  readonly isRaw: boolean;
  readonly lineSums: Uint16Array | undefined;
}

/** A partition as it was when this object was created. */
class PartitionCut {
  /** The bytes of the raw segments, in the order of their frames. */
  readonly blocks: Loan[] = [];
  private readonly partition: PartitionImage;
  private readonly withBytes: boolean;
  private readonly start: TransferStart;
  private readonly sealed: SealedCopy[] = [];
  private readonly ages: SegmentUse[] = [];
  /** They come from the index, which also covers segments whose bytes are not local. */
  private readonly records = new EntryList();
  private readonly tableCopy: LazyCopy;
  private readonly indexCopy: LazyCopy;

  constructor(partition: PartitionImage, withBytes: boolean) {
    const { table, index, headless } = partition.store;
    this.partition = partition;
    this.withBytes = withBytes;
    this.start = { opened: table.opened, open: openImages(partition.store), headless: headless.list() };
    this.tableCopy = new LazyCopy(table, table.limit, (number) => this.copySegment(number));
    this.indexCopy = index.beginCopy(this.records);
  }

  *frames(group: number): Pieces {
    yield* pausing(this.tableCopy.complete());
    yield* pausing(this.indexCopy.complete());
    yield yield* pausing(this.firstFrame(group));
    const recordsOf = yield* pausing(this.records.group(this.tableCopy.partCount, (_, at) => segmentOf(at)));
    const { position, appliedIndex: index } = this.partition;
    for (const facts of this.sealed) {
      const { number, length, isRaw, lineSums } = facts;
      const records = recordsOf(number);
      yield frame((writer) => {
        writeMetadata(writer, { type: 'transfer-facts', group, position, joinIndex: 0, index, facts, length, records });
        writer.uint8(isRaw ? 1 : 0);
        if (!isRaw && lineSums !== undefined) writeLineSums(writer.uint8(1), lineSums);
      });
    }
    this.sealed.length = this.ages.length = 0;
  }

  end(): void {
    this.tableCopy.end();
    this.indexCopy.end();
    for (const loan of this.blocks) loan.end();
  }

  /** A segment that is sealed after the cut is seen here just before that, while it is still open. */
  private copySegment(number: number): void {
    const { table } = this.partition.store;
    const segment = table.maybe(number);
    if (segment === undefined) return;
    this.ages.push(useOf(table, segment, false));
    if (segment.state !== 'sealed') return;
    const { length, lineSums } = segment;
    const isRaw = this.withBytes && segment.isRaw && length > 0;
    if (isRaw) this.blocks.push(segment.lend());
    this.sealed.push({ ...metadataOf(segment), length, isRaw, lineSums });
  }

  private *firstFrame(group: number): Paced<Uint8Array> {
    const { partition, start, sealed, ages } = this;
    const { position, appliedIndex: index, appliedEpoch: indexEpoch, entries } = partition;
    const notes = partition.header.notes?.filter(([name]) => !isBatchNote(name));
    const header = encodeHeader({ ...partition.header, notes });
    const cut = { group, position, joinIndex: 0, epoch: 0, index, indexEpoch };
    const writer = beginFrame();
    yield* writeBeginPaced(writer, { type: 'transfer-begin', ...cut, ...start, header, sealed });
    writeList(writer, entries, ({ epoch, bytes }) => writer.varint(epoch).lengthAndBytes(bytes));
    yield* writeListPaced(writer, ages, (use) => writeSegmentUse(writer, use));
    return finishFrame(writer);
  }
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
function* encodeBatches(partitions: readonly PartitionImage[]): Pieces {
  for (const { header } of hasBatches(partitions) ? partitions : []) {
    const notes = header.notes?.flatMap(([name, note]) => (note && isBatchNote(name) ? { name, ...note } : [])) ?? [];
    yield frame((writer) => writer.varint(notes.length));
    for (const { name, reservedBytes, bytes } of notes)
      yield frame((writer) => writer.lengthAndBytes(fromLatin1(name)).varint(reservedBytes).lengthAndBytes(bytes));
  }
}

function* encodeContents(cuts: readonly PartitionCut[], { kept, shards, owed }: Contents): Pieces {
  const writer = beginFrame();
  yield* pausing(
    writeListPaced(writer, kept, ({ number, serial, bytes, checksum }) =>
      writer.varint(number).varint(serial).varint(bytes.length).int32(checksum),
    ),
  );
  const inMemory = shards.filter(({ stored }) => stored === undefined);
  const onDisk = shards.filter(({ stored }) => stored !== undefined);
  yield* writeShards(writer, inMemory);
  yield* pausing(
    writeListPaced(writer, owed, ({ position, number, checksum }) =>
      writer.varint(position).varint(number).int32(checksum),
    ),
  );
  if (onDisk.length > 0) yield* writeShards(writer, onDisk);
  yield finishFrame(writer);
  for (const { blocks } of cuts) for (const block of blocks) yield takeBytes(block);
  for (const { bytes } of kept) yield bytes;
  for (const { block } of [...inMemory, ...onDisk]) if (block !== undefined) yield takeBytes(block);
}

function* writeShards(writer: ByteWriter, shards: readonly SavedShard[]): Pieces {
  writer.varint(shards.length);
  for (const { number, block, stored, contributions } of shards) {
    const hashes = block === undefined ? [] : [hashBytes(block.bytes, block.bytes.length, 0)];
    writer.varint(number);
    if (stored === undefined) writer.int32(hashes[0]!);
    else writer.varint(stored.file).varint(stored.index).int32(stored.hash);
    writeList(writer, contributions, ({ position, checksum }) => writer.varint(position).int32(checksum));
    if (stored !== undefined) writeList(writer, hashes, (hash) => writer.int32(hash));
    yield EMPTY_BYTES;
  }
}

/** Ends a loan, so that a block is not copied if it changes after it has been written. */
function takeBytes(block: Loan): Uint8Array {
  block.end();
  return block.bytes;
}

function* pausing<Result>(work: Paced<Result>): Pieces<Result> {
  let step = work.next();
  for (; step.done !== true; step = work.next()) yield EMPTY_BYTES;
  return step.value;
}

function writeListPaced<Item>(writer: ByteWriter, items: readonly Item[], write: (item: Item) => unknown): Paced<void> {
  writer.varint(items.length);
  return forEachPaced(items, write);
}

function frame(write: (writer: ByteWriter) => void): Uint8Array {
  const writer = beginFrame();
  write(writer);
  return finishFrame(writer);
}

function beginFrame(): ByteWriter {
  return new ByteWriter().skip(FRAME_HEAD_BYTES);
}

function finishFrame(writer: ByteWriter): Uint8Array {
  const bytes = writer.align(FRAME_HEAD_BYTES).finishView();
  const length = bytes.length - FRAME_HEAD_BYTES;
  new Int32Array(bytes.buffer, 0, 2).set([length, hashBytes(bytes.subarray(FRAME_HEAD_BYTES), length, 0)]);
  return bytes;
}
