/**
 * This module encodes data messages into frames. The messages of one event-loop iteration go in one frame, or in a few
 * if they are large.
 */
import { type BufferPool, withoutRecycling } from '../../../base/buffer-pool.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { LIMITS } from '../../../base/limits.js';
import { decodeMessageBatch, encodeMessageBatch } from '../../../core/replication/codecs/batch-codec.js';
import { dataMessageBytes } from '../../../core/replication/codecs/message-codec.js';
import type { DataMessage } from '../../../core/replication/messages.js';
import { FRAME_HEADER_BYTES, PAYLOAD_UNIT_BYTES, sealFrame, readPayload } from '../../link/frame.js';

/** The space for the message count and padding. */
const FRAMING_BYTES = 16;
/** The maximum payload of a message frame. */
export const MAX_PAYLOAD_BYTES = LIMITS.maxDataMessageBytes + FRAMING_BYTES;

/**
 * Yields frames with copies of the messages' contents. Each frame has at most maxDataFrameBytes, or a single message.
 */
export function* framesOf(
  messages: readonly DataMessage[],
  buffers: BufferPool = withoutRecycling(),
): IterableIterator<Uint8Array<ArrayBuffer>> {
  let first = 0;
  let bytes = 0;
  for (const [at, message] of messages.entries()) {
    const sizeBytes = dataMessageBytes(message);
    if (at > first && bytes + sizeBytes > LIMITS.maxDataFrameBytes) {
      yield frameOf(messages.slice(first, at), bytes, buffers);
      [first, bytes] = [at, 0];
    }
    bytes += sizeBytes;
  }
  if (first < messages.length) yield frameOf(messages.slice(first), bytes, buffers);
}

/** @param sizeBytes The total size of the messages, at most maxDataFrameBytes unless there is only one. */
export function frameOf(
  messages: readonly DataMessage[],
  sizeBytes: number,
  buffers: BufferPool,
): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter(buffers.take(FRAME_HEADER_BYTES + FRAMING_BYTES + sizeBytes));
  encodeMessageBatch(writer.skip(FRAME_HEADER_BYTES), messages);
  const frame = writer.align(PAYLOAD_UNIT_BYTES).finishView();
  sealFrame('messages', frame);
  return frame;
}

/**
 * Decodes the messages of a frame. Their byte strings are views of `payload` and are valid as long as it is. Throws
 * LinkFault on invalid input.
 */
export function decodeMessages(payload: Uint8Array): readonly DataMessage[] {
  return readPayload(payload, decodeMessageBatch);
}

/** Returns the frame that says that the one with this payload checksum cannot be read. */
export function unreadableFrame(checksum: number): Uint8Array {
  const frame = Buffer.alloc(FRAME_HEADER_BYTES + PAYLOAD_UNIT_BYTES);
  frame.writeInt32LE(checksum, FRAME_HEADER_BYTES);
  sealFrame('unreadable', frame);
  return frame;
}

export function decodeUnreadable(payload: Uint8Array): number {
  return readPayload(payload, (reader) => reader.int32());
}
