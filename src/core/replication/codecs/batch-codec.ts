/**
 * Encodes the messages that a node sends to a peer in one event-loop iteration. Its Appends
 * for all partitions form one message, and so do its replies (I33).
 *
 *   batch   := count (message | appends | answers)...      (count: the number of message-codec.ts messages plus parts)
 *   appends := 27 parts (marks group position epoch prevIndex commitIndex [rare] [durableIndex] [return] entries ([epoch] bytes)...)...
 *   answers := 28 parts (marks group position epoch index appliedIndex [rare] [flushedIndex] [freeBytes] [surplus] [diskRoom])...
 *
 * A part is decoded as the standalone Append or reply that it stands for. Its marks indicate which of the bracketed
 * fields are present; in steady-state replication few are.
 */
import { appended, NO_ITEMS } from '../../../base/short-lists.js';
import { assert } from '../../../base/assert.js';
import { type ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { LIMITS } from '../../../base/limits.js';
import { PRESSURES } from '../memory/pressure.js';
import { type Append, type AppendReply, type DataMessage, DISK_ROOMS, type LogEntry } from '../messages.js';
import { readDataMessage, pressureAt, readStatus, STATUSES, writeDataMessage } from './message-codec.js';
import { readBelow, readIndexAfter } from './transfer-codec.js';

/** Message kinds in addition to those of message-codec.ts. */
const APPENDS = 27;
const ANSWERS = 28;

/**
 * Marks the rare fields. For an Append these are joinIndex, askedBytes, prevEpoch and the epochs of its entries. For a
 * reply they are joinIndex, status and pressure.
 */
const EXTENDED = 1;
const WITH_DISK = 2;
/** Marks a reply from a node with a memory limit, whose memory grant is finite. */
const LIMITED = 4;
const NO_HEADROOM = 8;
/** Marks grant returns (I110): serial and keptBytes in an Append, returnSerial and surplusBytes in a reply. */
const WITH_RETURN = 16;
const ROOM_FOR_DEAD = 32;
const DEFERRED_BYTES = 64;
/** Marks an Append that wants a flush, and a reply that has a `diskRoom`. */
const DISK_REQUEST = 128;
/** A mark in the byte of a reply's pressure. */
const LENDS_SLACK = 128;

export function encodeMessageBatch(writer: ByteWriter, messages: readonly DataMessage[]): void {
  writer.varint(messages.length);
  let partsLeft = 0;
  for (let at = 0; at < messages.length; at++) {
    const message = messages[at] as DataMessage;
    if (message.type !== 'append' && message.type !== 'append-reply') {
      writeDataMessage(writer, message);
      continue;
    }
    if (partsLeft === 0) {
      // Only adjacent messages are merged, because a learner's stream has other messages between its appends.
      while (messages[at + partsLeft]?.type === message.type) partsLeft++;
      writer.uint8(message.type === 'append' ? APPENDS : ANSWERS).varint(partsLeft);
    }
    partsLeft--;
    if (message.type === 'append') writeAppend(writer, message);
    else writeAppendReply(writer, message);
  }
}

/**
 * Decodes a batch in either format. The messages' byte strings are views of the buffer of `reader`.
 * @throws MalformedBytes
 */
export function decodeMessageBatch(reader: ByteReader): readonly DataMessage[] {
  const count = reader.varint();
  let messages: readonly DataMessage[] = NO_ITEMS;
  while (messages.length < count) {
    const kind = reader.peek();
    if (kind !== APPENDS && kind !== ANSWERS) {
      messages = appended(messages, readDataMessage(reader));
      continue;
    }
    reader.uint8();
    for (let left = readBelow(reader, count - messages.length + 1, 'number of parts'); left > 0; left--) {
      messages = appended(messages, kind === APPENDS ? readAppend(reader) : readAppendReply(reader));
    }
  }
  return messages;
}

function writeAppend(writer: ByteWriter, append: Append): void {
  const { epoch, prevIndex, entries, durableIndex, grantReturn } = append;
  let isExtended = append.joinIndex > 0 || append.askedBytes > 0 || append.prevEpoch !== epoch;
  for (const entry of entries) isExtended ||= entry.epoch !== epoch;
  const rareMarks = (grantReturn === undefined ? 0 : WITH_RETURN) | (append.wantsFlush ? DISK_REQUEST : 0);
  writer.uint8((isExtended ? EXTENDED : 0) | (durableIndex === undefined ? 0 : WITH_DISK) | rareMarks);
  writer.varint(append.group).varint(append.position).varint(epoch).varint(prevIndex).varint(append.commitIndex);
  if (isExtended) writer.varint(append.joinIndex).varint(append.askedBytes).varint(append.prevEpoch);
  if (durableIndex !== undefined) writer.varint(durableIndex);
  if (grantReturn !== undefined) writer.varint(grantReturn.serial).varint(grantReturn.keptBytes);
  writer.varint(entries.length);
  let index = prevIndex;
  for (const entry of entries) {
    assert(entry.index === ++index, 'entries of an Append follow one another');
    if (isExtended) writer.varint(entry.epoch);
    writer.lengthAndBytes(entry.bytes);
  }
}

function readAppend(reader: ByteReader): Append {
  const marks = readFlags(reader, EXTENDED | WITH_DISK | WITH_RETURN | DISK_REQUEST);
  const isExtended = (marks & EXTENDED) !== 0;
  const group = reader.varint();
  const position = readBelow(reader, LIMITS.maxDataPositions, 'data position');
  const epoch = reader.varint();
  const prevIndex = reader.varint();
  const commitIndex = reader.varint();
  const joinIndex = isExtended ? reader.varint() : 0;
  const askedBytes = isExtended ? reader.varint() : 0;
  const prevEpoch = isExtended ? reader.varint() : epoch;
  const durableIndex = (marks & WITH_DISK) === 0 ? undefined : reader.varint();
  const grantReturn = (marks & WITH_RETURN) === 0 ? undefined : { serial: reader.varint(), keptBytes: reader.varint() };
  let entries: readonly LogEntry[] = NO_ITEMS;
  for (let left = reader.varint(); left > 0; left--) {
    const index = readIndexAfter(prevIndex, entries.length);
    entries = appended(entries, { index, epoch: isExtended ? reader.varint() : epoch, bytes: reader.lengthAndBytes() });
  }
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
    grantReturn,
    wantsFlush: (marks & DISK_REQUEST) !== 0 || undefined,
  };
}

