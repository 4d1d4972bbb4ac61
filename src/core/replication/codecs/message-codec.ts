/**
 * Encodes individual data messages. batch-codec.ts combines those of one event-loop iteration.
 *
 *   message := kind(1 byte) fields        (numbers are varints, byte strings are length-prefixed)
 *
 * Messages are self-delimiting, so a frame can hold several. Bytes that will be computed on (segments, shards) are
 * aligned to 8 bytes from the writer's start and are read in place. A new format, including one for the entries in an
 * Append, gets a new kind, which is written only from a new cluster version on (cluster/cluster-version.ts). Decoded
 * messages are well-formed and within the size limits, but not trusted: the partition protocol checks epochs, indexes
 * and checksums.
 */
import { assert, assertNever } from '../../../base/assert.js';
import { readList, type ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { LIMITS } from '../../../base/limits.js';
import { readUse, useBytes, writeUse } from '../../store/reclaim/segment-use.js';
import { type Pressure, PRESSURES } from '../memory/pressure.js';
import type { Append, AppendReply, Contribution, DataMessage, DataShard, LogEntry, ShardReply } from '../messages.js';
import { RANGE_BYTES, readRangeReply, readRangeRequest, writeRangeReply, writeRangeRequest } from './range-codec.js';
import {
  beginBytes,
  BLOCK_BYTES,
  metadataBytes,
  keptBytes,
  readBegin,
  readBelow,
  readBlock,
  readChecksum,
  readMetadata,
  readIndexAfter,
  readRetained,
  readLineSums,
  readListing,
  readPartition,
  readSegment,
  segmentBytes,
  writeBegin,
  writeBlock,
  writeMetadata,
  writeRetained,
  writeLineSums,
  writePartition,
  writeSegment,
} from './transfer-codec.js';

/** The kind numbers on the wire. batch-codec.ts defines two more. */
const KINDS = {
  append: 0,
  'append-reply': 1,
  'transfer-begin': 2,
  'transfer-segment': 3,
  'transfer-taken': 4,
  'transfer-verify': 5,
  'transfer-released': 40,
  'shard-request': 6,
  'shard-reply': 7,
  'shard-suspect': 25,
  'transfer-kept': 20,
  'transfer-facts': 21,
  'range-request': 29,
  'range-reply': 30,
  'use-report': 45,
  'transfer-offer': 46,
  'transfer-resume': 47,
  'discard-request': 49,
  'discard-reply': 50,
  'commit-notice': 55,
  'eviction-notice': 56,
} as const satisfies Readonly<Record<DataMessage['type'], number>>;
/** A prefix that adds the durable or flushed index to the following message. */
const WITH_DISK = 26;
/** The kind of a TransferMetadata that is followed by its line sums. */
const METADATA_WITH_SUMS = 31;
/** The kind of a TransferVerify that is followed by a digest. */
const VERIFY_WITH_DIGEST = 48;
const TYPES = new Map(
  (Object.keys(KINDS) as readonly DataMessage['type'][]).map((type) => [KINDS[type] as number, type]),
);

export const STATUSES = [
  'matched',
  'gap',
  'not-yet',
  'stale',
  'pending',
] as const satisfies readonly AppendReply['status'][];

/** An upper bound on the size of any message's kind and numeric fields. */
const FIXED_BYTES = 96;
/** The size of an entry's epoch and length, or of a segment's number and checksum. */
const ENTRY_BYTES = 16;

/** Returns a close upper bound on the encoded size of the message. */
export function dataMessageBytes(message: DataMessage): number {
  switch (message.type) {
    case 'append':
      return message.entries.reduce((sum, { bytes }) => sum + bytes.length + ENTRY_BYTES, FIXED_BYTES);
    case 'transfer-begin':
      return FIXED_BYTES + beginBytes(message);
    case 'transfer-segment':
      return FIXED_BYTES + segmentBytes(message);
    case 'transfer-released':
      return FIXED_BYTES + BLOCK_BYTES + message.bytes.length;
    case 'transfer-facts':
      return FIXED_BYTES + metadataBytes(message);
    case 'use-report':
      return FIXED_BYTES + useBytes(message.segments);
    case 'discard-reply':
      return FIXED_BYTES + message.segments.length * ENTRY_BYTES;
    case 'transfer-kept':
      return FIXED_BYTES + keptBytes(message);
    case 'shard-reply':
      return FIXED_BYTES + shardReplyBytes(message);
    case 'range-request':
      return FIXED_BYTES + message.ranges.length * RANGE_BYTES;
    case 'range-reply':
      return FIXED_BYTES + message.terms.byteLength;
    case 'append-reply':
    case 'commit-notice':
    case 'discard-request':
    case 'eviction-notice':
    case 'transfer-offer':
    case 'transfer-resume':
    case 'transfer-taken':
    case 'transfer-verify':
    case 'shard-request':
    case 'shard-suspect':
      return FIXED_BYTES;
    default:
      return assertNever(message, 'data message');
  }
}

function kindOf(message: DataMessage): number {
  if (message.type === 'transfer-facts' && message.lineSums !== undefined) return METADATA_WITH_SUMS;
  if (message.type === 'transfer-verify' && message.digest !== undefined) return VERIFY_WITH_DIGEST;
  return KINDS[message.type];
}

/** Writes a message, copying all its bytes. */
export function writeDataMessage(writer: ByteWriter, message: DataMessage): void {
  const { type } = message;
  const onDisk = type === 'append' ? message.durableIndex : type === 'append-reply' ? message.flushedIndex : undefined;
  if (onDisk !== undefined) writer.uint8(WITH_DISK).varint(onDisk);
  writer.uint8(kindOf(message));
  switch (message.type) {
    case 'append':
      return writeAppend(writer, message);
    case 'append-reply':
      writePartition(writer, message).uint8(STATUSES.indexOf(message.status));
      writer.varint(message.epoch).varint(message.joinIndex).varint(message.index);
      writer.varint(message.appliedIndex).varint(message.freeBytes).uint8(PRESSURES.indexOf(message.pressure));
      return;
    case 'commit-notice':
      writePartition(writer, message).varint(message.epoch).varint(message.commitIndex).varint(message.durableIndex);
      return;
    case 'transfer-begin':
      return writeBegin(writer, message);
    case 'transfer-segment':
      return writeSegment(writer, message);
    case 'transfer-released':
      writePartition(writer, message).varint(message.number).float64(message.checksum);
      return writeBlock(writer, message.bytes);
    case 'use-report':
      return writeUse(writePartition(writer, message), message.segments);
    case 'eviction-notice':
      writePartition(writer, message).varint(message.stripe);
      return;
    case 'discard-request':
      writePartition(writer, message).varint(message.epoch).varint(message.firstStripe);
      return;
    case 'discard-reply':
      writePartition(writer, message).varint(message.epoch).varint(message.firstStripe).varint(message.segments.length);
      for (const { number, checksum } of message.segments) writer.varint(number).float64(checksum);
      return;
    case 'transfer-kept':
      return writeRetained(writer, message);
    case 'transfer-facts':
      writeMetadata(writer, message);
      return writeLineSums(writer, message.lineSums);
    case 'transfer-taken':
      writePartition(writer, message).varint(message.joinIndex);
      writer.varint(message.number).varint(message.index).float64(message.digest);
      return;
    case 'transfer-verify':
      writePartition(writer, message).varint(message.joinIndex).varint(message.index);
      if (message.digest !== undefined) writer.varint(message.digest);
      return;
    case 'transfer-offer':
      writePartition(writer, message).varint(message.joinIndex).varint(message.epoch).varint(message.appliedIndex);
      return;
    case 'transfer-resume':
      writePartition(writer, message).varint(message.joinIndex);
      writer.varint(message.index).varint(message.epoch).varint(message.timeMs);
      return;
    case 'shard-request':
      writer.varint(message.group).varint(message.requestId).varint(message.stripe);
      return;
    case 'shard-reply':
      return writeShardReply(writer, message);
    case 'range-request':
      return writeRangeRequest(writer, message);
    case 'range-reply':
      return writeRangeReply(writer, message);
    case 'shard-suspect':
      writer.varint(message.group).varint(message.stripe);
      return;
    default:
      assertNever(message, 'data message');
  }
}

/**
 * Reads a message. Its byte strings are views of the buffer of `reader`, which must not change afterwards.
 * @throws MalformedBytes
 */
export function readDataMessage(reader: ByteReader): DataMessage {
  const kind = reader.uint8();
  if (kind === WITH_DISK) return readWithDisk(reader);
  if (kind === METADATA_WITH_SUMS) {
    const facts = readMetadata(reader);
    return { ...facts, lineSums: readLineSums(reader, facts.length) };
  }
  const type = kind === VERIFY_WITH_DIGEST ? 'transfer-verify' : TYPES.get(kind);
  switch (type) {
    case undefined:
      throw new MalformedBytes('data message of unknown kind');
    case 'append':
      return readAppend(reader);
    case 'append-reply':
      return readAppendReply(reader);
    case 'commit-notice': {
      const { group, position } = readPartition(reader);
      return {
        type,
        group,
        position,
        epoch: reader.varint(),
        commitIndex: reader.varint(),
        durableIndex: reader.varint(),
      };
    }
    case 'transfer-begin':
      return readBegin(reader);
    case 'transfer-segment':
      return readSegment(reader);
    case 'transfer-released':
      return {
        type,
        ...readPartition(reader),
        number: reader.varint(),
        checksum: readChecksum(reader),
        bytes: readBlock(reader),
      };
    case 'use-report':
      return { type, ...readPartition(reader), segments: readUse(reader) };
    case 'eviction-notice':
      return { type, ...readPartition(reader), stripe: reader.varint() };
    case 'discard-request':
      return { type, ...readPartition(reader), epoch: reader.varint(), firstStripe: reader.varint() };
    case 'discard-reply': {
      const request = { ...readPartition(reader), epoch: reader.varint(), firstStripe: reader.varint() };
      return { type, ...request, segments: readList(reader, () => readListing(reader)) };
    }
    case 'transfer-kept':
      return readRetained(reader);
    case 'transfer-facts':
      return readMetadata(reader);
    case 'transfer-taken': {
      const name = readPartition(reader);
      const joinIndex = reader.varint();
      const number = reader.varint();
      const index = reader.varint();
      return { type, ...name, joinIndex, number, index, digest: readChecksum(reader) };
    }
    case 'transfer-verify': {
      const name = readPartition(reader);
      const joinIndex = reader.varint();
      const verify = { type, ...name, joinIndex, index: reader.varint() };
      return kind === VERIFY_WITH_DIGEST ? { ...verify, digest: reader.varint() } : verify;
    }
    case 'transfer-offer': {
      const stream = { ...readPartition(reader), joinIndex: reader.varint() };
      return { type, ...stream, epoch: reader.varint(), appliedIndex: reader.varint() };
    }
    case 'transfer-resume': {
      const stream = { ...readPartition(reader), joinIndex: reader.varint() };
      return { type, ...stream, index: reader.varint(), epoch: reader.varint(), timeMs: reader.varint() };
    }
    case 'shard-request': {
      const group = reader.varint();
      const requestId = reader.varint();
      return { type, group, requestId, stripe: reader.varint() };
    }
    case 'shard-reply':
      return readShardReply(reader);
    case 'range-request':
      return readRangeRequest(reader);
    case 'range-reply':
      return readRangeReply(reader);
    case 'shard-suspect': {
      const group = reader.varint();
      return { type, group, stripe: reader.varint() };
    }
    default:
      return assertNever(type, 'data message');
  }
}

function readWithDisk(reader: ByteReader): DataMessage {
  const index = reader.varint();
  const kind = reader.uint8();
  if (kind === KINDS.append) return readAppend(reader, index);
  if (kind === KINDS['append-reply']) return readAppendReply(reader, index);
  throw new MalformedBytes('a data message of that kind has no durable index');
}

/** Writes an Append. The entries' indexes follow from prevIndex and are not sent. */
function writeAppend(writer: ByteWriter, message: Append): void {
  writePartition(writer, message).varint(message.epoch).varint(message.joinIndex);
  writer.varint(message.prevIndex).varint(message.prevEpoch).varint(message.commitIndex);
  writer.varint(message.entries.length);
  let index = message.prevIndex;
  for (const entry of message.entries) {
    assert(entry.index === ++index, 'entries of an Append follow one another');
    writer.varint(entry.epoch).lengthAndBytes(entry.bytes);
  }
  writer.varint(message.askedBytes);
}

function readAppend(reader: ByteReader, durableIndex?: number): Append {
  const { group, position } = readPartition(reader);
  const epoch = reader.varint();
  const joinIndex = reader.varint();
  const prevIndex = reader.varint();
  const prevEpoch = reader.varint();
  const commitIndex = reader.varint();
  const entries = readList(reader, (at): LogEntry => {
    const index = readIndexAfter(prevIndex, at);
    const entryEpoch = reader.varint();
    return { index, epoch: entryEpoch, bytes: reader.lengthAndBytes() };
  });
  const askedBytes = reader.varint();
  return {
    type: 'append',
    group,
    position,
    epoch,
    joinIndex,
    prevIndex,
    prevEpoch,
    commitIndex,
    entries,
    askedBytes,
    durableIndex,
    grantReturn: undefined,
    wantsFlush: undefined,
  };
}

function readAppendReply(reader: ByteReader, flushedIndex?: number): AppendReply {
  const { group, position } = readPartition(reader);
  const status = readStatus(reader);
  const epoch = reader.varint();
  const joinIndex = reader.varint();
  const index = reader.varint();
  const appliedIndex = reader.varint();
  const freeBytes = reader.varint();
  const pressure = pressureAt(reader.uint8());
  return {
    type: 'append-reply',
    group,
    position,
    status,
    epoch,
    joinIndex,
    index,
    appliedIndex,
    freeBytes,
    pressure,
    lacksHeadroom: undefined,
    hasRoomForDead: undefined,
    hasDeferredBytes: undefined,
    lendsSlack: undefined,
    flushedIndex,
    returnSerial: undefined,
    surplusBytes: undefined,
    diskRoom: undefined,
  };
}

export function readStatus(reader: ByteReader): AppendReply['status'] {
  const status = STATUSES[reader.uint8()];
  if (status === undefined) throw new MalformedBytes('reply to an Append with an unknown status');
  return status;
}

export function pressureAt(index: number): Pressure {
  const pressure = PRESSURES[index];
  if (pressure === undefined) throw new MalformedBytes('reply to an Append with an unknown pressure');
  return pressure;
}

type Parity = NonNullable<ShardReply['parity']>;

/** The size of a contribution's position and checksum. */
const CONTRIBUTION_BYTES = 9;

/** Returns the encoded size of a holder's reply to a shard request. The corresponding readers throw MalformedBytes. */
function shardReplyBytes({ data, parity }: ShardReply): number {
  const dataBytes = data.reduce((sum, { bytes }) => sum + CONTRIBUTION_BYTES + BLOCK_BYTES + bytes.length, 0);
  if (parity === null) return dataBytes;
  return dataBytes + parity.contributions.length * CONTRIBUTION_BYTES + BLOCK_BYTES + parity.bytes.length;
}

function writeShardReply(writer: ByteWriter, message: ShardReply): void {
  writer.varint(message.group).varint(message.requestId).varint(message.epoch).varint(message.data.length);
  for (const shard of message.data) {
    writeContribution(writer, shard);
    writeBlock(writer, shard.bytes);
  }
  writer.uint8(message.parity === null ? 0 : 1);
  if (message.parity !== null) writeParity(writer, message.parity);
}

function readShardReply(reader: ByteReader): ShardReply {
  const group = reader.varint();
  const requestId = reader.varint();
  const epoch = reader.varint();
  const data = readList(reader, () => readShard(reader), LIMITS.maxDataPositions);
  // A position may have a segment and its predecessor (I156 a).
  rejectDuplicates(data.map(({ position, checksum }) => `${position} ${checksum}`));
  const parity = readBelow(reader, 2, 'number of parity shards') === 1 ? readParity(reader) : null;
  return { type: 'shard-reply', group, requestId, epoch, data, parity };
}

function writeParity(writer: ByteWriter, { index, contributions, bytes }: Parity): void {
  writer.varint(index).varint(contributions.length);
  for (const contribution of contributions) writeContribution(writer, contribution);
  writeBlock(writer, bytes);
}

function readParity(reader: ByteReader): Parity {
  const index = readBelow(reader, LIMITS.maxParityPositions, 'parity index');
  const contributions = readList(reader, () => readContribution(reader), LIMITS.maxDataPositions);
  rejectDuplicates(contributions.map(({ position }) => position));
  return { index, contributions, bytes: readBlock(reader) };
}

function writeContribution(writer: ByteWriter, { position, checksum }: Contribution): void {
  writer.varint(position).float64(checksum);
}

function readContribution(reader: ByteReader): Contribution {
  const position = readBelow(reader, LIMITS.maxDataPositions, 'data position');
  return { position, checksum: readChecksum(reader) };
}

function rejectDuplicates(names: readonly (string | number)[]): void {
  if (new Set(names).size < names.length) throw new MalformedBytes('a position is given twice');
}

function readShard(reader: ByteReader): DataShard {
  const { position, checksum } = readContribution(reader);
  return { position, checksum, bytes: readBlock(reader) };
}
