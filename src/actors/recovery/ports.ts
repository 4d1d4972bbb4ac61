/** Defines what the recovery actor offers to the shard store. */
import type { RecordPart } from '../../core/store/segments/decoded-record.js';
import type { Location } from '../../core/store/segments/layout.js';
import type { RebuildPriority } from './rebuild-scheduler.js';

export interface SegmentRebuilder {
  /**
   * Restores the bytes of a partition's sealed segments to its store. They are present in the event-loop iteration in
   * which the promise resolves. Segments that are already present, or gone by then, are skipped. Rejects with a
   * DcacheError if they cannot be rebuilt in reasonable time.
   * @param priority Defaults to urgent.
   */
  rebuild(position: number, numbers: readonly number[], priority?: RebuildPriority): Promise<void>;
}

/** The decoded records of one partition that a request needs. They stay readable in its store until `release`. */
export interface RecordHold {
  /**
   * Decodes records, and skips those that have gone by then. Rejects with a DcacheError if one cannot be decoded in
   * reasonable time.
   */
  fetch(locations: readonly Location[], part: RecordPart): Promise<void>;
  /** Returns how many of the leading records can be read ahead without rebuilding more than a few segments. */
  affordable(locations: readonly Location[]): number;
  count(): number;
  /** Ends the hold. A fetch in progress resolves early. */
  release(): void;
}

export interface Rebuilder extends SegmentRebuilder {
  hold(position: number): RecordHold;
}
