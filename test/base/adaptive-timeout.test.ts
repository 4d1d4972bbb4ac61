import { expect, test } from 'vitest';
import { AdaptiveTimeout } from '../../src/base/adaptive-timeout.js';

test('the timeout is twice the longest recent silence, between its default and its maximum', () => {
  const patience = new AdaptiveTimeout(700, 4, 60_000);
  expect(patience.limit(0)).toBe(700);
  patience.onHeardAfter(100, 1_000);
  expect(patience.limit(1_000)).toBe(700);
  patience.onHeardAfter(600, 2_000);
  patience.onHeardAfter(100, 3_000);
  expect(patience.limit(3_000)).toBe(1_200);
  patience.onHeardAfter(5_000, 4_000);
  expect(patience.limit(4_000)).toBe(2_800);
});

test('a silence is forgotten after one span at least, and two at most', () => {
  const patience = new AdaptiveTimeout(700, 4, 60_000);
  patience.onHeardAfter(1_000, 0);
  expect(patience.limit(60_000)).toBe(2_000);
  expect(patience.limit(119_999)).toBe(2_000);
  expect(patience.limit(120_000)).toBe(700);
  patience.onHeardAfter(1_000, 130_000);
  expect(patience.limit(400_000)).toBe(700);
});
