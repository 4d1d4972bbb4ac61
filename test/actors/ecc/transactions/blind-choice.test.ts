import { expect, test } from 'vitest';
import { BlindChoice } from '../../../../src/actors/ecc/transactions/blind-choice.js';

/** Returns how many of 1,000 attempts are blind. */
function blindCount(choice: BlindChoice, isRefused: (count: number) => boolean): number {
  let count = 0;
  for (let i = 0; i < 1_000; i++) if (choice.takeTurn()) choice.onVotes(!isRefused(count++));
  return count;
}

test('occasional refusals keep all attempts blind', () => {
  expect(blindCount(new BlindChoice(), (count) => count % 3 === 0)).toBe(1_000);
});

test('blind attempts become rare under contention, and return after it', () => {
  const choice = new BlindChoice();
  expect(blindCount(choice, () => true)).toBeLessThan(25);
  expect(blindCount(choice, () => false)).toBeGreaterThan(900);
});
