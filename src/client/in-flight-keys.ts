/** What the requests are about that have gone one way to a node and have no answer yet: enough to tell at once whether another one may go the other way. */
import { slotOf } from '../cluster/slots.js';
import type { KvRequest } from '../store/requests.js';

/** A power of two. Keys that share a place are taken for one, which keeps more in order than has to be. */
const PLACES = 2_048;
/** Of requests that may be about any key, and of the sum over all. */
const [ANY, ALL] = [PLACES, PLACES + 1];

/** What a request touches. */
export interface Touch {
  readonly place: number;
  readonly isWrite: boolean;
}

export function slotBucketOf(request: KvRequest): number {
  return 'key' in request && request.type !== 'transaction' ? slotOf(request.key) & (PLACES - 1) : ANY;
}

export class InFlightKeys {
  /** By place. */
  private readonly requests = new Int32Array(ALL + 1);
  private readonly writes = new Int32Array(ALL + 1);

  /** @param change 1 or -1 */
  count({ place, isWrite }: Touch, change: number): void {
    add(this.requests, place, change);
    if (isWrite) add(this.writes, place, change);
  }

  /** Whether its order with one of them matters. */
  meets({ place, isWrite }: Touch): boolean {
    const counts = isWrite ? this.requests : this.writes;
    return counts[place === ANY ? ALL : place] !== 0 || counts[ANY] !== 0;
  }
}

function add(counts: Int32Array, place: number, change: number): void {
  counts[place] = (counts[place] ?? 0) + change;
  counts[ALL] = (counts[ALL] ?? 0) + change;
}
