import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { BatchPacer, HOLD_MS } from '../../../../src/net/grpc/session/batch-pacer.js';

let due: number;
let pacer: BatchPacer;
beforeEach(() => {
  vi.useFakeTimers();
  due = 0;
  pacer = new BatchPacer(() => due++, setTimeout);
});
afterEach(() => vi.useRealTimers());

function send(requests: number): number[] {
  pacer.beginBatch();
  return Array.from({ length: requests }, () => pacer.add());
}

test('the first request is sent immediately, and so is one of another iteration while it is in flight', () => {
  expect(pacer.maySend(1)).toBe(true);
  send(1);
  expect(pacer.maySend(1)).toBe(true);
});

test('a batch smaller than the in-flight count waits for as many replies', () => {
  const batch = send(4);
  expect(pacer.maySend(2)).toBe(false);
  for (const number of batch.slice(0, 2)) pacer.onSettled(number);
  expect(pacer.maySend(2)).toBe(true);
});

test('no request waits longer than the limit, and the callback runs once', () => {
  send(4);
  expect([pacer.maySend(1), pacer.maySend(2)]).toEqual([false, false]);
  vi.advanceTimersByTime(HOLD_MS - 1);
  expect(due).toBe(0);
  vi.advanceTimersByTime(HOLD_MS);
  expect(due).toBe(1);
});

test('slow requests of earlier batches delay no others', () => {
  send(100);
  const [quick = 0] = send(1);
  expect(pacer.maySend(1)).toBe(true);
  pacer.onSettled(quick);
  pacer.onSettled(1); // one of the slow ones
  expect(pacer.maySend(1)).toBe(true);
});
