import { expect, test } from 'vitest';
import { GATE_SHARE } from '../../support/effort.js';
import { runScenario } from './director.js';
import { RESHAPE_FAULT_SCENARIOS } from './reshape-fault-scenarios.js';
import { RESHAPE_MEMORY_SCENARIOS } from './reshape-memory-scenarios.js';
import { SCENARIOS } from './scenarios.js';

/** The gate runs one in this many of the scenarios below. Its share selects them. */
const STRIDE = 4;
const ROTATING = Object.keys({ ...RESHAPE_FAULT_SCENARIOS, ...RESHAPE_MEMORY_SCENARIOS });
const OMITTED = ROTATING.filter((_, i) => GATE_SHARE !== undefined && (i + GATE_SHARE) % STRIDE !== 0);

test.each([...SCENARIOS].filter(([name]) => !OMITTED.includes(name)))(
  'the invariants hold when %s',
  async (_name, scenario) => {
    const { verdict, beyondTolerance } = await runScenario(scenario, 1);
    expect(verdict).toEqual({ type: 'passed' });
    expect(beyondTolerance).toBeUndefined();
  },
);
