/**
 * Runs simulated clusters with enough seeds to reach every situation. On each change, only the first of these seeds
 * run, from the other test files.
 */
import { describe, expect, test } from 'vitest';
import { describeFailure } from './describe.js';
import { run } from './run.js';
import { Totals } from './totals.js';

describe.each([
  { mode: 'raft', seeds: 250, seedsPerTest: 25 },
  { mode: 'ecc', seeds: 80, seedsPerTest: 10 },
] as const)('a simulated cluster of $mode mode', ({ mode, seeds, seedsPerTest }) => {
  const totals = new Totals(mode);

  const firstSeeds = Array.from({ length: seeds / seedsPerTest }, (_, i) => 1 + i * seedsPerTest);
  test.each(firstSeeds)(`keeps its promises under ${seedsPerTest} seeds from %i`, async (firstSeed) => {
    for (let seed = firstSeed; seed < firstSeed + seedsPerTest; seed++) {
      const report = await run(seed, mode);
      expect(report.verdict.type, describeFailure(report)).toBe('passed');
      totals.add(report);
    }
  });

  test('has met every kind of mishap on the way, and come to everything that there is to check', () => {
    console.log(totals.describe());
    expect(totals.seeds).toBe(seeds);
    expect(totals.unreached()).toEqual([]);
  });
});