function writeAppendReply(writer: ByteWriter, answer: AppendReply): void {
  const { joinIndex, status, pressure, flushedIndex, freeBytes, returnSerial = 0, surplusBytes = 0 } = answer;
  const hasReturn = returnSerial > 0 || surplusBytes > 0;
  const isExtended = joinIndex > 0 || status !== 'matched' || pressure !== 'none';
  const isLimited = freeBytes !== Number.MAX_SAFE_INTEGER;
  const memoryMarks =
    (isLimited ? LIMITED : 0) |
    (answer.lacksHeadroom ? NO_HEADROOM : 0) |
    (hasReturn ? WITH_RETURN : 0) |
    (answer.hasRoomForDead ? ROOM_FOR_DEAD : 0) |
    (answer.hasDeferredBytes ? DEFERRED_BYTES : 0);
  const diskMarks = (flushedIndex === undefined ? 0 : WITH_DISK) | (answer.diskRoom === undefined ? 0 : DISK_REQUEST);
  writer.uint8((isExtended ? EXTENDED : 0) | diskMarks | memoryMarks);
  writer
    .varint(answer.group)
    .varint(answer.position)
    .varint(answer.epoch)
    .varint(answer.index)
    .varint(answer.appliedIndex);
  const pressureByte = PRESSURES.indexOf(pressure) | (answer.lendsSlack ? LENDS_SLACK : 0);
  if (isExtended) writer.varint(joinIndex).uint8(STATUSES.indexOf(status)).uint8(pressureByte);
  if (flushedIndex !== undefined) writer.varint(flushedIndex);
  if (isLimited) writer.varint(freeBytes);
  if (hasReturn) writer.varint(returnSerial).varint(surplusBytes);
  if (answer.diskRoom !== undefined) writer.varint(DISK_ROOMS.indexOf(answer.diskRoom));
}

function readAppendReply(reader: ByteReader): AppendReply {
  const marks = reader.uint8();
  const isExtended = (marks & EXTENDED) !== 0;
  const group = reader.varint();
  const position = readBelow(reader, LIMITS.maxDataPositions, 'data position');
  const epoch = reader.varint();
  const index = reader.varint();
  const appliedIndex = reader.varint();
  const joinIndex = isExtended ? reader.varint() : 0;
  const status = isExtended ? readStatus(reader) : 'matched';
  const pressureByte = isExtended ? reader.uint8() : 0;
  const pressure = pressureAt(pressureByte & ~LENDS_SLACK);
  const flushedIndex = (marks & WITH_DISK) === 0 ? undefined : reader.varint();
  const freeBytes = (marks & LIMITED) === 0 ? Number.MAX_SAFE_INTEGER : reader.varint();
  const returnSerial = (marks & WITH_RETURN) === 0 ? 0 : reader.varint();
  const surplusBytes = (marks & WITH_RETURN) === 0 ? 0 : reader.varint();
  const diskRoom =
    (marks & DISK_REQUEST) === 0 ? undefined : DISK_ROOMS[readBelow(reader, DISK_ROOMS.length, 'disk room')];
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
    lacksHeadroom: (marks & NO_HEADROOM) !== 0 || undefined,
    hasRoomForDead: (marks & ROOM_FOR_DEAD) !== 0 || undefined,
    hasDeferredBytes: (marks & DEFERRED_BYTES) !== 0 || undefined,
    lendsSlack: (pressureByte & LENDS_SLACK) !== 0 || undefined,
    flushedIndex,
    returnSerial: returnSerial || undefined,
    surplusBytes: surplusBytes || undefined,
    diskRoom,
  };
}

function readFlags(reader: ByteReader, known: number): number {
  const marks = reader.uint8();
  if ((marks & ~known) !== 0) throw new MalformedBytes('a message part has unknown flags');
  return marks;
}
