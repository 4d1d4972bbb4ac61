/** Data messages in frames: those of one turn in one frame, or in a few when they are large. */
import { ByteReader, MalformedBytes } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { ByteSlab } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { dataMessageBytes } from '../../replication/message-codec.js';
import type { DataMessage } from '../../replication/messages.js';
import { readTurn, writeTurn } from '../../replication/turn-codec.js';
import { FRAME_HEADER_BYTES, LinkFault, PAYLOAD_UNIT_BYTES, sealFrame } from './frame.js';

/** The count of messages, and padding. */
const FRAMING_BYTES = 16;
/** Of a frame with messages. */
export const MAX_PAYLOAD_BYTES = LIMITS.maxDataMessageBytes + FRAMING_BYTES;

/** How frames are written. */
export interface Framing {
  /** What they are written in, and may be given back to. */
  readonly buffers: FrameBuffers;
  /** See `writeTurn`. */
  readonly joinsPartitions: boolean;
}

/** Copies what the messages hold. Each frame is of at most maxDataFrameBytes, or of one message. */
export function* framesOf(
  messages: readonly DataMessage[],
  framing: Framing = { buffers: new FrameBuffers(), joinsPartitions: true },
): IterableIterator<Uint8Array<ArrayBuffer>> {
  let first = 0;
  let bytes = 0;
  for (const [at, message] of messages.entries()) {
    const sizeBytes = dataMessageBytes(message);
    if (at > first && bytes + sizeBytes > LIMITS.maxDataFrameBytes) {
      yield frameOf(messages.slice(first, at), bytes, framing);
      [first, bytes] = [at, 0];
    }
    bytes += sizeBytes;
  }
  if (first < messages.length) yield frameOf(messages.slice(first), bytes, framing);
}

/** @param sizeBytes of all messages, at most maxDataFrameBytes unless there is one */
export function frameOf(
  messages: readonly DataMessage[],
  sizeBytes: number,
  { buffers, joinsPartitions }: Framing,
): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter(buffers.take(FRAME_HEADER_BYTES + FRAMING_BYTES + sizeBytes));
  writeTurn(writer.skip(FRAME_HEADER_BYTES), messages, joinsPartitions);
  const frame = writer.align(PAYLOAD_UNIT_BYTES).finishView();
  sealFrame('messages', frame);
  return frame;
}

/** Byte strings of the messages are views of `payload`, which is theirs. Throws LinkFault. */
export function messagesIn(payload: Uint8Array): DataMessage[] {
  try {
    const reader = new ByteReader(payload);
    const messages = readTurn(reader);
    reader.align(PAYLOAD_UNIT_BYTES);
    reader.end();
    return messages;
  } catch (error) {
    if (error instanceof MalformedBytes) throw new LinkFault('malformed', `a frame cannot be read: ${error.message}`);
    throw error;
  }
}

/** Smaller frames are many, and cheap. */
export const SMALLEST_REUSED_BYTES = 64 * 1024;
const LARGEST_BYTES = 1024 * 1024;
/** What a frame has beside the bytes of a segment, whose lengths are often powers of two: its bits, and headers. */
const BESIDE_BYTES = 8 * 1024;
/** Idle, in all: what is under way of a few links that feed a learner. */
const MAX_IDLE_BYTES = 4 * 1024 * 1024;

/**
 * Memory that large frames are written in, used again when their bytes have left. V8 begins a full collection when the buffers outside of its
 * heap have grown by 8 MiB, which costs a node that sends segments more than sending them does; and fresh memory has
 * to be mapped and zeroed by the system. One for all links of a node.
 */
export class FrameBuffers {
  /** By size: a power of two, and room for what is beside. */
  private readonly idle = new Map<number, Uint8Array<ArrayBuffer>[]>();
  private idleBytesTotal = 0;
  private readonly slab = new ByteSlab();

  get idleBytes(): number {
    return this.idleBytesTotal;
  }

  /** At least `sizeBytes`, of any content if they are many. The caller's until it is given back, which need not be. */
  take(sizeBytes: number): Uint8Array<ArrayBuffer> {
    if (sizeBytes < SMALLEST_REUSED_BYTES) return this.slab.take(sizeBytes);
    if (sizeBytes > LARGEST_BYTES) return new Uint8Array(sizeBytes);
    let size = SMALLEST_REUSED_BYTES;
    while (size + BESIDE_BYTES < sizeBytes) size *= 2;
    size += BESIDE_BYTES;
    const buffer = this.idle.get(size)?.pop();
    if (buffer === undefined) return new Uint8Array(size);
    this.idleBytesTotal -= size;
    return buffer;
  }

  /** Nobody looks at the buffer under `frame` any more, of which it is the beginning. Buffers from elsewhere are none to it. */
  giveBack({ buffer }: Uint8Array<ArrayBuffer>): void {
    const size = buffer.byteLength;
    const power = size - BESIDE_BYTES;
    const isOfThese = power >= SMALLEST_REUSED_BYTES && power <= LARGEST_BYTES && (power & (power - 1)) === 0;
    if (!isOfThese || this.idleBytesTotal + size > MAX_IDLE_BYTES) return;
    const idle = this.idle.get(size) ?? [];
    idle.push(new Uint8Array(buffer));
    this.idle.set(size, idle);
    this.idleBytesTotal += size;
  }
}
