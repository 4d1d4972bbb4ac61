import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { measureEventLoopDelay } from '../../../src/platform/metrics/event-loop-delay.js';

beforeEach(() => {
  vi.useFakeTimers();
});

afterEach(() => {
  vi.useRealTimers();
});

test('records the lag of each timer, in seconds, until it is stopped', () => {
  const observed: number[] = [];
  let measured = 0;
  let nowMs = 1_000;
  const stop = measureEventLoopDelay(
    { observe: (value) => observed.push(value) },
    { periodMs: 100, onMeasured: () => measured++, now: () => nowMs },
  );
  nowMs = 1_100;
  vi.advanceTimersByTime(100);
  nowMs = 1_450;
  vi.advanceTimersByTime(100);
  // The next one is due half a period later, and on time.
  nowMs = 1_500;
  vi.advanceTimersByTime(50);
  stop();
  vi.advanceTimersByTime(1_000);
  expect(observed).toEqual([0, 0.25, 0]);
  expect(measured).toBe(3);
});
