/**
 * Holds the records that were decoded for each request of a partition, until the request has been decided. A request
 * may need several rounds, because a head names further records, and all must be readable at the same time.
 */
import { asDcacheError, isInternalError, DcacheError } from '../../../base/errors.js';
import { detach } from '../../../base/scheduling/detach.js';
import type { PageNeeds } from '../../../core/store/scan/page-needs.js';
import type { RecordPart } from '../../../core/store/segments/decoded-record.js';
import type { Location } from '../../../core/store/segments/layout.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { RecordHold } from '../../recovery/ports.js';

export class RequestRecords {
  private readonly newHold: () => RecordHold;
  private readonly holds = new Map<PendingRequest, RecordHold>();

  constructor(newHold: () => RecordHold) {
    this.newHold = newHold;
  }

  /** Returns the number of records that the request holds. */
  countOf(pending: PendingRequest): number {
    return this.holds.get(pending)?.count() ?? 0;
  }

  /** Fetches the required records, and the others as far as that is cheap. Returns false if that leaves none. */
  tryReadAhead(pending: PendingRequest, { part, locations, required }: PageNeeds, resume: () => void): boolean {
    const count = locations.length > required ? this.holdOf(pending).affordable(locations) : 0;
    if (count + required === 0) return false;
    this.fetch(pending, locations.slice(0, Math.max(count, required)), resume, part);
    return true;
  }

  private holdOf(pending: PendingRequest): RecordHold {
    let hold = this.holds.get(pending);
    if (hold === undefined) this.holds.set(pending, (hold = this.newHold()));
    return hold;
  }

  /** Calls `resume` when the records are readable, or fails the request. */
  fetch(
    pending: PendingRequest,
    locations: readonly Location[],
    resume: () => void,
    part: RecordPart = 'record',
  ): void {
    const onError = (error: unknown): void => {
      const cause = asDcacheError(error);
      this.release(pending);
      if (!pending.mayHaveApplied || isInternalError(cause)) pending.failed(cause);
      else pending.failed(new DcacheError('OUTCOME_UNKNOWN', cause.message, { cause }));
    };
    detach(this.holdOf(pending).fetch(locations, part), onError, () => {
      if (!pending.settled) resume();
      if (pending.settled) this.release(pending);
    });
  }

  release(pending: PendingRequest): void {
    if (this.holds.size === 0) return;
    this.holds.get(pending)?.release();
    this.holds.delete(pending);
  }

  releaseSettled(): void {
    for (const pending of this.holds.keys()) if (pending.settled) this.release(pending);
  }

  releaseAll(): void {
    for (const pending of this.holds.keys()) this.release(pending);
  }
}
