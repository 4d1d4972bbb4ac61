/** Generates a workload's request sequence from a seed, and tracks which keys exist so far. Pure. */
import { Prng } from '../../base/prng.js';
import { keyChooser, type KeyChooser } from './key-chooser.js';
import { OPERATIONS, type OperationType, type Workload } from './workloads.js';

/** The maximum number of keys in a `scan`. */
export const MAX_RANGE = 100;

export interface BenchRequest {
  readonly type: OperationType;
  /** The key number. For a scan, it is that of the first key. */
  readonly key: number;
  /** The number of keys in a scan, and 1 for all other operations. */
  readonly count: number;
}

/**
 * Numbers keys from 0 and gives each new key the next number. A number counts as written once it and all lower numbers
 * are written, so no request reads a key whose insert is still in flight.
 */
export class KeySpace {
  private given: number;
  private written: number;
  private readonly ahead = new Set<number>();

  /** @param loaded The number of keys already written, at least 1. */
  constructor(loaded: number) {
    this.given = loaded;
    this.written = loaded;
  }

  /** Keys 0..size-1 have been written. */
  get size(): number {
    return this.written;
  }

  /** Keys 0..reserved-1 may have been written. */
  get reserved(): number {
    return this.given;
  }

  reserve(): number {
    return this.given++;
  }

  /**
   * Marks a key's insert as finished, whatever its outcome, so that a failed insert does not block later keys forever.
   */
  settle(key: number): void {
    this.ahead.add(key);
    while (this.ahead.delete(this.written)) this.written++;
  }
}

export class RequestStream {
  private readonly keys: KeySpace;
  private readonly prng: Prng;
  private readonly chooser: KeyChooser;
  /** The cumulative percentage of each operation type. */
  private readonly thresholds: readonly (readonly [number, OperationType])[];

  constructor({ mix, distribution }: Pick<Workload, 'mix' | 'distribution'>, keys: KeySpace, seed: number) {
    this.keys = keys;
    this.prng = new Prng(seed);
    this.chooser = keyChooser(distribution, keys.size);
    let sum = 0;
    this.thresholds = OPERATIONS.map((type) => [(sum += mix[type] ?? 0), type] as const);
  }

  next(): BenchRequest {
    const draw = this.prng.below(100);
    const type = this.thresholds.find(([threshold]) => draw < threshold)?.[1] ?? 'get';
    if (type === 'insert') return { type, key: this.keys.reserve(), count: 1 };
    const key = this.chooser.next(this.keys.size, this.prng);
    if (type !== 'scan') return { type, key, count: 1 };
    return { type, key, count: Math.min(this.prng.between(1, MAX_RANGE), this.keys.size - key) };
  }
}
