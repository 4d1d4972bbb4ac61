/** Keeps a running total of the memory that a learner still needs for the segments of one group (resync-space.ts). */
import type { SegmentLayout } from '../../store/segments/layout.js';
import { segmentCharge } from '../../store/segments/segment.js';

export class MissingStripes {
  /** The memory of the stripes in which a segment is missing and that have no shard yet. Read-only for other classes. */
  bytes = 0;
  private readonly layout: SegmentLayout;
  private readonly hasShard: (number: number) => boolean;
  /** The number of missing segments, by stripe. */
  private readonly counts = new Map<number, number>();

  constructor(layout: SegmentLayout, hasShard: (number: number) => boolean) {
    this.layout = layout;
    this.hasShard = hasShard;
  }

  /** Counts a segment that has become missing (1), or that has arrived or been released (-1). */
  onSegment(number: number, change: 1 | -1): void {
    const before = this.counts.get(number) ?? 0;
    const count = before + change;
    if (count === 0) this.counts.delete(number);
    else this.counts.set(number, count);
    if ((before === 0 || count === 0) && !this.hasShard(number)) this.bytes += change * this.chargeOf(number);
  }

  /** Counts a parity shard that has been created (1) or dropped (-1). */
  onShard(number: number, change: 1 | -1): void {
    if (this.counts.has(number)) this.bytes -= change * this.chargeOf(number);
  }

  clear(): void {
    this.counts.clear();
    this.bytes = 0;
  }

  private chargeOf(number: number): number {
    return segmentCharge(this.layout.sizeBytes(number));
  }
}
