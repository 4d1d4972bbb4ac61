import { expect, test } from 'vitest';
import { LIMITS } from '../../../../src/base/limits.js';
import { TransferWindow } from '../../../../src/core/replication/resync/transfer-pace.js';

const SEGMENT_BYTES = 256 * 1024;

/** Runs round trips in which the window is filled, and acknowledged `tookMs` later. */
function roundTrips(window: TransferWindow, count: number, tookMs: number, fromMs = 0): number {
  let nowMs = fromMs;
  for (let i = 0; i < count; i++) {
    let sent = 0;
    for (; window.hasSpace; sent++) window.onCut(SEGMENT_BYTES);
    for (; sent > 0; sent--) window.onAcknowledged(SEGMENT_BYTES, nowMs, nowMs + tookMs);
    nowMs += tookMs;
  }
  return nowMs;
}

test('the window of a learner grows to its limit within a few round trips while segments are acknowledged promptly', () => {
  const window = new TransferWindow();
  roundTrips(window, 6, 40);
  expect(window.bytes).toBe(LIMITS.maxTransferBytes);
});

test('it admits at most one segment more than fits', () => {
  const window = new TransferWindow();
  roundTrips(window, 6, 40);
  for (let sent = 0; window.hasSpace; sent += SEGMENT_BYTES) {
    expect(sent).toBeLessThan(LIMITS.maxTransferBytes);
    window.onCut(SEGMENT_BYTES);
  }
});

test('segments that are late together shrink it once, in proportion', () => {
  const window = new TransferWindow();
  const atMs = roundTrips(window, 6, 40);
  roundTrips(window, 1, 450, atMs);
  expect(window.bytes).toBeCloseTo(LIMITS.maxTransferBytes / 1.5, 0);
});

test('it shrinks by at most half, however late they are', () => {
  const window = new TransferWindow();
  const atMs = roundTrips(window, 6, 40);
  roundTrips(window, 1, 60_000, atMs);
  expect(window.bytes).toBe(LIMITS.maxTransferBytes / 2);
});

test('it never shrinks below the largest segment', () => {
  const window = new TransferWindow();
  roundTrips(window, 20, 5_000);
  expect(window.bytes).toBe(SEGMENT_BYTES);
  expect(window.hasSpace).toBe(true);
});

test('with a long round trip, enough is in flight to keep the link busy without queueing', () => {
  const window = new TransferWindow();
  const bytesPerMs = 10_000;
  const inProgress: number[] = [];
  const waits: number[] = [];
  let nowMs = 0;
  for (let i = 0; i < 1_000; i++) {
    while (window.hasSpace) {
      window.onCut(SEGMENT_BYTES);
      inProgress.push(nowMs);
    }
    // The learner acknowledges them one after another.
    nowMs += SEGMENT_BYTES / bytesPerMs;
    const sentAtMs = inProgress.shift() ?? nowMs;
    window.onAcknowledged(SEGMENT_BYTES, sentAtMs, nowMs);
    waits.push(nowMs - sentAtMs);
  }
  const settled = waits.slice(100);
  expect(Math.max(...settled)).toBeLessThan(350);
  expect(Math.min(...settled)).toBeGreaterThan(100);
});
