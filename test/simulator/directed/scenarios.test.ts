import { expect, test } from 'vitest';
import { runScenario } from './director.js';
import { SCENARIOS } from './scenarios.js';

test.each([...SCENARIOS])('the invariants hold when %s', async (_name, scenario) => {
  const { verdict, beyondTolerance } = await runScenario(scenario, 1);
  expect(verdict).toEqual({ type: 'passed' });
  expect(beyondTolerance).toBeUndefined();
});
