/**
 * This module adapts how much longer a key stays once it has been used, and with that the share of the cache that is
 * left for new keys (orders/s3-fifo.ts). As in ARC (Megiddo and Modha, FAST 2003), requests for keys of the ghost queue
 * steer it: one that was evicted before its first use shortens the protection, and one that had been used lengthens it.
 *
 * ARC sets the sizes of its queues. A ratio of ages has the advantage that its lower bound is close to LRU, so that new
 * keys cannot crowd out those that are in use, and that the ranks of partitions stay comparable.
 *
 * The ghost queue is local, and so is everything here except `lifetimes`. A Raft leader logs `wantedLifetimes`.
 */

/** The initial protection, and the only one in Raft logs before cluster version 17. It is part of the log format. */
export const MAX_LIFETIMES = 6;
/**
 * At 2, a key that is used just before its probation ends gets as long again, as under LRU. The rest is a margin for
 * partitions that evict unevenly. With less, keys that are used regularly would be lost.
 */
const MIN_LIFETIMES = 1.5;
/** `lifetimes` is a whole number of these steps. It is part of the log format. */
export const LIFETIME_STEP = 1 / 8;

// Each event changes the logarithm of the protection by its weight, divided by the number of keys in the store.
const UNUSED_MISS_WEIGHT = -12;
/** It is six times as large, because skewed reads request many keys of both kinds, and do best with full protection. */
const USED_MISS_WEIGHT = 72;
/** This restores the protection during a scan, before the scan has displaced the keys that are in use. */
const UNUSED_EVICTION_WEIGHT = 1 / 4;
/** The wanted protection is within this factor of that in force, so a new leader continues from the logged one. */
const MAX_LEAD = 1.25;

/** Up to this protection, keys that were evicted before their first use may be denied their readmission. */
const MAX_DENYING_LIFETIMES = 3;
/** In the long run, there are at most this many denials for each eviction. */
const DENIALS_PER_EVICTION = 1 / 16;

export class Protection {
  /** A protected segment is evicted at this many times the age of one on probation. Read-only for other classes. */
  lifetimes = MAX_LIFETIMES;
  private wanted = MAX_LIFETIMES;
  /** The denials that are left, as a share of the store's keys. It is at most 1. */
  private denialShare = 1;

  get wantedLifetimes(): number {
    return Math.round(this.wanted / LIFETIME_STEP) * LIFETIME_STEP;
  }

  adopt(lifetimes: number): void {
    this.lifetimes = lifetimes;
    this.adjust(0);
  }

  /** @param keys The number of keys in the store, here and below. */
  onEvicted(wasUsed: boolean, keys: number): void {
    this.denialShare = Math.min(1, this.denialShare + DENIALS_PER_EVICTION / keys);
    if (!wasUsed) this.adjust(UNUSED_EVICTION_WEIGHT / keys);
  }

  /** Called for the first request for a key of the ghost queue. */
  onMissed(wasUsed: boolean, keys: number): void {
    this.adjust((wasUsed ? USED_MISS_WEIGHT : UNUSED_MISS_WEIGHT) / keys);
  }

  /**
   * Returns whether a key that has missed its first read should count as new if it is written again. Readmitted keys that
   * are never read would keep probation too short for all others, which would then be readmitted too. Denials are
   * limited, because only readmission gives hits to a loop over more keys than fit.
   */
  tryDenyReadmission(keys: number): boolean {
    if (this.lifetimes > MAX_DENYING_LIFETIMES || this.denialShare < 1 / keys) return false;
    this.denialShare -= 1 / keys;
    return true;
  }

  private adjust(exponent: number): void {
    const min = Math.max(MIN_LIFETIMES, this.lifetimes / MAX_LEAD);
    const max = Math.min(MAX_LIFETIMES, this.lifetimes * MAX_LEAD);
    this.wanted = Math.min(max, Math.max(min, this.wanted * Math.exp(exponent)));
  }
}
