import { expect, test } from 'vitest';
import { IS_EXHAUSTIVE } from '../support/effort.js';
import { seedsOf } from '../support/seeds.js';
import { churnScenario } from './directed/churn-scenario.js';
import { runScenario } from './directed/director.js';

const SEEDS = IS_EXHAUSTIVE ? 40 : 1;

// The first seed is among the directed scenarios.
test.each(seedsOf(SEEDS, 2))(
  'seed %i keeps every acknowledged value through faults that follow a plug',
  async (seed) => {
    const { verdict, beyondTolerance } = await runScenario(churnScenario(seed), seed);
    expect(verdict).toEqual({ type: 'passed' });
    expect(beyondTolerance).toBeUndefined();
  },
);
