import { expect, test } from 'vitest';
import { Reconnector } from '../../../src/net/link/reconnector.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

test('a peer that keeps failing is dialed at a bounded rate, however often it connects', async () => {
  const time = new VirtualScheduler();
  let dials = 0;
  const reconnector = new Reconnector({ initialDelayMs: 50, maxDelayMs: 1_000 }, time, () => {
    dials++;
    reconnector.schedule();
  });
  reconnector.schedule();
  for (let i = 0; i < 100; i++) reconnector.onPeerSeen(7);
  expect(dials).toBe(1);
  await time.advance(10_000);
  expect(dials).toBeGreaterThan(8);
  expect(dials).toBeLessThan(26);

  dials = 0;
  reconnector.cancel();
  reconnector.onPeerSeen(8);
  await time.advance(10_000);
  expect(dials).toBe(0);
});
