import { expect, test } from 'vitest';
import { seedsOf } from '../support/seeds.js';
import { runScenario } from './directed/director.js';
import { drawHealingCase, healingScenario } from './directed/healing-scenarios.js';

test.each(seedsOf(16))('redundancy returns at the fill and under the policy of seed %i (I131)', async (seed) => {
  const { verdict, beyondTolerance } = await runScenario(healingScenario(drawHealingCase(seed)), seed);
  expect(verdict).toEqual({ type: 'passed' });
  expect(beyondTolerance).toBeUndefined();
});
