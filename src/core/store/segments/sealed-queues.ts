/**
 * This module keeps a table's sealed segments in the order of their ranks, so that eviction need not visit all of them.
 * The segments of one head keep their order as time passes, so each head has its own queues: one for the segments that
 * may hold a TTL, and one for the others.
 */
import type { Head, Segment } from './segment.js';

export type SegmentFilter = (segment: Segment) => boolean;

const ANY: SegmentFilter = () => true;

export class SealedQueues {
  private readonly expiring: Record<Head, Segment[]> = { write: [], move: [] };
  private readonly lasting: Record<Head, Segment[]> = { write: [], move: [] };

  /** The segment's head and age must not change until it is removed. */
  add(segment: Segment): void {
    const queue = (segment.soonestExpiryMs < Infinity ? this.expiring : this.lasting)[segment.head];
    queue.splice(positionIn(queue, segment), 0, segment);
  }

  /** Does nothing for a segment that has not been added. */
  remove(segment: Segment): void {
    for (const queue of [this.expiring[segment.head], this.lasting[segment.head]]) {
      const at = positionIn(queue, segment);
      if (queue[at] === segment) queue.splice(at, 1);
    }
  }

  /** Returns the accepted segment with the lowest rank. */
  coldest(accepts = ANY): Segment | undefined {
    return colderOf(firstIn(this.expiring, accepts), firstIn(this.lasting, accepts));
  }

  /** Returns the oldest segment of the write head. */
  oldestWritten(onlyExpiring: boolean, accepts = ANY): Segment | undefined {
    if (onlyExpiring) return this.expiring.write.find((each) => each.soonestExpiryMs < Infinity && accepts(each));
    return colderOf(this.expiring.write.find(accepts), this.lasting.write.find(accepts));
  }

  countOf(head: Head): number {
    return this.expiring[head].length + this.lasting[head].length;
  }

  /** Returns the number of segments of the same head that are not older than this one. */
  countFrom(segment: Segment): number {
    const [expiring, lasting] = [this.expiring[segment.head], this.lasting[segment.head]];
    return expiring.length - positionIn(expiring, segment) + lasting.length - positionIn(lasting, segment);
  }

  /** Like `coldest`, among the segments that may hold a TTL. */
  coldestExpiring(accepts = ANY): Segment | undefined {
    const outdated: Segment[] = [];
    const coldest = firstIn(this.expiring, (segment) => {
      if (segment.soonestExpiryMs < Infinity) return accepts(segment);
      outdated.push(segment);
      return false;
    });
    for (const segment of outdated) {
      this.remove(segment);
      this.add(segment);
    }
    return coldest;
  }
}

function firstIn({ write, move }: Record<Head, Segment[]>, accepts: SegmentFilter): Segment | undefined {
  return colderOf(write.find(accepts), move.find(accepts));
}

/** Ties are broken as within a queue, so that the result does not depend on which queue of its head a segment is in. */
function colderOf(a: Segment | undefined, b: Segment | undefined): Segment | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return a.rank < b.rank || (a.rank === b.rank && isOlder(a, b)) ? a : b;
}

function isOlder(a: Segment, b: Segment): boolean {
  return a.usedAt < b.usedAt || (a.usedAt === b.usedAt && a.serial < b.serial);
}

/** Returns the number of older segments in the queue. */
function positionIn(queue: readonly Segment[], segment: Segment): number {
  let [low, high] = [0, queue.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isOlder(queue[middle]!, segment)) low = middle + 1;
    else high = middle;
  }
  return low;
}
