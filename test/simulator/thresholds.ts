/**
 * Lowers the internal thresholds for the length of a run. All nodes and checkers share this process, so they agree on
 * the values, as they must for those that are part of a format.
 */
import { LIMITS } from '../../src/base/limits.js';
import { THRESHOLDS } from '../../src/base/thresholds.js';
import { STANDARD_LAYOUT } from '../../src/core/store/segments/layout.js';
import type { Parameters } from './scenario/parameters.js';

const PRODUCTION = { ...THRESHOLDS };

/** Returns the function that restores the values of production. */
export function useThresholds({ thresholds = {}, ecc }: Parameters): () => void {
  const restorers: (() => void)[] = [];
  for (const owner of [THRESHOLDS, LIMITS, STANDARD_LAYOUT, ecc?.layout ?? {}]) {
    for (const [name, value] of Object.entries(thresholds)) {
      const original: unknown = Reflect.get(owner, name);
      if (typeof original !== 'number' || original <= value) continue;
      Reflect.set(owner, name, value);
      restorers.push(() => Reflect.set(owner, name, original));
    }
  }
  return () => {
    for (const restore of restorers) restore();
  };
}

/** Runs a reference, which never stages a program, with the `THRESHOLDS` of production. */
export function asInProduction<Result>(work: () => Result): Result {
  const lowered = { ...THRESHOLDS };
  Object.assign(THRESHOLDS, PRODUCTION);
  try {
    return work();
  } finally {
    Object.assign(THRESHOLDS, lowered);
  }
}
