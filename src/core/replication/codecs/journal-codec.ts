/**
 * Encodes a journal file of a node in ecc mode. The journal holds what the node has appended to its logs since the
 * images of its groups were taken. This is an on-disk format, so any change needs a new format number. Integers are
 * varints, and a list is its length followed by its items.
 *
 *   file    := frame* zeros                                      one frame per write
 *   frame   := offset(4 bytes) length(4 bytes) hash(4 bytes) record*, zero-padded to a multiple of 4
 *   head    := 1 format(1 byte) m previousBytes                  first in each file; the length of the previous file
 *   owners  := 2 mapIndex (incarnation isWhole(1 byte))*         the journal's owners, as named by maps from that index on; the last one counts
 *   entry   := 3 group position index epoch bytes                replaces that index and all later ones
 *   durable := 4 group position index                            the log is on the disks of all members up to here
 *   begin   := 5 clusterId nodeId mapIndex group position logStart* the group is empty at this point
 *   cut     := 6 group incarnation serial                        the group now equals the image of that name (group-image.ts, nameOf)
 *   revoke  := 7 group                                           the journal does not cover the group from here on
 *   history := 8 group lossGeneration droppedDictionaries        the group has outlasted these (image-history.ts); from cluster version 10
 *   code    := 9 group m                                         precedes begin and cut if m is not that of the head; from cluster version 10
 *   dictionaries := 10 group* (number bytes isZstandard(1 byte))* what the values of these groups may need; from cluster version 11
 *   discard := 11 group stripe*                                  these parity shards are dropped (I147); from cluster version 14
 *   cache   := 12 id                                             follows owners: the last is whole for readers of that page cache; from cluster version 17
 *   ahead   := 13 flushedBytes                                   only this much of the file was flushed before this frame; from cluster version 17
 *
 * A frame without `ahead` is written only after all earlier ones are flushed. A power failure may keep any part of what
 * is not flushed, so an invalid frame is the torn end of the file, unless a valid one shows that it had been flushed.
 */
