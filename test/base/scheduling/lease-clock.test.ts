import fc from 'fast-check';
import { beforeEach, expect, test } from 'vitest';
import { LeaseClock, machineLeaseClock } from '../../../src/base/scheduling/lease-clock.js';

const HOUR_MS = 3_600_000;

let now: { monotonic: number; wall: number; boot: number };
let bootReadings: number;
let clock: LeaseClock;

function reset(): void {
  now = { monotonic: 1_000, wall: 1e12, boot: 5_000 };
  bootReadings = 0;
  clock = new LeaseClock({
    monotonicMs: () => now.monotonic,
    wallMs: () => Math.floor(now.wall),
    bootMs: () => (bootReadings++, Math.floor(now.boot / 10) * 10),
  });
  clock.nowMs();
}

beforeEach(reset);

/** Advances the clocks, and returns by how much lease time has advanced. */
function pass(monotonic: number, wall = monotonic, boot = monotonic): number {
  const beforeMs = clock.nowMs();
  now = { monotonic: now.monotonic + monotonic, wall: now.wall + wall, boot: now.boot + boot };
  return clock.nowMs() - beforeMs;
}

test('it is the monotonic clock while the others agree, and seldom reads the boot clock', () => {
  for (let i = 0; i < 4_000; i++) pass(0.25);
  expect([clock.nowMs(), bootReadings]).toEqual([2_000, 101]);
});

test('a suspend counts once, as soon as it is over', () => {
  expect([pass(0, 3_000, 3_000), pass(100)]).toEqual([3_000, 100]);
});

test('a suspend counts if only one clock shows it', () => {
  expect([pass(0, 3_000, 0), pass(10, 10, 3_000), pass(0, -HOUR_MS, 3_000)]).toEqual([3_000, 3_000, 3_000]);
});

test('a wall clock that was set back lengthens nothing, and still shows the next suspend', () => {
  expect([pass(100, -HOUR_MS), pass(0, 3_000, 0)]).toEqual([100, 3_000]);
});

test('a step of the wall clock counts against what began before it was found, and against nothing later', () => {
  const beforeMs = now.monotonic;
  pass(10, HOUR_MS);
  pass(10);
  expect([clock.nowMs() - clock.at(beforeMs), clock.nowMs() - clock.at(now.monotonic)]).toEqual([HOUR_MS + 10, 0]);
});

test('a thread that is preempted between two clocks gains nothing', () => {
  let [trueMs, stallMs] = [0, 0];
  const wallMs = (): number => {
    [trueMs, stallMs] = [trueMs + stallMs, 0];
    return trueMs;
  };
  const preempted = new LeaseClock({ monotonicMs: () => trueMs, wallMs, bootMs: () => trueMs });
  for (let i = 0; i < 3; i++) {
    stallMs = 300;
    expect(preempted.nowMs()).toBe(trueMs);
  }
});

test('no clock has advanced further than lease time, apart from its tolerance', () => {
  const step = fc.tuple(
    fc.nat(400),
    fc.oneof(fc.nat(5), fc.nat(2_000)),
    fc.oneof(fc.constant(0), fc.integer({ min: -2_000, max: 2_000 })),
  );
  fc.assert(
    fc.property(fc.array(step), fc.array(step), (before, after) => {
      reset();
      const run = (steps: typeof before): number[] =>
        steps.map(([ran, suspended, set]) => pass(10 + ran, 10 + ran + suspended + set, 10 + ran + suspended));
      run(before);
      const began = now;
      expect(Math.min(0, ...run(after))).toBe(0);
      const elapsedMs = clock.nowMs() - clock.at(began.monotonic);
      expect(elapsedMs).toBeGreaterThanOrEqual(now.monotonic - began.monotonic);
      expect(elapsedMs).toBeGreaterThanOrEqual(now.wall - began.wall - 4);
      expect(elapsedMs).toBeGreaterThanOrEqual(now.boot - began.boot - 50);
    }),
  );
});

test("on this machine's clocks it follows the wall clock if the monotonic one stands still", async () => {
  const stopped = machineLeaseClock(() => 0);
  await expect.poll(() => stopped.nowMs(), { interval: 5 }).toBeGreaterThan(0);
});
