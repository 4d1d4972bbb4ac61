import { beforeEach, expect, test } from 'vitest';
import { RaftClock } from '../../../../src/actors/control/raft/raft-clock.js';
import { VirtualScheduler } from '../../../support/virtual-scheduler.js';

const TICK_MS = 50;

let scheduler: VirtualScheduler;
let clock: RaftClock;
let isLeader: boolean;
/** Returns the number of ticks until something happens. */
let due: number;
let passed: { readonly atMs: number; readonly count: number }[];

beforeEach(() => {
  scheduler = new VirtualScheduler();
  isLeader = false;
  passed = [];
  clock = new RaftClock({
    scheduler,
    tickMs: TICK_MS,
    isLeader: () => isLeader,
    ticksUntilDue: () => due,
    onTicks: (count) => {
      passed.push({ atMs: scheduler.nowMs(), count });
      due = Math.max(1, due - count);
    },
  });
});

test('up to four ticks without effects are batched', async () => {
  due = 6;
  clock.start();
  await scheduler.advance(350);
  expect(passed).toEqual([
    { atMs: 200, count: 4 },
    { atMs: 300, count: 2 },
    { atMs: 350, count: 1 },
  ]);
});

test('elapsed ticks are counted before a message, and due work is left to the timer', async () => {
  due = 4;
  clock.start();
  await scheduler.advance(120);
  clock.onMessages();
  expect(passed).toEqual([{ atMs: 120, count: 2 }]);
  due = 1; // for any message
  await scheduler.advance(29);
  clock.onMessages();
  expect(passed).toHaveLength(1);
  await scheduler.advance(51);
  expect(passed.at(-1)).toEqual({ atMs: 200, count: 1 });
});

test('a new role reschedules the timer', async () => {
  due = 4;
  clock.start();
  [isLeader, due] = [true, 2];
  clock.onRole();
  await scheduler.advance(100);
  expect(passed).toEqual([{ atMs: 100, count: 2 }]);
});

test.each([
  { role: 'follower', count: 2, why: 'others may have said something that it has not seen' },
  { role: 'leader', count: 3, why: 'its heartbeat is late as it is' },
])('a thread stall does not count as ticks; then a $role takes $count of 3: $why', async ({ role, count }) => {
  isLeader = role === 'leader';
  due = 3;
  clock.start();
  scheduler.hold(1_000);
  await scheduler.advance(0);
  expect(passed).toEqual([{ atMs: 1_000, count }]);
  due = 1;
  await scheduler.advance(50);
  expect(passed.at(-1)).toEqual({ atMs: 1_050, count: 1 });
});

test('a stopped clock counts no ticks', async () => {
  due = 1;
  clock.start();
  clock.stop();
  await scheduler.advance(500);
  clock.onMessages();
  clock.onRole();
  expect(passed).toEqual([]);
});
