/** Declares the tests that run simulated clusters with enough seeds to reach every situation. */
import { expect, test } from 'vitest';
import type { Mode } from '../../src/base/ids.js';
import { SHARES } from '../suites.mjs';
import { GATE_SHARE, IS_EXHAUSTIVE } from '../support/effort.js';
import { describeFailure } from './describe.js';
import { run } from './run.js';
import { Totals } from './totals.js';

interface SeedCounts {
  /** The gate runs one share of these. */
  readonly all: number;
  /** Plain `npm test` runs only the first seeds. */
  readonly short: number;
}

export function testManySeeds(mode: Mode, counts: SeedCounts): void {
  const totals = new Totals(mode);
  const seeds = Array.from({ length: IS_EXHAUSTIVE ? counts.all : counts.short }, (_, i) => 1 + i).filter(
    (seed) => GATE_SHARE === undefined || seed % SHARES === GATE_SHARE % SHARES,
  );

  test.each(seeds)(`seed %i of ${mode} mode keeps all invariants`, async (seed) => {
    const report = await run(seed, mode);
    expect(report.verdict.type, describeFailure(report)).toBe('passed');
    totals.add(report);
  });

  if (seeds.length < counts.all) return;
  test('the seeds together reach every kind of fault and every checked situation', () => {
    console.log(totals.describe());
    expect(totals.seeds).toBe(counts.all);
    expect(totals.uncovered()).toEqual([]);
  });
}
