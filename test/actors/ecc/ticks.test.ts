/** Tests how often a node runs its timed work: rarely while it is idle. */
import { beforeEach, expect, test } from 'vitest';
import { Ticks } from '../../../src/actors/ecc/ticks.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

let scheduler: VirtualScheduler;
let ticks: Ticks;
let isIdle: boolean;
let counted: { ticks: number; maintenanceRounds: number };
let onTick: () => void;

beforeEach(() => {
  scheduler = new VirtualScheduler();
  isIdle = true;
  counted = { ticks: 0, maintenanceRounds: 0 };
  onTick = () => undefined;
  ticks = new Ticks({
    scheduler,
    isIdle: () => isIdle,
    onTick: () => {
      counted.ticks++;
      onTick();
    },
    onMaintenance: () => void counted.maintenanceRounds++,
  });
  ticks.start();
});

/** Counts the ticks and maintenance runs within that many milliseconds. */
async function countDuring(ms: number): Promise<readonly [number, number]> {
  const { ticks: before, maintenanceRounds } = counted;
  await scheduler.advance(ms);
  return [counted.ticks - before, counted.maintenanceRounds - maintenanceRounds];
}

test('ticks and maintenance become rare 200 ms after the last work', async () => {
  expect(await countDuring(200)).toEqual([20, 4]);
  expect(await countDuring(1_000)).toEqual([2, 2]);
});

test('work makes them frequent immediately', async () => {
  await scheduler.advance(520);
  ticks.wake();
  expect((await countDuring(100))[0]).toBe(10);
});

test('non-blocking requests resume maintenance without extra ticks', async () => {
  await scheduler.advance(500);
  ticks.onTraffic();
  expect(await countDuring(200)).toEqual([4, 4]);
  expect(await countDuring(800)).toEqual([2, 2]);
});

test('work found by a tick raises the tick rate without duplicating ticks', async () => {
  await scheduler.advance(500);
  onTick = () => ticks.wake();
  await scheduler.advance(500);
  expect(await countDuring(100)).toEqual([10, 2]);
});

test('they stay frequent while work is in progress', async () => {
  isIdle = false;
  await scheduler.advance(1_000);
  expect(await countDuring(100)).toEqual([10, 2]);
});

test('nothing ticks once it has stopped, not even when it is woken', async () => {
  await scheduler.advance(500);
  ticks.stop();
  ticks.wake();
  expect(await countDuring(1_000)).toEqual([0, 0]);
});
