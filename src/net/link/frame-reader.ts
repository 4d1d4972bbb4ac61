/** This module turns the bytes that a socket reads into frames. */
import { BufferPool, LINK_BUFFER_LIMITS } from '../../base/buffer-pool.js';
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import { copyInto } from '../../base/bytes.js';
import { checkPayload, type Frame, FRAME_HEADER_BYTES, type FrameHeader, readHeader } from './frame.js';

/** The size of one read while no large payload is in progress. */
const INBOX_BYTES = 64 * 1024;
/**
 * The minimum remainder of a payload that is read directly into its final memory. For less, a copy is cheaper than
 * another read.
 */
const MIN_DIRECT_BYTES = 16 * 1024;
/** The slab size. Payloads of up to a quarter of it share a slab. */
const SLAB_BYTES = 64 * 1024;
const NOTHING = new Uint8Array(0);

/**
 * Reassembles frames from socket reads that may be split anywhere. Large payloads are read directly into their final
 * memory, except for their beginnings. Others are copied out of the shared read buffer, many into one slab. Memory that
 * is no longer referenced is reused, because V8 runs a full collection whenever off-heap buffers have grown by a few
 * megabytes (base/buffer-pool.ts).
 */
export class FrameReader {
  /** The size above which payloads are refused. It may be changed between two pieces. */
  maxPayloadBytes: number;
  /** Lends the memory of large payloads. It may be changed likewise. */
  buffers = new BufferPool(LINK_BUFFER_LIMITS);
  private readonly headerBytes = new Uint8Array(FRAME_HEADER_BYTES);
  /** The bytes filled in `headerBytes` while `header` is undefined, and in `payload` afterwards. */
  private used = 0;
  /** The header of the incomplete frame. */
  private header: FrameHeader | undefined;
  private payload: Uint8Array | undefined;
  /** The large payloads that were delivered with the last piece. */
  private lent: readonly Uint8Array[] = NO_ITEMS;
  /** slab[0..slabUsed) holds payloads. Those below slabKept may be referenced indefinitely. */
  private slab = NOTHING;
  private slabUsed = 0;
  private slabKept = 0;
  private inbox = NOTHING;
  /** The buffer that the socket reads into: the inbox, or the rest of `payload`. */
  private target: Uint8Array = NOTHING;

  constructor(maxPayloadBytes: number) {
    this.maxPayloadBytes = maxPayloadBytes;
  }

  /** The payload checksum of the frame that is incomplete, if any. */
  get pendingChecksum(): number | undefined {
    return this.header?.payloadCrc;
  }

  /** Returns the buffer for the next read. `onRead` then reports how many bytes were read. */
  freeSpace(): Uint8Array {
    const { payload, used } = this;
    if (payload !== undefined && payload.length - used >= MIN_DIRECT_BYTES) this.target = payload.subarray(used);
    else {
      if (this.inbox.length === 0) this.inbox = new Uint8Array(INBOX_BYTES);
      this.target = this.inbox;
    }
    return this.target;
  }

  /**
   * Returns the frames that are complete after `count` bytes have been read into the buffer from `freeSpace`.
   * @throws LinkFault, as `take` does.
   */
  onRead(count: number): readonly Frame[] {
    if (this.target === this.inbox) return this.take(this.inbox, count);
    this.used += count;
    return this.take(NOTHING);
  }

  /**
   * Returns the frames that `piece[0..end)` completes. The piece is only read.
   * @throws LinkFault, after which the reader is unusable.
   */
  take(piece: Uint8Array, end = piece.length): readonly Frame[] {
    let frames: readonly Frame[] = NO_ITEMS;
    this.lent = NO_ITEMS;
    this.slabKept = this.slabUsed - this.partialSlabBytes;
    let at = 0;
    for (;;) {
      if (this.header === undefined) {
        if (at === end) return frames;
        at += this.fill(this.headerBytes, piece, at, end);
        if (this.used < FRAME_HEADER_BYTES) return frames;
        this.header = readHeader(this.headerBytes, this.maxPayloadBytes);
        this.used = 0;
      }
      const { header } = this;
      const payload = (this.payload ??= this.memoryFor(header.payloadBytes));
      at += this.fill(payload, piece, at, end);
      if (this.used < payload.length) return frames;
      checkPayload(header, payload);
      frames = appended(frames, { type: header.type, payload });
      if (payload.length > SLAB_BYTES / 4) this.lent = appended(this.lent, payload);
      this.header = undefined;
      this.payload = undefined;
      this.used = 0;
    }
  }

  /** Declares that the payloads of the frames from the last piece are no longer referenced. */
  reuse(): void {
    if (this.lent.length > 0) for (const payload of this.lent) this.buffers.release(payload);
    this.lent = NO_ITEMS;
    // The next frame may begin after them.
    if (this.partialSlabBytes === 0) this.slabUsed = this.slabKept;
  }

  /**
   * Exempts a payload of the last piece from `reuse`, so that the caller may release it to the pool. Returns false if it
   * shares its memory with others.
   */
  tryTakeOver(payload: Uint8Array): boolean {
    if (!this.lent.includes(payload)) return false;
    this.lent = this.lent.filter((other) => other !== payload);
    return true;
  }

  /** The number of bytes at the end of the slab's used part that the incomplete frame occupies. */
  private get partialSlabBytes(): number {
    return this.payload !== undefined && this.payload.length <= SLAB_BYTES / 4 ? this.payload.length : 0;
  }

  /** @returns a buffer of exactly that size, aligned to 8 bytes. The receiver owns it until it is given back. */
  private memoryFor(bytes: number): Uint8Array {
    if (bytes <= SLAB_BYTES / 4) return this.partOfSlab(bytes);
    return this.buffers.recycles(bytes) ? this.buffers.take(bytes) : Buffer.allocUnsafeSlow(bytes);
  }

  private partOfSlab(bytes: number): Uint8Array {
    if (this.slabUsed + bytes > this.slab.length) {
      this.slab = new Uint8Array(SLAB_BYTES);
      this.slabUsed = this.slabKept = 0;
    }
    this.slabUsed += bytes;
    return this.slab.subarray(this.slabUsed - bytes, this.slabUsed);
  }

  /**
   * Copies bytes from `piece`, starting at `at`, to the fill position of `target`. Returns the number of bytes copied.
   */
  private fill(target: Uint8Array, piece: Uint8Array, at: number, end: number): number {
    const { used } = this;
    const count = Math.min(target.length - used, end - at);
    copyInto(target, used, piece, at, count);
    this.used += count;
    return count;
  }
}
