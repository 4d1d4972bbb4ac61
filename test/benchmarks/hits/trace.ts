/**
 * Generates the key sequences that every system receives. A key's number is its popularity rank, and the sequences
 * depend only on their arguments.
 */
import { Prng } from '../../../src/base/prng.js';
import { unitInterval, ZipfianRanks } from '../../../src/bench/workload/key-chooser.js';
import { ROUND_KEYS } from './filling-client.js';

const PAST_SEED = 1;
const REQUEST_SEED = 2;

export interface Workload {
  readonly reads: number;
  /** The number of reads that are sent together, at most `ROUND_KEYS`. */
  readonly roundKeys: number;
  /** The last part of the reads, which is measured. The rest is warm-up. */
  readonly measuredShare: number;
  /** Starts the requests from their beginning. */
  requests(): () => number;
  /** Returns what a cache of `count` keys holds before the first request, the least recently used key first. */
  recentKeys(count: number): Int32Array;
}

export class ZipfTrace implements Workload {
  readonly reads: number;
  readonly roundKeys = ROUND_KEYS;
  readonly measuredShare = 1 / 4;
  private readonly keys: number;
  private readonly ranks: ZipfianRanks;

  /** @param keys how many different keys exist */
  constructor(keys: number, exponent: number, reads: number) {
    this.reads = reads;
    this.keys = keys;
    this.ranks = new ZipfianRanks(exponent);
  }

  requests(): () => number {
    return this.sequence(REQUEST_SEED);
  }

  /**
   * What an exact LRU cache of `count` keys would hold after endless earlier requests, the least recently used key first. Requests are
   * independent, so a sequence can be read as running backwards in time: the first `count` different keys are the most recent ones.
   */
  recentKeys(count: number): Int32Array {
    if (count > this.keys / 2) throw new RangeError('the cache holds more than half of all keys; raise --key-space');
    const next = this.sequence(PAST_SEED);
    const seen = new Uint8Array(this.keys);
    const recent = new Int32Array(count);
    for (let missing = count; missing > 0;) {
      const key = next();
      if (seen[key] === 0) recent[--missing] = key;
      seen[key] = 1;
    }
    return recent;
  }

  private sequence(seed: number): () => number {
    const prng = new Prng(seed);
    return () => this.ranks.next(this.keys, unitInterval(prng));
  }
}
