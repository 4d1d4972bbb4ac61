/**
 * Tracks the keys of the requests in flight on one path to a node, enough to decide quickly whether another request may
 * take the other path.
 */
import { slotOf } from '../base/slots.js';
import type { KvRequest } from '../core/store/requests.js';

/**
 * The number of buckets, a power of two. Keys in the same bucket count as one key, which orders more requests than
 * necessary.
 */
const BUCKETS = 2_048;
/** The buckets for requests that may touch any key, and for the total over all buckets. */
const [ANY, ALL] = [BUCKETS, BUCKETS + 1];

/** The bucket that a request touches, and whether it writes. */
export interface KeyAccess {
  readonly index: number;
  readonly isWrite: boolean;
}

export function slotBucketOf(request: KvRequest): number {
  return 'key' in request && request.type !== 'transaction' ? slotOf(request.key) & (BUCKETS - 1) : ANY;
}

export class InFlightKeys {
  /** The number of requests in flight, by slot bucket. */
  private readonly requests = new Int32Array(ALL + 1);
  private readonly writes = new Int32Array(ALL + 1);

  /** @param change 1 or -1. */
  count({ index, isWrite }: KeyAccess, change: number): void {
    add(this.requests, index, change);
    if (isWrite) add(this.writes, index, change);
  }

  /** Returns whether a request must stay ordered with one in flight. */
  conflictsWith({ index, isWrite }: KeyAccess): boolean {
    const counts = isWrite ? this.requests : this.writes;
    return counts[index === ANY ? ALL : index] !== 0 || counts[ANY] !== 0;
  }
}

function add(counts: Int32Array, index: number, change: number): void {
  counts[index] = (counts[index] ?? 0) + change;
  counts[ALL] = (counts[ALL] ?? 0) + change;
}
