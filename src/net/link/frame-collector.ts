/** This module builds consecutive frames for links whose payloads are zero-terminated lists. */
import { type BufferPool, DEFAULT_BUFFER_LIMITS, withoutRecycling } from '../../base/buffer-pool.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { ByteSlab } from '../../base/bytes.js';
import { FRAME_HEADER_BYTES, type FrameType, PAYLOAD_UNIT_BYTES, sealFrame } from './frame.js';

/** The longest frame that is copied out. A longer frame takes over the buffer in which it was written. */
const MAX_COPIED_BYTES = 16 * 1024;

export class FrameCollector {
  /** The writer of the current frame. `take` may replace it. */
  writer: ByteWriter;
  /** Lends the frames, which their owner may release. */
  readonly buffers: BufferPool;
  private readonly type: FrameType;
  private readonly slab = new ByteSlab();
  private readonly initialBuffer = new Uint8Array(MAX_COPIED_BYTES);

  constructor(type: FrameType, buffers = withoutRecycling()) {
    this.type = type;
    this.buffers = buffers;
    this.writer = this.newWriter().skip(FRAME_HEADER_BYTES);
  }

  /** The number of bytes added since the last frame. */
  get bytes(): number {
    return this.writer.length - FRAME_HEADER_BYTES;
  }

  /** Drops what has been added since `bytes` had that value. */
  truncate(bytes: number): void {
    this.writer.clear(FRAME_HEADER_BYTES + bytes);
  }

  /** Returns the frame, which the caller owns, and starts the next one. */
  take(): Uint8Array {
    const { writer } = this;
    const { length } = writer.uint8(0).align(PAYLOAD_UNIT_BYTES);
    const hasGrown = length > MAX_COPIED_BYTES;
    const lender = length < DEFAULT_BUFFER_LIMITS.minBytes ? this.slab : this.buffers;
    const frame = hasGrown ? writer.finishView() : writer.moveTo(lender.take(length), 0);
    sealFrame(this.type, frame);
    if (hasGrown) this.writer = this.newWriter();
    this.writer.skip(FRAME_HEADER_BYTES);
    return frame;
  }

  private newWriter(): ByteWriter {
    return new ByteWriter(this.initialBuffer, this.buffers, MAX_COPIED_BYTES);
  }
}
