/** The segments that were sealed when a stream began and have not been cut yet, in the order in which they are sent. */
import type { Paced } from '../../../base/paced.js';
import type { Segment } from '../../store/segments/segment.js';
import type { SegmentListing } from '../messages.js';

export class UnsentSegments {
  /** Read-only for other classes, like the next field. */
  count = 0;
  totalBytes = 0;
  private readonly byNumber: (Segment | undefined)[];
  /** The numbers of the segments that the learner has. Their metadata is small and frees its memory, so they go first. */
  private kept: readonly number[] = [];
  /** A position in `kept`, followed by all numbers. */
  private cursor = 0;

  /** @param byNumber The result of `SegmentTable.sealedByNumber`, which is handed over. */
  constructor(byNumber: (Segment | undefined)[]) {
    this.byNumber = byNumber;
  }

  /** Counts and lists the segments. A sealed segment's length and checksum never change, even after its release. */
  *list(): Paced<readonly SegmentListing[]> {
    const listings: SegmentListing[] = [];
    for (const segment of this.byNumber) {
      if (segment === undefined) continue;
      this.count = listings.push({ number: segment.number, checksum: segment.checksum });
      this.totalBytes += segment.length;
      yield;
    }
    return listings;
  }

  setKept(numbers: readonly number[]): void {
    this.kept = numbers;
  }

  /** Yields the segments in order, with whether the learner has each. */
  *upcoming(): IterableIterator<{ readonly segment: Segment; readonly isKept: boolean }> {
    const { kept, byNumber } = this;
    for (let at = this.cursor; at < kept.length + byNumber.length; at++) {
      const number = kept[at] ?? at - kept.length;
      const segment = byNumber[number];
      if (segment === undefined && at === this.cursor) this.cursor++;
      if (segment === undefined || (at >= kept.length && kept.includes(number, this.cursor))) continue;
      yield { segment, isKept: at < kept.length };
    }
  }

  remove({ number }: Segment): void {
    this.byNumber[number] = undefined;
    this.count--;
  }
}
