/**
 * Chooses the key of a request from 0..keys-1, with the popularity distributions of well-known workloads. Pure.
 *
 * Zipfian ranks are drawn as in Gray et al., "Quickly Generating Billion-Record Synthetic Databases", SIGMOD 1994, with
 * YCSB's exponent of 0.99. Rank 0 is the most popular. *Scrambled* hashes the popular ranks across all keys; *latest*
 * counts ranks backwards from the newest key.
 */
import { assert, assertNever } from '../../base/assert.js';
import type { Prng } from '../../base/prng.js';

export const DISTRIBUTIONS = ['uniform', 'zipfian', 'latest'] as const;
export type Distribution = (typeof DISTRIBUTIONS)[number];

/** The Zipfian exponent that YCSB uses. */
const THETA = 0.99;

export interface KeyChooser {
  /**
   * @param keys The current number of keys: at least 1, and never fewer than in the previous call.
   * @returns A key number in 0..keys-1.
   */
  next(keys: number, prng: Prng): number;
}

/** @param loaded The number of keys that exist before the first request, at least 1. */
export function keyChooser(distribution: Distribution, loaded: number): KeyChooser {
  switch (distribution) {
    case 'uniform':
      return { next: (keys, prng) => prng.below(keys) };
    case 'zipfian': {
      // The range is that of the loaded keys, because a growing range would move the hot keys.
      const ranks = new ZipfianRanks();
      return { next: (_, prng) => scramble(ranks.next(loaded, unitInterval(prng)), loaded) };
    }
    case 'latest': {
      const ranks = new ZipfianRanks();
      return { next: (keys, prng) => keys - 1 - ranks.next(keys, unitInterval(prng)) };
    }
    default:
      return assertNever(distribution, 'distribution');
  }
}

/** Returns a uniform random number in [0, 1) with 53 bits of precision. */
export function unitInterval(prng: Prng): number {
  return (prng.uint32() * 2 ** 21 + (prng.uint32() >>> 11)) / 2 ** 53;
}

/**
 * Draws Zipf-distributed ranks. The number of items may grow between calls, at the cost of one exponentiation per new
 * item.
 */
export class ZipfianRanks {
  private readonly theta: number;
  private readonly alpha: number;
  private readonly zetaOf2: number;
  private items = 0;
  /** The sum of 1 / i^theta for i from 1 to `items`. */
  private zeta = 0;

  /** @param theta The exponent, above 0 and below 1. */
  constructor(theta = THETA) {
    assert(theta > 0 && theta < 1, 'the exponent is between 0 and 1');
    this.theta = theta;
    this.alpha = 1 / (1 - theta);
    this.zetaOf2 = 1 + 0.5 ** theta;
  }

  /**
   * @param items The number of items: at least 1, and never fewer than in the previous call.
   * @param u A uniform random number in [0, 1).
   * @returns A rank in 0..items-1.
   */
  next(items: number, u: number): number {
    assert(items >= this.items && items >= 1, 'the number of items never decreases');
    while (this.items < items) this.zeta += 1 / (++this.items) ** this.theta;
    const { theta, zeta, zetaOf2, alpha } = this;
    const mass = u * zeta;
    if (mass < 1) return 0;
    if (mass < zetaOf2) return Math.min(1, items - 1);
    const eta = (1 - (2 / items) ** (1 - theta)) / (1 - zetaOf2 / zeta);
    return Math.min(items - 1, Math.floor(items * (eta * u - eta + 1) ** alpha));
  }
}

/** Spreads neighbouring ranks over 0..keys-1 with the MurmurHash3 finalizer. Two ranks may collide, as in YCSB. */
export function scramble(rank: number, keys: number): number {
  let h = rank >>> 0;
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return ((h ^ (h >>> 16)) >>> 0) % keys;
}
