/** This module defines an eviction order that works on whole segments. It only decides, and evictor.ts acts. */
import type { RecordView } from '../../segments/record.js';
import type { SegmentFilter } from '../../segments/sealed-queues.js';
import type { Segment } from '../../segments/segment.js';

export interface SegmentOrder {
  /** The bytes of records in use that one eviction moves before it evicts the next one anyway. This bounds the pause. */
  readonly maxSparedBytes: number;
  /** Whether a segment is emptied at once. Otherwise its values are evicted one by one, as memory is needed. */
  readonly emptiesAtOnce: boolean;
  /** Returns the sealed segment to empty next. It changes nothing. */
  next(isCandidate: SegmentFilter): Segment | undefined;
  /** Returns whether the value that the record belongs to should stay. */
  isInUse(segment: Segment, offset: number, view: RecordView): boolean;
  /** Returns whether the record is one of many that are kept or evicted together. */
  isPart(view: RecordView): boolean;
  /** Keeps a whole segment without moving its records, if all of them should stay. Returns whether it did. */
  tryKeepInPlace?(segment: Segment): boolean;
  /**
   * Returns whether another record may be moved instead of evicted.
   * @param wasSpared Whether the current eviction has moved it already.
   */
  maySpare(wasSpared: boolean): boolean;
  /** Returns the credit (key-use.ts) with which a record that stays counts as new, or undefined if it keeps its age. */
  renewalOf?(segment: Segment, offset: number): number | undefined;
  onSpared?(bytes: number): void;
  onEvicted?(bytes: number): void;
}
