import { expect, test } from 'vitest';
import { AdaptiveTimeout } from '../../src/base/adaptive-timeout.js';

test('the timeout is twice the longest recent silence, between its default and its maximum', () => {
  const timeout = new AdaptiveTimeout(700, 4, 60_000);
  expect(timeout.limit(0)).toBe(700);
  timeout.recordSilence(100, 1_000);
  expect(timeout.limit(1_000)).toBe(700);
  timeout.recordSilence(600, 2_000);
  timeout.recordSilence(100, 3_000);
  expect(timeout.limit(3_000)).toBe(1_200);
  timeout.recordSilence(5_000, 4_000);
  expect(timeout.limit(4_000)).toBe(2_800);
});

test('a silence is forgotten after one span at least, and two at most', () => {
  const timeout = new AdaptiveTimeout(700, 4, 60_000);
  timeout.recordSilence(1_000, 0);
  expect(timeout.limit(60_000)).toBe(2_000);
  expect(timeout.limit(119_999)).toBe(2_000);
  expect(timeout.limit(120_000)).toBe(700);
  timeout.recordSilence(1_000, 130_000);
  expect(timeout.limit(400_000)).toBe(700);
});
