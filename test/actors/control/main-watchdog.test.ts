import { expect, test } from 'vitest';
import { MainWatchdog, MAX_STEP_MS } from '../../../src/actors/control/main-watchdog.js';

test('a main thread hangs when its pulse has not changed for longer than the limit', () => {
  let pulse = 1;
  const reported: boolean[] = [];
  const watch = new MainWatchdog(
    () => Int32Array.of(pulse, 0),
    1000,
    (hangs) => reported.push(hangs),
  );
  expect(watch.checkHung(0)).toBe(false);
  expect(watch.checkHung(1000)).toBe(false);
  expect(watch.checkHung(1001)).toBe(true);
  pulse = 2;
  expect(watch.checkHung(1500)).toBe(false);
  expect(watch.checkHung(2501)).toBe(true);
  expect(watch.checkHung(2502)).toBe(true);
  expect(reported).toEqual([true, false, true]);
});

test.each([
  ['stops making progress', 3_000, 3_600],
  ['never ends', Infinity, MAX_STEP_MS + 100],
])('a long step counts as a hang only once it %s', (_, progressUntilMs, hungAtMs) => {
  let nowMs = 0;
  const watch = new MainWatchdog(
    () => Int32Array.of(1, Math.min(nowMs, progressUntilMs)),
    500,
    () => undefined,
  );
  for (; !watch.checkHung(nowMs); nowMs += 100) expect(watch.longStepMs).toBe(nowMs > 500 ? nowMs : 0);
  expect([nowMs, watch.longStepMs]).toEqual([hungAtMs, 0]);
});

test.each([
  ['is blocked', 600, false],
  ['runs or waits for a CPU', 2_100, true],
])('a thread without progress that %s hangs after %d ms', (_, hungAtMs, isRunnable) => {
  const watch = new MainWatchdog(
    () => Int32Array.of(1, 1),
    500,
    () => undefined,
    () => isRunnable,
  );
  let nowMs = 0;
  while (!watch.checkHung(nowMs)) nowMs += 100;
  expect(nowMs).toBe(hungAtMs);
});

test('a stall of the control thread does not make the main thread count as hung', () => {
  let pulse = 1;
  const watch = new MainWatchdog(
    () => Int32Array.of(pulse, 0),
    1000,
    () => undefined,
  );
  watch.checkHung(0);
  pulse = 40;
  expect(watch.checkHung(60_000)).toBe(false);
});
