/** Tests the timeout for other nodes, in virtual time. */
import { expect, test } from 'vitest';
import { afterSilence } from '../../src/service/peer-timeout.js';
import { VirtualScheduler } from '../support/virtual-scheduler.js';

test.each([
  [0, 1_000],
  [1_500, 3_000],
  [Infinity, 4_000],
])('a node that answers probes for %d ms is awaited for %d ms', async (aliveMs, expectedMs) => {
  const scheduler = new VirtualScheduler();
  const probe = (): Promise<boolean> => new Promise((resolve) => scheduler.nowMs() < aliveMs && resolve(true));
  const fired: number[] = [];
  const start = (): (() => void) => afterSilence(scheduler, 1_000, probe, () => fired.push(scheduler.nowMs()));
  start();
  scheduler.after(expectedMs - 1, start());
  await scheduler.advance(10_000);
  expect(fired).toEqual([expectedMs]);
});
