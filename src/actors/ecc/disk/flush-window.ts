/**
 * Limits the bytes that are written and not flushed to what the disk flushes in a short time, like the congestion
 * window of TCP (docs/internals/persistence.md, I172). A long flush would delay every other one on its file system,
 * including those of the Raft log, and could not be told from a hung disk. The module is pure.
 */

/** A flush should take at most this much longer than the fastest one. */
const TARGET_MS = 250;
/** The smallest window, which is also the first, is this share of the largest. */
const MIN_SHARE = 1 / 16;
/** A flush is due when this share of the window is written, so that writes can continue during it. */
const DUE_SHARE = 1 / 2;

export class FlushWindow {
  /** Read-only for other classes. */
  bytes: number;
  private readonly maxBytes: number;
  private fastestMs = Infinity;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
    this.bytes = MIN_SHARE * maxBytes;
  }

  get dueBytes(): number {
    return DUE_SHARE * this.bytes;
  }

  onFlushed(bytes: number, tookMs: number): void {
    // A first flush that is large shows the disk's throughput, and not its latency.
    if (bytes < DUE_SHARE * MIN_SHARE * this.maxBytes) this.fastestMs = Math.min(this.fastestMs, tookMs);
    const transferMs = tookMs - (this.fastestMs === Infinity ? 0 : this.fastestMs);
    const fittingBytes = transferMs > 0 ? (bytes * TARGET_MS) / transferMs : Infinity;
    // A short flush that is on time says nothing about the throughput.
    if (bytes < this.dueBytes && transferMs <= TARGET_MS) return;
    this.bytes = Math.max(MIN_SHARE * this.maxBytes, Math.min(fittingBytes, 2 * this.bytes, this.maxBytes));
  }
}
