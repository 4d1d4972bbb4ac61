/**
 * Computes statistics over a few noisy rounds: the median, the spread, and whether two systems are comparable at all.
 * Pure.
 */

/** Returns the median: the upper middle sample for an even count, and NaN for no samples. */
export function median(samples: readonly number[]): number {
  return sorted(samples)[samples.length >> 1] ?? NaN;
}

export interface Spread {
  readonly median: number;
  readonly least: number;
  readonly most: number;
}

export function spreadOf(samples: readonly number[]): Spread {
  const ascending = sorted(samples);
  return { median: median(samples), least: ascending[0] ?? NaN, most: ascending.at(-1) ?? NaN };
}

/** The largest fraction of pairs that may be ordered opposite to the medians before a comparison is inconclusive. */
export const MAX_OVERLAP = 0.1;
/** No ratio is reported if either side has fewer rounds than this. */
export const MIN_ROUNDS = 5;

export const OVERLAP_RULE =
  'A ratio is shown when, of all pairs of a round of one system and a round of the other, at least nine in ten are ordered as the medians are (for five against five rounds that is the Mann-Whitney test at 5%); else it says "overlap".';

/**
 * Returns the fraction of pairs (one round from each system) that are ordered opposite to the medians, with ties
 * counting half. It is 0 if the rounds do not overlap at all and 0.5 if they are indistinguishable.
 */
export function overlapOf(one: readonly number[], other: readonly number[]): number {
  let below = 0;
  for (const a of one) for (const b of other) below += a < b ? 1 : a === b ? 0.5 : 0;
  const part = below / (one.length * other.length);
  return Math.min(part, 1 - part);
}

/**
 * Returns the ratio of the medians, or undefined if the rounds overlap too much, there are too few, or the ratio is not
 * finite.
 */
export function ratioOf(one: readonly number[], other: readonly number[]): number | undefined {
  if (Math.min(one.length, other.length) < MIN_ROUNDS || overlapOf(one, other) > MAX_OVERLAP) return undefined;
  const ratio = median(one) / median(other);
  return Number.isFinite(ratio) ? ratio : undefined;
}

function sorted(samples: readonly number[]): number[] {
  return [...samples].sort((a, b) => a - b);
}
