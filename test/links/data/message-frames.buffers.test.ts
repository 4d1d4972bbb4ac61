/** Memory of large frames, used again. */
import { expect, test } from 'vitest';
import { FrameBuffers } from '../../../src/links/data/message-frames.js';

const KIB = 1024;

test('a large buffer that is given back is handed out again, and no two at a time are the same', () => {
  const buffers = new FrameBuffers();
  const first = buffers.take(200 * KIB);
  expect(first.length).toBeGreaterThanOrEqual(200 * KIB);
  expect(buffers.take(200 * KIB).buffer).not.toBe(first.buffer);
  buffers.giveBack(first.subarray(0, 190 * KIB));
  expect(buffers.take(150 * KIB).buffer).toBe(first.buffer);
  expect(buffers.take(150 * KIB).buffer).not.toBe(first.buffer);
});

test('small and huge ones are none of its business, and little is kept', () => {
  const buffers = new FrameBuffers();
  for (const bytes of [100, 60 * KIB, 5 * KIB * KIB]) {
    const buffer = buffers.take(bytes);
    expect(buffer.length).toBe(bytes);
    buffers.giveBack(buffer);
  }
  expect(buffers.idleBytes).toBe(0);
  const many = Array.from({ length: 20 }, () => buffers.take(256 * KIB));
  for (const buffer of many) buffers.giveBack(buffer);
  expect(buffers.idleBytes).toBe(15 * (256 + 8) * KIB);
});
