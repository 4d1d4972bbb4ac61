import { expect, test } from 'vitest';
import { Slices } from '../../../src/base/scheduling/slices.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

test('all tasks run in order, in short time slices with a pause after each', async () => {
  const scheduler = new VirtualScheduler();
  const slices = new Slices(scheduler);
  const done: { readonly piece: number; readonly atMs: number }[] = [];
  for (let piece = 0; piece < 30; piece++) {
    slices.add(() => {
      done.push({ piece, atMs: scheduler.nowMs() });
      scheduler.hold(1);
    });
  }
  await scheduler.advance(1_000);
  expect(done.map(({ piece }) => piece)).toEqual(Array.from({ length: 30 }, (_, i) => i));
  // Other work gets two thirds of the thread, and waits for a few milliseconds.
  expect(done.at(-1)?.atMs).toBeGreaterThanOrEqual(3 * 25);
  const concurrent = done.map(({ atMs }) => done.filter((other) => other.atMs >= atMs && other.atMs < atMs + 5).length);
  expect(Math.max(...concurrent)).toBeLessThanOrEqual(5);
});

test('work added by a task runs in a later slice, and an unfinished pause is honored', async () => {
  const scheduler = new VirtualScheduler();
  const slices = new Slices(scheduler);
  const startsMs: number[] = [];
  const piece = (left: number) => (): void => {
    startsMs.push(scheduler.nowMs());
    scheduler.hold(2);
    if (left > 0) slices.add(piece(left - 1));
  };
  slices.add(piece(3));
  await scheduler.advance(1_000);
  expect(startsMs).toEqual([0, 6, 12, 18]);
});
