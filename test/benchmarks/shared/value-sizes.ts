/**
 * Gives the values of a memory comparison their sizes. An allocator rounds each size up to a size class, so with one size
 * Valkey's memory depends on the choice: a value of 1,024 bytes takes a fifth more than one of 1,000. Sizes from half to
 * one and a half times the mean cover several classes.
 */
import { Values } from '../../../src/bench/workload/entries.js';

/** The fractional parts of its multiples are evenly spread, so even a few consecutive values have nearly the mean size. */
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2;

export function largestSizeAround(meanBytes: number): number {
  return Math.round(1.5 * meanBytes);
}

/** Returns the size of value number `n`. */
export function sizeAround(meanBytes: number, n: number): number {
  return Math.round(meanBytes * (0.5 + ((n * GOLDEN_RATIO) % 1)));
}

/** Returns a function from a number to an incompressible value, whose bytes are shared and never change. */
export function valuesAround(meanBytes: number): (n: number) => Buffer {
  const values = new Values(largestSizeAround(meanBytes));
  return (n) => values.of(n).subarray(0, sizeAround(meanBytes, n));
}
