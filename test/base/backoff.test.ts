import { expect, test } from 'vitest';
import { Backoff, backoffDelayMs } from '../../src/base/backoff.js';

const RANGE = { initialDelayMs: 3, maxDelayMs: 20 };

test('the delay doubles up to the maximum, and starts over after a reset', () => {
  const backoff = new Backoff(RANGE);
  expect(Array.from({ length: 5 }, () => backoff.next())).toEqual([3, 6, 12, 20, 20]);
  backoff.reset();
  expect([backoff.next(), backoff.next()]).toEqual([3, 6]);
});

test('the delay stays at the maximum when the power of two overflows', () => {
  expect(backoffDelayMs(RANGE, 5_000)).toBe(20);
});
