/**
 * This module chooses the segment that eviction empties next: the first of an order that is worth emptying. It changes
 * nothing.
 *
 * The choice is among all sealed segments, local or not, because an acting primary must not evict the newest values
 * merely because only those are local. There a release frees memory only if no other segment remains in its parity shard
 * (`MemoryLimiter.frees`). Other segments are still emptied, but one at a time: the next segment reuses the stripe and
 * adds no shard. While there is such a stripe, other partitions have to free memory. If they cannot (`isLastResort`), the
 * first segment whose release does free memory is chosen.
 */
import type { PartitionStore } from '../segments/partition-store.js';
import type { SegmentFilter } from '../segments/sealed-queues.js';
import type { Segment } from '../segments/segment.js';
import type { MemoryLimiter } from './memory-limiter.js';
import type { SegmentOrder } from './orders/segment-order.js';
import { LAST_RANK, type ExemptSegments } from './exempt-segments.js';

export class VictimSegments {
  private readonly store: PartitionStore;
  private readonly limiter: MemoryLimiter;
  private readonly isEligible: SegmentFilter;

  constructor(store: PartitionStore, limiter: MemoryLimiter, exempt: ExemptSegments) {
    this.store = store;
    this.limiter = limiter;
    this.isEligible = (segment) => !exempt.has(segment);
  }

  /** Returns the accepted segment with the lowest rank, among those that the policy may evict from. */
  readonly coldest = (accepts: SegmentFilter): Segment | undefined => {
    const { sealed } = this.store.table;
    if (this.limiter.waitingShare > 0) return sealed.coldest((segment) => segment.liveBytes > 0 && accepts(segment));
    if (this.limiter.policy !== 'volatile-lru') return sealed.coldest(accepts);
    return sealed.coldestExpiring((segment) => this.isEligible(segment) && accepts(segment));
  };

  /** The lowest rank that can be evicted, which is above LAST_RANK for a last resort, or Infinity if there is none. */
  get coldestAt(): number {
    return this.coldest(this.isEligible)?.rank ?? LAST_RANK + (this.store.table.coldest?.rank ?? Infinity);
  }

  /** Returns whether a sealed segment may hold keys that are not exempt. */
  hasEligible(order: SegmentOrder): boolean {
    return this.first(order, this.isEligible) !== undefined;
  }

  next(order: SegmentOrder, isLastResort: boolean, skipped: ReadonlySet<number>): Segment | undefined {
    const next = this.among(order, isLastResort, (segment) => this.isEligible(segment) && !skipped.has(segment.number));
    if (next !== undefined) return next;
    if ((skipped.size > 0 || !isLastResort) && this.hasEligible(order)) return undefined;
    return this.among(order, isLastResort, ({ number }) => !skipped.has(number));
  }

  /** Returns whether releasing this segment helps, by freeing memory or by sparing the next segment a new shard. */
  readonly mayEmpty: SegmentFilter = ({ number }) =>
    this.limiter.frees(number) || !this.limiter.isShared(this.store.table.numbers.lowestFree(0));

  private among(order: SegmentOrder, isLastResort: boolean, isCandidate: SegmentFilter): Segment | undefined {
    const first = this.first(order, isCandidate);
    if (first === undefined || this.mayEmpty(first)) return first;
    if (!isLastResort) return undefined;
    return this.first(order, (segment) => isCandidate(segment) && this.limiter.frees(segment.number));
  }

  /**
   * Skips segments that contain only fragments of values still being written. Nothing in them may be evicted, and
   * moving the fragments would make them look new, so one upload would be moved again and again while cold values stay.
   */
  private first(order: SegmentOrder, isCandidate: SegmentFilter): Segment | undefined {
    const beingWritten = this.store.headless.bytesBySegment();
    return order.next(
      (segment) =>
        (segment.liveBytes === 0 || segment.liveBytes !== beingWritten.get(segment.number)) && isCandidate(segment),
    );
  }
}
