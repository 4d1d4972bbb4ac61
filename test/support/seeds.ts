/** Derives the seeds of randomized tests. They are fixed, unless `npm test -- --seed N` or a soak run shifts them. */
import { Prng } from '../../src/base/prng.js';

const OFFSET = Number(process.env.TEST_SEED ?? 0);

export const HAS_FIXED_SEEDS = OFFSET === 0;

export const seedOf = (fixed: number): number => fixed + OFFSET;

/** Returns consecutive seeds. */
export const seedsOf = (count: number, first = 1): number[] =>
  Array.from({ length: count }, (_, i) => seedOf(first + i));

/** Returns a repeatable replacement for `Math.random`. */
export function seededRandom(): () => number {
  const prng = new Prng(seedOf(1));
  return () => prng.uint32() / 2 ** 32;
}
