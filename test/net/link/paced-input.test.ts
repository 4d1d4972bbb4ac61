/** Tests the backpressure on an accepted link. */
import { expect, test } from 'vitest';
import { BUDGET_MS } from '../../../src/base/scheduling/work-queue.js';
import { PacedInput, REQUEST_BYTES } from '../../../src/net/link/paced-input.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

test('a link is not read while too many of its requests are waiting or in progress', async () => {
  const scheduler = new VirtualScheduler();
  let isPaused = false;
  const input = new PacedInput({ setPaused: (is) => void (isPaused = is) }, scheduler.work, 'get', 2 * REQUEST_BYTES);
  const started: number[] = [];
  for (const i of [0, 1, 2]) {
    input.add(0, () => {
      started.push(i);
      scheduler.hold(BUDGET_MS);
      return new Promise((resolve) => scheduler.after(100, resolve));
    });
  }
  expect([started, input.isEmpty, isPaused]).toEqual([[0], false, true]);
  await scheduler.settle();
  expect([started, input.isEmpty, isPaused]).toEqual([[0, 1, 2], true, true]);
  await scheduler.advance(100);
  expect(isPaused).toBe(false);
});
