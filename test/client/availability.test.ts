import { expect, test } from 'vitest';
import { Availability } from '../../src/client/availability.js';

function failAt(
  availability: Availability,
  startedAtMs: number,
  nowMs: number,
  timeoutMs = nowMs - startedAtMs,
): boolean {
  return availability.onFailure({ startedAtMs, timeoutMs, epoch: availability.epoch }, true, nowMs);
}

test('requests with a short timeout make an outage only by failing for two seconds', () => {
  const availability = new Availability();
  const begins = [0, 600, 1_200, 1_800, 2_400].map((atMs) => failAt(availability, atMs, atMs + 300));
  expect(begins).toEqual([false, false, false, true, false]);
  availability.reset();
  expect(availability.isUnavailable(2_700)).toBe(false);
});

test('isolated, quick and overdue failures, and those that an answer has overtaken, make no outage', () => {
  const availability = new Availability();
  expect([0, 10_000].map((atMs) => failAt(availability, atMs, atMs + 300))).toEqual([false, false]);
  for (let atMs = 20_000; atMs < 30_000; atMs += 100) expect(failAt(availability, atMs, atMs + 1, 5_000)).toBe(false);
  expect(failAt(availability, 40_000, 100_000, 5_000)).toBe(false);
  const request = { startedAtMs: 200_000, timeoutMs: 5_000, epoch: availability.epoch };
  availability.reset();
  expect(availability.onFailure(request, true, 205_000)).toBe(false);
});

test('a request that is retried through a failover makes no outage', () => {
  const availability = new Availability();
  const request = { startedAtMs: 0, timeoutMs: 60_000, epoch: 0 };
  expect([3_000, 5_000].map((atMs) => availability.onFailure(request, false, atMs))).toEqual([false, true]);
});

test('the verdict stands while calls probe, and expires by the clock', () => {
  const availability = new Availability();
  failAt(availability, 0, 5_000);
  const probe = { startedAtMs: 6_500, timeoutMs: 5_000, epoch: availability.epoch };
  expect([6_500, 6_600].map((atMs) => availability.tryProbe(atMs))).toEqual([true, false]);
  expect(availability.isUnavailable(8_000)).toBe(true);
  expect(availability.onFailure(probe, true, 11_500)).toBe(false);
  expect(availability.isUnavailable(11_500)).toBe(false);
});
