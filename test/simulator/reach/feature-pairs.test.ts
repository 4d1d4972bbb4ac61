import { expect, test } from 'vitest';
import { describePairs, type Feature, featuresOfMode } from './feature-pairs.js';

const feature = (name: string, ...cannotBear: string[]): Feature => ({ name, brings: [name], cannotBear });

test('a pair is listed unless a run has it, or its features exclude each other', () => {
  const all = [feature('a'), feature('b'), feature('c', 'a'), feature('d')];
  const runs = [['a', 'b'], ['c']].map((features) => ({ mode: 'ecc', features }) as const);
  expect(describePairs(all, runs).split('\n')).toEqual([
    '1 of 2 pairs of features are in none of the 2 runs',
    '  in no run at all: d',
    '  c with: b',
  ]);
});

test.each(['raft', 'ecc'] as const)('the features of %s mode have distinct names', (mode) => {
  const names = featuresOfMode(mode).map(({ name }) => name);
  expect(names).toEqual([...new Set(names)]);
});
