/**
 * A pool of shard-sized shared-memory buffers for rebuilds, holding both received shards and computed results. Buffers
 * are reused because dropped shared memory lingers: V8 does not count it when deciding to collect garbage, and every
 * thread that has seen it must first collect its own reference. All groups of a node share one pool.
 */
import { assert } from '../../base/assert.js';

/**
 * The maximum size of the idle buffers, which is enough for a few concurrent rebuilds of the largest segments
 * (rebuild-scheduler.ts).
 */
const MAX_IDLE_BYTES = 16 * 1024 * 1024;

export class ShardBuffers {
  /** The idle buffers by size. */
  private readonly idle = new Map<number, Uint8Array[]>();
  private idleBytesTotal = 0;

  /** The total size of the idle buffers. */
  get idleBytes(): number {
    return this.idleBytesTotal;
  }

  /** Returns an uninitialized buffer, which the caller owns until it gives it back. */
  take(sizeBytes: number): Uint8Array {
    const buffer = this.idle.get(sizeBytes)?.pop();
    if (buffer === undefined) return new Uint8Array(new SharedArrayBuffer(sizeBytes));
    this.idleBytesTotal -= sizeBytes;
    return buffer;
  }

  /** Takes back a buffer obtained from `take`. No codec job or other user may access it any more. */
  release(buffer: Uint8Array): void {
    const sizeBytes = buffer.length;
    assert(
      buffer.buffer instanceof SharedArrayBuffer && buffer.buffer.byteLength === sizeBytes,
      'a buffer is complete',
    );
    if (this.idleBytesTotal + sizeBytes > MAX_IDLE_BYTES) return;
    const others = this.idle.get(sizeBytes) ?? [];
    assert(!others.includes(buffer), 'a buffer is released once');
    this.idle.set(sizeBytes, others);
    others.push(buffer);
    this.idleBytesTotal += sizeBytes;
  }
}
