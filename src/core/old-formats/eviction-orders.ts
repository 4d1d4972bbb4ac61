/**
 * This module holds the eviction orders of raft mode before cluster version 13. Old logs must replay to the same state,
 * so nothing here may change.
 */
import { findHead } from '../store/collections/bucket-records.js';
import { offsetOf, segmentOf } from '../store/segments/layout.js';
import type { PartitionStore } from '../store/segments/partition-store.js';
import { isNumbered, type RecordView } from '../store/segments/record.js';
import type { SegmentFilter } from '../store/segments/sealed-queues.js';
import type { Segment } from '../store/segments/segment.js';
import type { SegmentTable } from '../store/segments/segment-table.js';
import type { MemoryLimiter } from '../store/reclaim/memory-limiter.js';
import type { SegmentOrder } from '../store/reclaim/orders/segment-order.js';
import type { SampleRanking } from '../store/reclaim/orders/soonest-expiry.js';

/** Ranks the records with a read mark after all others. */
const READ_RANK = 2 ** 48;

/** The order of `lru`: CLOCK over the log. A record that was read since it was written moves, and loses its mark. */
export class ClockOrder implements SegmentOrder {
  readonly maxSparedBytes = 256 * 1024;
  readonly emptiesAtOnce = false;
  private readonly store: PartitionStore;
  private readonly rules: Pick<MemoryLimiter, 'keepsLarge'>;

  constructor(store: PartitionStore, rules: ClockOrder['rules']) {
    this.store = store;
    this.rules = rules;
  }

  next(isCandidate: SegmentFilter): Segment | undefined {
    const { table } = this.store;
    let oldest: Segment | undefined;
    for (let number = 1; number < table.limit; number++) {
      const segment = table.maybe(number);
      if (segment?.isCleanable === true && segment.serial < (oldest?.serial ?? Infinity) && isCandidate(segment))
        oldest = segment;
    }
    return oldest;
  }

  /** A large value is in use while its first record is marked, or closer to the newest segment than to this one. */
  isInUse(segment: Segment, offset: number, view: RecordView): boolean {
    if (!isNumbered(view.kind)) return segment.isTouched(offset);
    const location = findHead(this.store, view);
    if (location === 0) return false;
    const { table } = this.store;
    const head = table.get(segmentOf(location));
    return head.isTouched(offsetOf(location)) || (this.isPart(view) && 2 * head.serial > segment.serial + table.opened);
  }

  isPart({ kind }: RecordView): boolean {
    return isNumbered(kind) && this.rules.keepsLarge;
  }

  maySpare(): boolean {
    return true;
  }
}

/** The order of `volatile-lru`: the oldest sampled record without a read mark. Each sample clears one mark. */
export const SAMPLED_RECENCY: SampleRanking = {
  rankOf: (segment, offset) => segment.serial + (segment.isTouched(offset) ? READ_RANK : 0),
  onFirstCandidate: (segment, offset) => segment.clearTouched(offset),
};

/**
 * Prepares a table for S3-FIFO. Snapshots of these orders have no ages, so the ages are derived from state that all
 * replicas share.
 * @param moveHead The number of the open segment for moves.
 */
export function resetAges(table: SegmentTable, moveHead: number): void {
  table.clock.openings = table.opened;
  for (const segment of table.all())
    table.setAge(segment, segment.number === moveHead ? 'move' : 'write', segment.serial);
}
