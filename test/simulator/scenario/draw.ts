/**
 * Draws parameters by name. Each value depends only on the seed and the parameter's name, so adding a parameter or a
 * kind of fault changes no other, and a run can be repeated with one parameter overridden.
 */
import { Fnv32 } from '../../../src/base/fnv.js';
import { Prng } from '../../../src/base/prng.js';

export class Draw {
  private readonly low: number;
  private readonly high: number;

  constructor(seed: number) {
    const prng = new Prng(seed);
    this.low = prng.uint32();
    this.high = prng.uint32() >>> 11;
  }

  /** Returns a separate random stream. */
  stream(name: string): Prng {
    const hash = Number.parseInt(new Fnv32().text(name).hex(), 16);
    return new Prng(this.high * 2 ** 32 + ((this.low ^ hash) >>> 0));
  }

  /** Draws one of `values`. A repeated value is drawn more often. */
  one<T>(name: string, ...values: readonly T[]): T {
    return this.stream(name).pick(values);
  }

  /** low..high, both included. */
  between(name: string, low: number, high: number): number {
    return this.stream(name).between(low, high);
  }

  /** Returns true for that percentage of the seeds. */
  percent(name: string, percent: number): boolean {
    return this.stream(name).chance(percent, 100);
  }
}
