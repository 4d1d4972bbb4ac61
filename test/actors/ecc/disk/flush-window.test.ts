import { expect, test } from 'vitest';
import { FlushWindow } from '../../../../src/actors/ecc/disk/flush-window.js';

const MIB = 1024 * 1024;

/** Returns the window after a lone small write and many full flushes. */
function settledBytes(latencyMs: number, mibPerSecond: number, window = new FlushWindow(16 * MIB)): number {
  const flush = (bytes: number): void => window.onFlushed(bytes, latencyMs + (1000 * bytes) / MIB / mibPerSecond);
  flush(100);
  for (let i = 0; i < 20; i++) flush(window.bytes);
  return window.bytes;
}

test('the window holds a quarter of a second of the disk, within its bounds', () => {
  expect([500, 20, 1].map((rate) => Math.round(settledBytes(1, rate) / MIB))).toEqual([16, 5, 1]);
});

test('a high latency alone does not shrink it', () => {
  expect(settledBytes(600, 500)).toBe(16 * MIB);
});

test('it shrinks when a fast disk becomes slow', () => {
  const window = new FlushWindow(16 * MIB);
  settledBytes(1, 500, window);
  expect(Math.round(settledBytes(1, 8, window) / MIB)).toBe(2);
});
