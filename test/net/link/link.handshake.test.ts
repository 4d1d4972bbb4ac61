import { Socket } from 'node:net';
import { expect, test, vi } from 'vitest';
import { Link } from '../../../src/net/link/link.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

test.each([
  { stallMs: 0, leftMs: 2_000 },
  { stallMs: 450, leftMs: 1_550 },
  { stallMs: 5_000, leftMs: 1_500 },
])('after its own thread stalls for $stallMs ms, a handshake has $leftMs ms left', async ({ stallMs, leftMs }) => {
  const scheduler = new VirtualScheduler();
  const timings = { keepaliveMs: 1_000, handshakeMs: 2_000 };
  const link = Link.accept({ socket: new Socket(), scheduler, timings, maxHandshakeBytes: 100, onHandshake: vi.fn() });
  scheduler.hold(stallMs);
  await scheduler.advance(leftMs - 1);
  expect(link.isOpen).toBe(true);
  await scheduler.advance(1);
  expect(link.isOpen).toBe(false);
});
