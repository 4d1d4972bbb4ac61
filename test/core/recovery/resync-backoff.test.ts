import { expect, test } from 'vitest';
import { ResyncBackoff } from '../../../src/core/recovery/resync-backoff.js';

test('the backoff grows with every failed attempt up to a minute, and is reset when all is in sync', () => {
  const pause = new ResyncBackoff();
  let nowMs = 1_000;
  const lengths: number[] = [];
  for (let attempt = 0; attempt < 8; attempt++) {
    expect(pause.isPaused(nowMs)).toBe(false);
    const pauseMs = pause.onOutOfMemory(nowMs) ?? 0;
    lengths.push(pauseMs);
    expect(pause.isPaused(nowMs + pauseMs - 1)).toBe(true);
    expect(pause.leftMs(nowMs + 500)).toBe(pauseMs - 500);
    expect(pause.onOutOfMemory(nowMs + pauseMs - 1)).toBeUndefined();
    nowMs += pauseMs;
  }
  expect(lengths).toEqual([2, 4, 8, 16, 32, 64, 64, 64].map((s) => s * 1_000));
  pause.onInSync();
  expect(pause.leftMs(nowMs)).toBe(0);
  expect(pause.onOutOfMemory(nowMs)).toBe(2_000);
});
