import { expect, test } from 'vitest';
import { LinkQueue, type QueuedSegment } from '../../../../src/core/replication/resync/link-queue.js';

const KIB = 1024;
const SENDERS = 4;
const RUN_MS = 30_000;

/** Has several senders fill one bottleneck with an unbounded buffer. Delays are those of the run's second half. */
function saturate(megabits: number, roundTripMs: number, segmentBytes: number) {
  const bytesPerMs = megabits * 125;
  const links = Array.from({ length: SENDERS }, () => new LinkQueue());
  const inFlight: { link: LinkQueue; segment: QueuedSegment; atMs: number }[] = [];
  let [freeAtMs, busyMs, maxQueueMs] = [0, 0, 0];
  for (let nowMs = 0; nowMs < RUN_MS; nowMs++) {
    for (; inFlight[0] !== undefined && inFlight[0].atMs <= nowMs; inFlight.shift()) {
      inFlight[0].link.onAcknowledged(inFlight[0].segment, nowMs);
    }
    for (const link of links) {
      while (link.hasSpace(nowMs)) {
        freeAtMs = Math.max(freeAtMs, nowMs) + segmentBytes / bytesPerMs;
        inFlight.push({ link, segment: link.onSent(segmentBytes, nowMs), atMs: freeAtMs + roundTripMs });
      }
    }
    if (freeAtMs > nowMs) busyMs++;
    if (nowMs > RUN_MS / 2) maxQueueMs = Math.max(maxQueueMs, freeAtMs - nowMs);
  }
  return { utilization: busyMs / RUN_MS, maxQueueMs, isCongested: links.some((link) => link.isCongested(RUN_MS)) };
}

test.each([
  [1.5, 16],
  [10, 16],
  [10, 64],
])('senders keep %d Mbit/s busy with segments of %d KiB, and queue for less than the link timeout', (megabits, kib) => {
  const { utilization, maxQueueMs, isCongested } = saturate(megabits, 1, kib * KIB);
  expect(utilization).toBeGreaterThan(0.99);
  expect(maxQueueMs).toBeLessThan(1_200);
  expect(isCongested).toBe(true);
});

test('each sender queues one segment if that already exceeds the target', () => {
  expect(saturate(1.5, 1, 256 * KIB).maxQueueMs).toBeLessThanOrEqual((SENDERS * 256 * KIB) / 187.5);
});

test.each([1, 200, 400])('a wide link with a round trip of %d ms stays busy', (roundTripMs) => {
  const { utilization, isCongested } = saturate(200, roundTripMs, 256 * KIB);
  expect(utilization).toBeGreaterThan(0.95);
  expect(isCongested).toBe(false);
});

test('a segment whose commit is stalled holds its space only briefly', () => {
  const link = new LinkQueue();
  link.onCut(256 * KIB, 0);
  expect([link.hasSpace(299), link.hasSpace(300)]).toEqual([false, true]);
});

test('the rate of an earlier resync is not trusted', () => {
  const link = new LinkQueue();
  link.onAcknowledged(link.onSent(256 * KIB, 0), 1);
  expect(link.hasSpace(5_000)).toBe(true);
  link.onSent(256 * KIB, 5_000);
  expect(link.hasSpace(5_000)).toBe(false);
});

test('the deadline grows with the bytes sent, up to a minute', () => {
  const link = new LinkQueue();
  link.extendDeadline(16_000, 0);
  link.onSent(32_000, 500);
  expect(link.dueAtMs).toBe(3_000);
  link.onSent(8_000_000, 1_000);
  expect(link.dueAtMs).toBe(61_000);
});
