/**
 * This module decides how much of a store may be evicted segments that wait for their stripes (I151 d).
 *
 * The partitions of a group get their values at random, so the segments of a stripe differ in age. With n values in a
 * partition, the difference amounts to about √n of them. A store of large values must therefore wait longer.
 */
import type { Segment } from '../segments/segment.js';
import type { SegmentTable } from '../segments/segment-table.js';
import { TARGET_LIVE_SHARE } from './cleaner.js';
import type { MemoryLimiter } from './memory-limiter.js';
import { MAX_SURVIVOR_SHARE } from './survivors.js';

/** The moving averages cover the eviction of about this share of the store. */
const AVERAGED_SHARE = 1 / 4;
/** Writes would clean a store with more dead bytes. */
const MAX_DEAD_SHARE = 1 - TARGET_LIVE_SHARE;

type Table = Pick<SegmentTable, 'writtenBytes' | 'liveBytes'>;

export class StripeWaits {
  private readonly table: Table;
  private readonly limiter: Pick<MemoryLimiter, 'waitingShare'>;
  /** The size of the value to which an evicted byte belonged, on average. */
  private valueBytes = 0;
  /** The average share of the bytes that stayed when their turn came. */
  private survivorShare = 0;

  constructor(table: Table, limiter: Pick<MemoryLimiter, 'waitingShare'>) {
    this.table = table;
    this.limiter = limiter;
  }

  onEvicted(valueBytes: number): void {
    const weight = this.weightOf(valueBytes);
    this.valueBytes += weight * (valueBytes - this.valueBytes);
    this.survivorShare -= weight * this.survivorShare;
  }

  onSurvived(bytes: number): void {
    this.survivorShare += this.weightOf(bytes) * (1 - this.survivorShare);
  }

  /** The share of dead bytes up to which empty segments wait. */
  get deadShare(): number {
    // Many survivors keep most stripes alive, so that waiting would only cost keys.
    if (this.survivorShare >= MAX_SURVIVOR_SHARE || this.limiter.waitingShare === 0) return 0;
    const spreadShare = Math.sqrt(this.valueBytes / Math.max(1, this.table.writtenBytes));
    return Math.max(this.limiter.waitingShare, Math.min(spreadShare, MAX_DEAD_SHARE));
  }

  /** Returns whether a segment may wait once it is empty, if necessary in place of an older one. */
  mayWait({ length, liveBytes }: Pick<Segment, 'length' | 'liveBytes'>): boolean {
    const { table } = this;
    const otherDeadBytes = table.writtenBytes - table.liveBytes - (length - liveBytes);
    return Math.max(length, otherDeadBytes) < table.writtenBytes * this.deadShare;
  }

  private weightOf(bytes: number): number {
    return bytes / Math.max(1, bytes + AVERAGED_SHARE * this.table.liveBytes);
  }
}