import { assertNever } from '../../../base/assert.js';
import { readList, ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { fromLatin1, toLatin1 } from '../../../base/bytes.js';
import type { Incarnation } from '../../../base/ids.js';
import type { Dictionary } from '../../cluster/dictionaries/dictionaries.js';
import { readDictionaryList, writeDictionaryList } from '../../cluster/dictionaries/dictionary-codec.js';
import { readFormat, readIncarnation, writeList } from '../../cluster/field-codec.js';
import { hashBytes } from '../../store/segments/byte-hash.js';
import type { CutName, ImageHead } from '../group-image.js';
import { type ImageHistory, readHistory, writeHistory } from '../image-history.js';
import type { LogEntry } from '../messages.js';
import { readHead, writeHead } from './image-codec.js';

const FORMAT = 1;
export const FRAME_HEAD_BYTES = 12;
const WORD_BYTES = 4;
const KINDS = {
  head: 1,
  incarnations: 2,
  entry: 3,
  durable: 4,
  begin: 5,
  cut: 6,
  revoke: 7,
  history: 8,
  code: 9,
  dictionaries: 10,
  discard: 11,
  cache: 12,
  ahead: 13,
} as const;

export interface JournalIncarnation {
  readonly incarnation: Incarnation;
  /** Whether the incarnation has acknowledged nothing that the journal lacks. */
  readonly isWhole: boolean;
}

export type JournalRecord =
  | { readonly type: 'head'; readonly m: number; readonly previousBytes: number }
  | { readonly type: 'incarnations'; readonly mapIndex: number; readonly incarnations: readonly JournalIncarnation[] }
  | { readonly type: 'entry'; readonly group: number; readonly position: number; readonly entry: LogEntry }
  | { readonly type: 'durable'; readonly group: number; readonly position: number; readonly index: number }
  | { readonly type: 'begin'; readonly head: ImageHead }
  | { readonly type: 'cut'; readonly group: number; readonly name: CutName }
  | { readonly type: 'revoke'; readonly group: number }
  | { readonly type: 'history'; readonly group: number; readonly history: ImageHistory }
  | { readonly type: 'dictionaries'; readonly groups: readonly number[]; readonly dictionaries: readonly Dictionary[] }
  | { readonly type: 'discard'; readonly group: number; readonly stripes: readonly number[] }
  | { readonly type: 'cache'; readonly id: string }
  | { readonly type: 'ahead'; readonly flushedBytes: number }
  | { readonly type: 'code'; readonly group: number; readonly m: number };

export function writeRecord(writer: ByteWriter, record: JournalRecord): void {
  writer.uint8(KINDS[record.type]);
  switch (record.type) {
    case 'head':
      return void writer.uint8(FORMAT).varint(record.m).varint(record.previousBytes);
    case 'incarnations':
      writer.varint(record.mapIndex);
      return writeList(writer, record.incarnations, (incarnation) =>
        writer.varint(incarnation.incarnation).uint8(incarnation.isWhole ? 1 : 0),
      );
    case 'entry': {
      const { index, epoch, bytes } = record.entry;
      return void writer.varint(record.group).varint(record.position).varint(index).varint(epoch).lengthAndBytes(bytes);
    }
    case 'durable':
      return void writer.varint(record.group).varint(record.position).varint(record.index);
    case 'begin':
      return writeHead(writer, record.head);
    case 'cut':
      return void writer.varint(record.group).varint(record.name.incarnation).varint(record.name.serial);
    case 'revoke':
      return void writer.varint(record.group);
    case 'dictionaries':
      writeList(writer, record.groups, (group) => writer.varint(group));
      return writeDictionaryList(writer, record.dictionaries);
    case 'history':
      return writeHistory(writer.varint(record.group), record.history);
    case 'discard':
      return writeList(writer.varint(record.group), record.stripes, (stripe) => writer.varint(stripe));
    case 'code':
      return void writer.varint(record.group).varint(record.m);
    case 'cache':
      return void writer.lengthAndBytes(fromLatin1(record.id));
    case 'ahead':
      return void writer.varint(record.flushedBytes);
    default:
      assertNever(record, 'record of a journal');
  }
}

/**
 * Yields the records of a frame. Entries are views of `payload`.
 * @throws MalformedBytes
 */
export function* recordsIn(payload: Uint8Array): Generator<JournalRecord, void> {
  const reader = new ByteReader(payload);
  while ((reader.peek() ?? 0) !== 0) yield readRecord(reader);
}

function readRecord(reader: ByteReader): JournalRecord {
  const kind = reader.uint8();
  switch (kind) {
    case KINDS.head:
      readFormat(reader, 'journal of values', FORMAT);
      return { type: 'head', m: reader.varint(), previousBytes: reader.varint() };
    case KINDS.incarnations: {
      const mapIndex = reader.varint();
      const incarnations = readList(reader, () => ({
        incarnation: readIncarnation(reader),
        isWhole: reader.uint8() === 1,
      }));
      return { type: 'incarnations', mapIndex, incarnations };
    }
    case KINDS.entry: {
      const [group, position] = [reader.varint(), reader.varint()];
      const entry = { index: reader.varint(), epoch: reader.varint(), bytes: reader.lengthAndBytes() };
      return { type: 'entry', group, position, entry };
    }
    case KINDS.durable:
      return { type: 'durable', group: reader.varint(), position: reader.varint(), index: reader.varint() };
    case KINDS.begin:
      return { type: 'begin', head: readHead(reader) };
    case KINDS.cut:
      return { type: 'cut', group: reader.varint(), name: { incarnation: reader.varint(), serial: reader.varint() } };
    case KINDS.revoke:
      return { type: 'revoke', group: reader.varint() };
    case KINDS.dictionaries:
      return {
        type: 'dictionaries',
        groups: readList(reader, () => reader.varint()),
        dictionaries: readDictionaryList(reader),
      };
    case KINDS.history:
      return { type: 'history', group: reader.varint(), history: readHistory(reader) };
    case KINDS.discard:
      return { type: 'discard', group: reader.varint(), stripes: readList(reader, () => reader.varint()) };
    case KINDS.code:
      return { type: 'code', group: reader.varint(), m: reader.varint() };
    case KINDS.cache:
      return { type: 'cache', id: toLatin1(reader.lengthAndBytes()) };
    case KINDS.ahead:
      return { type: 'ahead', flushedBytes: reader.varint() };
    default:
      throw new MalformedBytes(`record of a journal of unknown kind ${kind}`);
  }
}

/**
 * Completes a frame, which is borrowed from the writer. That must have skipped FRAME_HEAD_BYTES before its records.
 * @param offset The frame's offset in file number `file`.
 */
export function finishFrame(writer: ByteWriter, file: number, offset: number): Uint8Array {
  const bytes = writer.align(WORD_BYTES).written();
  const length = bytes.length - FRAME_HEAD_BYTES;
  new Int32Array(bytes.buffer, 0, 3).set([offset, length, hashBytes(bytes.subarray(FRAME_HEAD_BYTES), length, file)]);
  return bytes;
}

export interface JournalFrames {
  /** Views of the payloads before the first invalid frame. */
  readonly payloads: readonly Uint8Array[];
  /** The total size of those frames. */
  readonly intactBytes: number;
  /** Whether flushed data has been corrupted. */
  readonly isDamaged: boolean;
  /** Whether a valid frame follows an invalid one. */
  readonly hasGap: boolean;
}

/**
 * @param bytes The content of file number `file`, starting at a multiple of 4 in its buffer.
 * @throws MalformedBytes
 */
export function framesIn(file: number, bytes: Uint8Array): JournalFrames {
  const words = new Int32Array(bytes.buffer, bytes.byteOffset, Math.floor(bytes.length / WORD_BYTES));
  const payloadAt = (offset: number): Uint8Array | undefined => {
    const at = offset / WORD_BYTES;
    if (words[at] !== offset) return undefined;
    const [length = 0, hash] = words.subarray(at + 1, at + 3);
    const start = offset + FRAME_HEAD_BYTES;
    if (length <= 0 || length % WORD_BYTES !== 0 || start + length > bytes.length) return undefined;
    const payload = bytes.subarray(start, start + length);
    return hashBytes(payload, length, file) === hash ? payload : undefined;
  };
  const payloads: Uint8Array[] = [];
  let intactBytes = 0;
  for (let payload = payloadAt(0); payload !== undefined; payload = payloadAt(intactBytes)) {
    payloads.push(payload);
    intactBytes += FRAME_HEAD_BYTES + payload.length;
  }
  let hasGap = false;
  for (let offset = intactBytes + WORD_BYTES; offset < bytes.length; offset += WORD_BYTES) {
    const payload = payloadAt(offset);
    if (payload === undefined) continue;
    hasGap = true;
    if (flushedBefore(payload, offset) > intactBytes) return { payloads, intactBytes, hasGap, isDamaged: true };
    offset += payload.length + FRAME_HEAD_BYTES - WORD_BYTES;
  }
  return { payloads, intactBytes, hasGap, isDamaged: false };
}

function flushedBefore(payload: Uint8Array, offset: number): number {
  for (const record of recordsIn(payload)) if (record.type === 'ahead') return record.flushedBytes;
  return offset;
}
