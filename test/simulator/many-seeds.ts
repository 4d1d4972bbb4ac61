/** Declares the tests that run simulated clusters with enough seeds to reach every situation. */
import { expect, test } from 'vitest';
import type { Mode } from '../../src/base/ids.js';
import { IS_EXHAUSTIVE } from '../support/effort.js';
import { HAS_FIXED_SEEDS, seedsOf } from '../support/seeds.js';
import { describeFailure } from './describe.js';
import { run } from './run.js';
import { Totals } from './totals.js';

interface SeedCounts {
  readonly all: number;
  /** Plain `npm test` and the gate run only the first seeds. */
  readonly short: number;
}

export function testManySeeds(mode: Mode, counts: SeedCounts): void {
  const totals = new Totals(mode);
  const seeds = seedsOf(IS_EXHAUSTIVE ? counts.all : counts.short);

  test.each(seeds)(`seed %i of ${mode} mode keeps all invariants`, async (seed) => {
    const report = await run(seed, mode);
    expect(report.verdict.type, describeFailure(report)).toBe('passed');
    totals.add(report);
  });

  // Other seeds may miss a rare situation by chance.
  if (!IS_EXHAUSTIVE || !HAS_FIXED_SEEDS) return;
  test('the seeds together reach every kind of fault and every checked situation', () => {
    console.log(totals.describe());
    expect(totals.seeds).toBe(counts.all);
    expect(totals.uncovered()).toEqual([]);
  });
}
