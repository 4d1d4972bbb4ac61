/**
 * Recycles short-lived buffers: log entries, frames, and the values of requests and replies. Left to the garbage
 * collector, tens of MiB of dead buffers stay resident, the C heap fragments, and V8 starts a full collection whenever
 * they have grown by a few MiB. One pool serves all groups, links and clients of a node (docs/internals/buffers.md).
 */
import { ByteSlab, setBytes } from './bytes.js';

export interface BufferPoolLimits {
  /** The minimum size that is recycled. Shorter arrays are allocated from a slab. */
  readonly minBytes: number;
  /** The maximum number of bytes kept for reuse; 0 disables recycling. */
  readonly maxIdleBytes: number;
}

const MIB = 1024 ** 2;
export const DEFAULT_BUFFER_LIMITS: BufferPoolLimits = { minBytes: 2049, maxIdleBytes: 16 * MIB };
/** The limits for a link that has no access to the pool of a node, as in the client library. */
export const LINK_BUFFER_LIMITS: BufferPoolLimits = { ...DEFAULT_BUFFER_LIMITS, maxIdleBytes: 1.5 * MIB };
const MAX_POOLED_BYTES = 6 * MIB;
/** Each size class is larger by this share, so that a segment, whose length is a power of two, fits with its headers and bitmaps. */
const HEADROOM_SHARE = 1 / 32;

export class BufferPool {
  private readonly limits: BufferPoolLimits;
  private readonly slab = new ByteSlab();
  /** The idle buffers by size class. The class that has gone longest without running out comes first. */
  private readonly idle = new Map<number, ArrayBuffer[]>();
  private idleBytesTotal = 0;
  private readonly lent = new WeakSet<ArrayBufferLike>();
  private pauses = 0;
  /** The buffers returned during a pause. */
  private deferred: ArrayBuffer[] = [];

  constructor(limits: BufferPoolLimits = DEFAULT_BUFFER_LIMITS) {
    this.limits = limits;
  }

  get idleBytes(): number {
    return this.idleBytesTotal;
  }

  /** Whether an array of this length is worth giving back. */
  recycles(length: number): boolean {
    return length >= this.limits.minBytes && length <= MAX_POOLED_BYTES && length <= this.limits.maxIdleBytes;
  }

  /** Returns `length` uninitialized bytes. The caller owns them until it gives them back, which is optional. */
  take(length: number): Uint8Array<ArrayBuffer> {
    if (length < this.limits.minBytes || !this.recycles(length)) return this.slab.take(length);
    const size = sizeClassOf(length);
    const idle = this.idle.get(size);
    let buffer = idle?.pop();
    if (idle?.length === 0) this.idle.delete(size);
    if (buffer === undefined) buffer = new ArrayBuffer(size);
    else this.idleBytesTotal -= size;
    this.lent.add(buffer);
    return new Uint8Array(buffer, 0, length);
  }

  copy(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
    const copy = this.take(bytes.length);
    setBytes(copy, bytes, 0);
    return copy;
  }

  /**
   * Returns the buffer behind `bytes` to the pool. It must not be read afterwards, except during a pause. Ignores
   * buffers that the pool has not lent.
   */
  release(bytes: Uint8Array): void {
    if (!this.recycles(bytes.length)) return;
    const { buffer } = bytes;
    if (!(buffer instanceof ArrayBuffer) || !this.lent.delete(buffer)) return;
    if (this.pauses > 0) this.deferred.push(buffer);
    else this.recycle(buffer);
  }

  /** Keeps the contents of buffers that are given back until the matching `resume`. A link pauses while it has messages to encode. */
  pause(): void {
    this.pauses++;
  }

  resume(): void {
    if (--this.pauses > 0 || this.deferred.length === 0) return;
    for (const buffer of this.deferred) this.recycle(buffer);
    this.deferred = [];
  }

  /** Leaves all idle buffers to the garbage collector. */
  dropIdle(): void {
    this.idle.clear();
    this.idleBytesTotal = 0;
  }

  protected recycle(buffer: ArrayBuffer): void {
    const size = buffer.byteLength;
    const idle = this.idle.get(size);
    if (idle === undefined) this.idle.set(size, [buffer]);
    else idle.push(buffer);
    this.idleBytesTotal += size;
    if (this.idleBytesTotal > this.limits.maxIdleBytes) this.evict();
  }

  /** Drops the buffers that are least in demand, so that those of an earlier workload do not fill the pool. */
  private evict(): void {
    for (const [size, idle] of this.idle) {
      while (this.idleBytesTotal > this.limits.maxIdleBytes && idle.pop() !== undefined) this.idleBytesTotal -= size;
      if (idle.length > 0) return;
      this.idle.delete(size);
    }
  }
}

/** A pool for callers whose links may keep a message beyond a pause. */
export function withoutRecycling(): BufferPool {
  return new BufferPool({ ...DEFAULT_BUFFER_LIMITS, maxIdleBytes: 0 });
}

/** There are two classes for each power of two, so a buffer is at most a third unused. */
function sizeClassOf(length: number): number {
  const power = 1 << (31 - Math.clz32(length));
  const headroom = Math.floor(power * HEADROOM_SHARE);
  if (length <= power + headroom) return power + headroom;
  return length <= power * 1.5 ? power * 1.5 : 2 * power + Math.floor(2 * power * HEADROOM_SHARE);
}
