import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Prng } from '../../../src/base/prng.js';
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
    { periodMs: 100, onMeasured: () => measured++, now: () => nowMs, random: () => 0 },
  );
  nowMs = 1_100;
  vi.advanceTimersByTime(100);
  nowMs = 1_450;
  vi.advanceTimersByTime(100);
  nowMs = 1_550;
  vi.advanceTimersByTime(100);
  stop();
  vi.advanceTimersByTime(1_000);
  expect(observed).toEqual([0, 0.25, 0]);
  expect(measured).toBe(3);
});

test("samples fall into every part of a CPU quota's period of 100 ms, and are at most one period apart", () => {
  vi.setSystemTime(0);
  const prng = new Prng(1);
  const times: number[] = [];
  const stop = measureEventLoopDelay(
    { observe: () => undefined },
    { periodMs: 200, onMeasured: () => times.push(Date.now()), now: Date.now, random: () => prng.uint32() / 2 ** 32 },
  );
  vi.advanceTimersByTime(15_000);
  stop();
  expect(new Set(times.map((ms) => Math.floor((ms % 100) / 10))).size).toBe(10);
  expect(times.map((ms, i) => ms - (times[i - 1] ?? 0)).filter((ms) => ms < 100 || ms > 200)).toEqual([]);
});
