import { beforeEach, expect, test } from 'vitest';
import { PiggybackTimer } from '../../../src/actors/control/piggyback-timer.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const TIMES = { periodMs: 100, maxDelayMs: 112.5 };

let scheduler: VirtualScheduler;
let doneAtMs: number[];
let timer: PiggybackTimer;

beforeEach(() => {
  scheduler = new VirtualScheduler();
  doneAtMs = [];
  timer = new PiggybackTimer(scheduler, TIMES, () => doneAtMs.push(scheduler.nowMs()));
  timer.start();
});

test('in an idle thread it fires by itself, slightly later than with other work', async () => {
  await scheduler.advance(250);
  expect(doneAtMs).toEqual([0, 112.5, 225]);
});

test('after three quarters of its period it fires with any other wake-up, and restarts from there', async () => {
  for (const ms of [50, 24, 1, 74, 1]) {
    await scheduler.advance(ms);
    timer.onAwake();
  }
  expect(doneAtMs).toEqual([0, 75, 150]);
  await scheduler.advance(113);
  expect(doneAtMs).toEqual([0, 75, 150, 262.5]);
});

test('a stopped timer does nothing until it is restarted', async () => {
  timer.stop();
  await scheduler.advance(1_000);
  timer.onAwake();
  expect(doneAtMs).toEqual([0]);
  timer.start();
  expect(doneAtMs).toEqual([0, 1_000]);
});
