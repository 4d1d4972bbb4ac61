import { expect, test } from 'vitest';
import { FlushWatchdog, type OutstandingWrite } from '../../../src/actors/runtime/flush-watchdog.js';

const LIMIT_MS = 1_000;

/** Returns the time of the first check, one every `stepMs`, at which the write is overdue. */
function overdueAtMs(write: OutstandingWrite, stepMs: number, watchdog = new FlushWatchdog()): number {
  let nowMs = 0;
  while (!watchdog.check(write, LIMIT_MS, nowMs)) nowMs += stepMs;
  return nowMs;
}

test('a write is overdue after the limit, and a large one later', () => {
  expect(overdueAtMs({ bytes: 0 }, 50)).toBe(1_000);
  expect(overdueAtMs({ bytes: 32 * 1024 * 1_000 }, 50)).toBe(2_000);
});

test('one stall of the event loop does not make a write overdue', () => {
  expect(overdueAtMs({ bytes: 0 }, 5_000)).toBe(20_000);
});

test('writes that follow each other are never overdue', () => {
  const watchdog = new FlushWatchdog();
  for (let nowMs = 0; nowMs < 10_000; nowMs += 50) watchdog.check({ bytes: 1 }, LIMIT_MS, nowMs);
  expect(watchdog.state).toBe('healthy');
});

test('after an overdue write, the disk is healthy only when another write has completed in time', () => {
  const watchdog = new FlushWatchdog();
  overdueAtMs({ bytes: 0 }, 50, watchdog);
  watchdog.onCompleted();
  expect(watchdog.state).toBe('unproven');
  watchdog.onCompleted();
  expect(watchdog.state).toBe('healthy');
});
