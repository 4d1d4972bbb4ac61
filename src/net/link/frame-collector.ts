/** This module builds consecutive frames for links whose payloads are zero-terminated lists. */
import { ByteWriter } from '../../base/byte-writer.js';
import { ByteSlab } from '../../base/bytes.js';
import { FRAME_HEADER_BYTES, type FrameType, PAYLOAD_UNIT_BYTES, sealFrame } from './frame.js';

/** The longest frame that is copied out. A longer frame takes over the buffer in which it was written. */
const MAX_COPIED_BYTES = 16 * 1024;

export class FrameCollector {
  readonly writer = new ByteWriter(MAX_COPIED_BYTES).skip(FRAME_HEADER_BYTES);
  private readonly type: FrameType;
  private readonly slab = new ByteSlab();

  constructor(type: FrameType) {
    this.type = type;
  }

  /** The number of bytes added since the last frame. */
  get bytes(): number {
    return this.writer.length - FRAME_HEADER_BYTES;
  }

  /** Returns the frame, which the caller owns, and starts the next one. */
  take(): Uint8Array {
    const { writer } = this;
    const { length } = writer.uint8(0).align(PAYLOAD_UNIT_BYTES);
    const frame = length > MAX_COPIED_BYTES ? writer.finishView() : writer.moveTo(this.slab.take(length), 0);
    sealFrame(this.type, frame);
    writer.skip(FRAME_HEADER_BYTES);
    return frame;
  }
}
