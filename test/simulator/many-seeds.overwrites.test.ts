import { expect, test } from 'vitest';
import { IS_EXHAUSTIVE } from '../support/effort.js';
import { HAS_FIXED_SEEDS, seedsOf } from '../support/seeds.js';
import { describeFailure } from './describe.js';
import { churnScenario } from './directed/churn-scenario.js';
import { runScenario } from './directed/director.js';
import { runWith } from './run.js';
import { drawOverwriteParameters } from './scenario/overwrite-parameters.js';
import { Totals } from './totals.js';

const SEEDS = IS_EXHAUSTIVE ? 40 : 1;
const totals = new Totals('ecc');

test.each(seedsOf(SEEDS, 6))('seed %i keeps all invariants while overwrites are plugged (I156)', async (seed) => {
  const report = await runWith(seed, drawOverwriteParameters(seed));
  expect(report.verdict.type, describeFailure(report)).toBe('passed');
  totals.add(report);
});

// A single other seed may stay below the cluster version, or have a holder out throughout.
if (HAS_FIXED_SEEDS || IS_EXHAUSTIVE)
  test('those seeds plug often, also while parity shards disagree', () => {
    const counts = totals.counted();
    expect(counts.get('segments plugged')).toBeGreaterThan(20 * SEEDS);
    expect(counts.get('open segments merged')).toBeGreaterThan(5 * SEEDS);
    expect(counts.get('stripes checked while their parity shards disagreed')).toBeGreaterThan(SEEDS);
  });

// The first seed is among the directed scenarios.
test.each(seedsOf(SEEDS, 2))(
  'seed %i keeps every acknowledged value through faults that follow a plug',
  async (seed) => {
    const { verdict, beyondTolerance } = await runScenario(churnScenario(seed), seed);
    expect(verdict).toEqual({ type: 'passed' });
    expect(beyondTolerance).toBeUndefined();
  },
);
