/** The segments that were listed at the start of a learner's stream, and that are neither installed nor released yet. */
import type { Paced } from '../../../base/paced.js';
import type { SegmentListing } from '../messages.js';
import type { MissingStripes } from './missing-stripes.js';

export class AwaitedSegments {
  /** Read-only for other classes. */
  size = 0;
  /** The number of those whose bytes the stream has yet to deliver. Read-only for other classes. */
  missingCount = 0;
  private readonly stripes: MissingStripes;
  /** Whether this node has retained the bytes, by segment number. */
  private readonly isKept = new Map<number, boolean>();

  constructor(stripes: MissingStripes) {
    this.stripes = stripes;
  }

  /** @param kept The numbers of those listed segments whose bytes this node has. */
  *fill(listed: readonly SegmentListing[], kept: readonly number[]): Paced<void> {
    for (const number of kept) {
      this.isKept.set(number, true);
      yield;
    }
    for (const { number } of listed) {
      if (!this.has(number)) {
        this.isKept.set(number, false);
        this.countMissing(number, 1);
      }
      yield;
    }
    this.size = this.isKept.size;
  }

  has(number: number): boolean {
    return this.isKept.has(number);
  }

  delete(number: number): boolean {
    if (this.isKept.get(number) === false) this.countMissing(number, -1);
    const wasAwaited = this.isKept.delete(number);
    this.size = this.isKept.size;
    return wasAwaited;
  }

  private countMissing(number: number, change: 1 | -1): void {
    this.missingCount += change;
    this.stripes.onSegment(number, change);
  }
}
