/**
 * Encodes the messages of range reads. The readers throw MalformedBytes.
 *
 *   request := group id position count (stripe(varint) checksum(4 bytes) mask(1 byte) column words(varints))*
 *   reply   := group id block
 */
import { readList, type ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { LIMITS } from '../../../base/limits.js';
import { MAX_SEGMENTS, STANDARD_LAYOUT } from '../../store/segments/layout.js';
import type { RangeReply, RangeRequest, ShardRange } from '../messages.js';
import { readBelow, readBlock, writeBlock } from './transfer-codec.js';

/** An upper bound on the encoded size of one range of a request. */
export const RANGE_BYTES = 16;
/** The words that precede each term in a reply. */
export const TERM_HEADER_WORDS = 2;
/** A reply is one block, which is at most a segment long. */
export const MAX_REPLY_WORDS: number = STANDARD_LAYOUT.largestBytes / 4;

export function replyWords(ranges: readonly ShardRange[]): number {
  return ranges.reduce((sum, { words }) => sum + TERM_HEADER_WORDS + words, 0);
}

export function writeRangeRequest(writer: ByteWriter, { group, requestId, position, ranges }: RangeRequest): void {
  writer.varint(group).varint(requestId).varint(position).varint(ranges.length);
  for (const { stripe, checksum, mask, column, words } of ranges)
    writer.varint(stripe).int32(checksum).uint8(mask).varint(column).varint(words);
}

export function readRangeRequest(reader: ByteReader): RangeRequest {
  const group = reader.varint();
  const requestId = reader.varint();
  const position = readBelow(reader, LIMITS.maxDataPositions + LIMITS.maxParityPositions, 'shard position');
  const ranges = readList(reader, () => ({
    stripe: readBelow(reader, MAX_SEGMENTS + 1, 'stripe'),
    checksum: reader.int32(),
    mask: reader.uint8(),
    column: readBelow(reader, MAX_REPLY_WORDS, 'column'),
    words: reader.varint(),
  }));
  if (replyWords(ranges) > MAX_REPLY_WORDS) throw new MalformedBytes('ranges that do not fit in one reply');
  return { type: 'range-request', group, requestId, position, ranges };
}

export function writeRangeReply(writer: ByteWriter, { group, requestId, terms }: RangeReply): void {
  writeBlock(writer.varint(group).varint(requestId), new Uint8Array(terms.buffer, terms.byteOffset, terms.byteLength));
}

export function readRangeReply(reader: ByteReader): RangeReply {
  const group = reader.varint();
  const requestId = reader.varint();
  const block = readBlock(reader);
  const { buffer, byteOffset, length } = block.byteOffset % 4 === 0 ? block : new Uint8Array(block);
  return { type: 'range-reply', group, requestId, terms: new Int32Array(buffer, byteOffset, length >>> 2) };
}
