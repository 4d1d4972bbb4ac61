/**
 * Encodes the messages that carry segments to a learner, and the fields that they share with other messages. It is a
 * part of message-codec.ts. Readers throw MalformedBytes.
 */
import { assert } from '../../../base/assert.js';
import { readList, readListPaced, type ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { LIMITS } from '../../../base/limits.js';
import { finished, forEachPaced, type Paced } from '../../../base/paced.js';
import type { PartitionName } from '../../cluster/map/cluster-map.js';
import { areValidOverrides } from '../../store/segments/expiry-overrides.js';
import type { HeadlessFragment } from '../../store/segments/fragments.js';
import { MAX_SEGMENTS, SPAN_BYTES, STANDARD_LAYOUT } from '../../store/segments/layout.js';
import { lineCount } from '../../store/segments/line-sums.js';
import type { SegmentMetadata, SegmentImage } from '../../store/segments/segment-image.js';
import type {
  SegmentListing,
  TransferBegin,
  TransferMetadata,
  TransferRetained,
  TransferSegment,
} from '../messages.js';

/** The alignment of bytes that are computed on, so that they can be hashed and folded in place. */
const BLOCK_UNIT_BYTES = 8;
/** The size of a block's padding and length. */
export const BLOCK_BYTES = 2 * BLOCK_UNIT_BYTES;
/** The size of the largest segment, and so of the largest shard. */
const MAX_BLOCK_BYTES = STANDARD_LAYOUT.largestBytes;

assert(MAX_BLOCK_BYTES <= LIMITS.maxShardBytes, 'a segment is a shard');
assert(
  (LIMITS.maxDataPositions + 2) * MAX_BLOCK_BYTES <= LIMITS.maxDataMessageBytes,
  'all shards of a stripe that one node holds fit a message',
);

export function writePartition(writer: ByteWriter, { group, position }: PartitionName): ByteWriter {
  return writer.varint(group).varint(position);
}

export function readPartition(reader: ByteReader): PartitionName {
  const group = reader.varint();
  return { group, position: readBelow(reader, LIMITS.maxDataPositions, 'data position') };
}

/** Reads an integer in 0..bound-1. */
export function readBelow(reader: ByteReader, bound: number, what: string): number {
  const value = reader.varint();
  if (value >= bound) throw new MalformedBytes(`${what} ${value} is not below ${bound}`);
  return value;
}

function readSegmentNumber(reader: ByteReader): number {
  const number = readBelow(reader, MAX_SEGMENTS + 1, 'segment number');
  if (number === 0) throw new MalformedBytes('segment number 0');
  return number;
}

/** Reads a checksum, which is a safe integer of either sign. */
export function readChecksum(reader: ByteReader): number {
  const value = reader.float64();
  if (!Number.isSafeInteger(value)) throw new MalformedBytes('checksum is not a whole number');
  return value;
}

/** @param at The entry's offset after `prevIndex`, counted from 0. */
export function readIndexAfter(prevIndex: number, at: number): number {
  const index = prevIndex + at + 1;
  if (!Number.isSafeInteger(index)) throw new MalformedBytes(`index ${index} is too large`);
  return index;
}

/** Writes an aligned copy of bytes that will be computed on. */
export function writeBlock(writer: ByteWriter, bytes: Uint8Array): void {
  writer.varint(bytes.length).align(BLOCK_UNIT_BYTES).raw(bytes);
}

/**
 * Reads a block as a view, aligned to 8 bytes from the reader's start. It consists of whole words and is at most a
 * segment long.
 */
export function readBlock(reader: ByteReader): Uint8Array {
  const length = readBelow(reader, MAX_BLOCK_BYTES + 1, 'bytes of a segment');
  if (length % 4 !== 0) throw new MalformedBytes(`a segment of ${length} bytes`);
  reader.align(BLOCK_UNIT_BYTES);
  return reader.raw(length);
}

/** The size of an image's numeric fields and length prefixes. */
const METADATA_BYTES = 64;
const IMAGE_BYTES = METADATA_BYTES + BLOCK_BYTES;
/** The flags of a segment's metadata. The second occurs from cluster version 15 on. */
const IS_SEALED = 1;
const HAS_OVERRIDES = 2;
const NUMBER_BYTES = 3;
const LISTING_BYTES = 11;
const FRAGMENT_BYTES = 24;

export function beginBytes({ header, sealed, open, headless }: TransferBegin): number {
  const images = open.reduce((sum, image) => sum + imageBytes(image), 0);
  return 32 + header.length + sealed.length * LISTING_BYTES + images + headless.length * FRAGMENT_BYTES;
}

export function writeBegin(writer: ByteWriter, message: TransferBegin): void {
  finished(writeBeginPaced(writer, message));
}

export function* writeBeginPaced(writer: ByteWriter, message: TransferBegin): Paced<void> {
  writePartition(writer, message).varint(message.epoch).varint(message.joinIndex);
  writer.varint(message.index).varint(message.indexEpoch).lengthAndBytes(message.header).varint(message.opened);
  writer.varint(message.sealed.length);
  yield* forEachPaced(message.sealed, ({ number, checksum }) => writer.varint(number).float64(checksum));
  writer.varint(message.open.length);
  for (const image of message.open) writeImage(writer, image);
  writer.varint(message.headless.length);
  for (const fragment of message.headless) writeFragment(writer, fragment);
}

export function readBegin(reader: ByteReader): TransferBegin {
  return finished(readBeginPaced(reader));
}

export function* readBeginPaced(reader: ByteReader): Paced<TransferBegin> {
  const name = readPartition(reader);
  const epoch = reader.varint();
  const joinIndex = reader.varint();
  const index = reader.varint();
  const indexEpoch = reader.varint();
  const header = reader.lengthAndBytes();
  const opened = reader.varint();
  const sealed = yield* readListPaced(reader, () => readListing(reader), MAX_SEGMENTS);
  const open = readList(reader, () => readImage(reader), MAX_SEGMENTS);
  if (open.some(({ state }) => state !== 'open')) throw new MalformedBytes('a sealed segment among the open ones');
  const headless = readList(reader, () => readFragment(reader));
  return {
    type: 'transfer-begin',
    ...name,
    epoch,
    joinIndex,
    index,
    indexEpoch,
    header,
    opened,
    sealed,
    open,
    headless,
  };
}

export function segmentBytes({ image }: TransferSegment): number {
  return imageBytes(image);
}

export function writeSegment(writer: ByteWriter, message: TransferSegment): void {
  writePartition(writer, message).varint(message.joinIndex).varint(message.index);
  writeImage(writer, message.image);
}

export function readSegment(reader: ByteReader): TransferSegment {
  const name = readPartition(reader);
  const joinIndex = reader.varint();
  const index = reader.varint();
  const image = readImage(reader);
  if (image.state !== 'sealed') throw new MalformedBytes('an open segment where a sealed one is sent');
  return { type: 'transfer-segment', ...name, joinIndex, index, image };
}

export function keptBytes({ numbers }: TransferRetained): number {
  return 8 + numbers.length * NUMBER_BYTES;
}

export function writeRetained(writer: ByteWriter, message: TransferRetained): void {
  writePartition(writer, message).varint(message.joinIndex);
  writer.uint8(message.form === 'raw' ? 0 : 1).varint(message.numbers.length);
  for (const number of message.numbers) writer.varint(number);
}

export function readRetained(reader: ByteReader): TransferRetained {
  const name = readPartition(reader);
  const joinIndex = reader.varint();
  const form = readBelow(reader, 2, 'form of what is kept') === 0 ? 'raw' : 'folded';
  const numbers = readList(reader, () => readSegmentNumber(reader), MAX_SEGMENTS);
  return { type: 'transfer-kept', ...name, joinIndex, form, numbers };
}

export function metadataBytes({ facts, records, lineSums }: TransferMetadata): number {
  return (
    METADATA_BYTES +
    facts.live.length +
    facts.touched.length +
    (facts.overrides?.length ?? 0) +
    BLOCK_BYTES +
    records.byteLength +
    (lineSums?.byteLength ?? 0)
  );
}

export function writeMetadata(writer: ByteWriter, message: TransferMetadata): void {
  writePartition(writer, message).varint(message.joinIndex).varint(message.index);
  writeSegmentMetadata(writer, message.facts);
  const { buffer, byteOffset, byteLength } = message.records;
  writer.varint(message.length);
  writeBlock(writer, new Uint8Array(buffer, byteOffset, byteLength));
}

export function readMetadata(reader: ByteReader): TransferMetadata {
  const name = readPartition(reader);
  const joinIndex = reader.varint();
  const index = reader.varint();
  const facts = readSegmentMetadata(reader);
  const length = readBelow(reader, MAX_BLOCK_BYTES + 1, 'bytes of a segment');
  if (facts.state !== 'sealed') throw new MalformedBytes('an open segment among those that are kept');
  checkSizes(facts, length);
  const block = readBlock(reader);
  if (block.length % 8 !== 0) throw new MalformedBytes(`records in ${block.length} bytes`);
  // The block is copied, because a received buffer may be unaligned.
  const records = new Int32Array(new Uint8Array(block).buffer);
  return { type: 'transfer-facts', ...name, joinIndex, index, facts, length, records };
}

export function writeLineSums(writer: ByteWriter, sums: Uint16Array | undefined): void {
  if (sums !== undefined) writer.raw(new Uint8Array(sums.buffer, sums.byteOffset, sums.byteLength));
}

/** Returns a copy of the line sums of a segment of `length` bytes. */
export function readLineSums(reader: ByteReader, length: number): Uint16Array {
  return new Uint16Array(new Uint8Array(reader.raw(2 * lineCount(length))).buffer);
}

export function readListing(reader: ByteReader): SegmentListing {
  const number = readSegmentNumber(reader);
  return { number, checksum: readChecksum(reader) };
}

function imageBytes({ bytes, live, touched, overrides }: SegmentImage): number {
  return IMAGE_BYTES + bytes.length + live.length + touched.length + (overrides?.length ?? 0);
}

function writeImage(writer: ByteWriter, image: SegmentImage): void {
  writeSegmentMetadata(writer, image);
  writeBlock(writer, image.bytes);
}

function writeSegmentMetadata(writer: ByteWriter, facts: SegmentMetadata): void {
  writer.uint8((facts.state === 'sealed' ? IS_SEALED : 0) | (facts.overrides === undefined ? 0 : HAS_OVERRIDES));
  // NO_STRIPE is -1.
  writer
    .varint(facts.number)
    .varint(facts.serial)
    .varint(facts.stripe + 1)
    .varint(facts.liveBytes);
  writer.float64(facts.checksum).float64(facts.soonestExpiryMs);
  writer.lengthAndBytes(facts.live).lengthAndBytes(facts.touched);
  if (facts.overrides !== undefined) writer.lengthAndBytes(facts.overrides);
}

/**
 * Reads a segment image and checks that the sizes of its parts agree, so that a store can install it without
 * validation.
 */
function readImage(reader: ByteReader): SegmentImage {
  const facts = readSegmentMetadata(reader);
  const bytes = readBlock(reader);
  checkSizes(facts, bytes.length);
  return { ...facts, bytes };
}

function readSegmentMetadata(reader: ByteReader): SegmentMetadata {
  const flags = readBelow(reader, 2 * HAS_OVERRIDES, 'state of a segment');
  const state = (flags & IS_SEALED) !== 0 ? 'sealed' : 'open';
  const number = readSegmentNumber(reader);
  const serial = reader.varint();
  const stripe = readBelow(reader, MAX_SEGMENTS + 2, 'stripe') - 1;
  const liveBytes = reader.varint();
  const checksum = readChecksum(reader);
  const soonestExpiryMs = reader.float64();
  if (!(soonestExpiryMs >= 0)) throw new MalformedBytes('soonest expiry is not a time');
  const live = reader.lengthAndBytes();
  const touched = reader.lengthAndBytes();
  const overrides = (flags & HAS_OVERRIDES) !== 0 ? reader.lengthAndBytes() : undefined;
  return { number, serial, state, liveBytes, stripe, checksum, soonestExpiryMs, live, touched, overrides };
}

function checkSizes({ liveBytes, live, touched, overrides }: SegmentMetadata, length: number): void {
  if (overrides !== undefined && !areValidOverrides(overrides, length))
    throw new MalformedBytes(`expiry overrides that do not fit a segment of ${length} bytes`);
  if (liveBytes > length) throw new MalformedBytes(`${liveBytes} live bytes in a segment of ${length}`);
  if (Math.max(live.length, touched.length) > bitBytes(length)) {
    throw new MalformedBytes(`${Math.max(live.length, touched.length)} bytes of bits for a segment of ${length}`);
  }
}

/** Returns the size of a bitmap with one bit per span, rounded up to whole words. */
function bitBytes(lengthBytes: number): number {
  return Math.ceil(lengthBytes / (SPAN_BYTES * 32)) * 4;
}

function writeFragment(writer: ByteWriter, { tag, location, sizeBytes, version }: HeadlessFragment): void {
  // Tags and locations are signed 32-bit integers.
  writer
    .varint(tag >>> 0)
    .varint(location >>> 0)
    .varint(sizeBytes)
    .varint(version);
}

function readFragment(reader: ByteReader): HeadlessFragment {
  const tag = readBelow(reader, 2 ** 32, 'tag') | 0;
  const location = readBelow(reader, 2 ** 32, 'location') | 0;
  if (location === 0) throw new MalformedBytes('location 0');
  const sizeBytes = readBelow(reader, MAX_BLOCK_BYTES + 1, 'bytes of a fragment');
  return { tag, location, sizeBytes, version: reader.varint() };
}
