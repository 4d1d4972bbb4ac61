/** Fuzzes each parser briefly. `npm run fuzz` can run for any length of time. */
import { describe, expect, test } from 'vitest';
import { seedOf } from '../support/seeds.js';
import { parseArguments } from './arguments.js';
import { fuzz } from './target.js';
import { flagOf, TARGETS } from './targets.js';

const SEED = seedOf(1);
const RUNS = 120;

describe('corrupt input is decoded consistently, or refused with the documented error', () => {
  test.each(TARGETS)('$group: $name', async (target) => {
    const { read, refused } = await fuzz(target, SEED, RUNS);
    // A run must reach both outcomes to prove anything.
    expect(read).toBeGreaterThan(0);
    expect(refused).toBeGreaterThan(0);
  });
});

test('the names of parsers are distinguished on the command line', () => {
  expect(new Set(TARGETS.map(flagOf)).size).toBe(TARGETS.length);
});

test.each([
  [['--only', 'nonsense'], /^--only takes groups and names: config, .* "nonsense" is none\.$/],
  [['--seed=-1'], '--seed is a whole number, not "-1"'],
  [['--runs', '0'], '--runs is an integer from 1, not "0"'],
  [['--seconds', 'soon'], '--seconds is a number above 0, not "soon"'],
])('%j is rejected', (args, reason) => {
  expect(parseArguments(args)).toEqual(typeof reason === 'string' ? reason : expect.stringMatching(reason));
});

test('one parser with a seed runs a single round, without a time budget', () => {
  const parsed = parseArguments(['--only', 'Raft-message', '--seed', '9', '--runs', '10']);
  expect(parsed).toMatchObject({ seed: 9, runs: 10, seconds: undefined });
  expect(parsed).toHaveProperty('targets.length', 1);
});
