import fc from 'fast-check';
import { expect, test } from 'vitest';
import { BufferPool, DEFAULT_BUFFER_LIMITS, withoutRecycling } from '../../src/base/buffer-pool.js';

const KIB = 1024;

test('a released buffer is reused, by one borrower at a time', () => {
  const pool = new BufferPool();
  const first = pool.take(200 * KIB);
  expect(pool.take(200 * KIB).buffer).not.toBe(first.buffer);
  pool.release(first.subarray(0, 190 * KIB));
  pool.release(first);
  expect(pool.take(210 * KIB).buffer).toBe(first.buffer);
  expect(pool.take(210 * KIB).buffer).not.toBe(first.buffer);
});

test('an array has the length asked for, and at most a third of a recycled buffer is unused', () => {
  fc.assert(
    fc.property(fc.integer({ min: DEFAULT_BUFFER_LIMITS.minBytes, max: KIB * KIB }), (length) => {
      const bytes = new BufferPool().take(length);
      expect(bytes.length).toBe(length);
      expect(bytes.buffer.byteLength).toBeLessThanOrEqual(1.5 * length);
    }),
  );
  expect(new BufferPool().take(257 * KIB).buffer.byteLength).toBe(264 * KIB);
});

test('small, huge and foreign buffers are not kept, nor more than the limit', () => {
  const pool = new BufferPool();
  for (const bytes of [pool.take(100), pool.take(7 * KIB * KIB), new Uint8Array(264 * KIB)]) pool.release(bytes);
  expect(pool.idleBytes).toBe(0);
  for (const bytes of Array.from({ length: 80 }, () => pool.take(256 * KIB))) pool.release(bytes);
  expect(pool.idleBytes).toBe(62 * 264 * KIB);
  pool.dropIdle();
  expect(pool.idleBytes).toBe(0);
});

test('a buffer is not reused until every pause has ended', () => {
  const pool = new BufferPool();
  const queued = pool.take(8 * KIB);
  pool.pause();
  pool.pause();
  pool.release(queued);
  pool.resume();
  expect(pool.take(8 * KIB).buffer).not.toBe(queued.buffer);
  pool.resume();
  expect(pool.take(8 * KIB).buffer).toBe(queued.buffer);
});

test('a pool without recycling never lends a buffer twice', () => {
  const pool = withoutRecycling();
  const first = pool.take(8 * KIB);
  pool.release(first);
  expect(pool.take(8 * KIB).buffer).not.toBe(first.buffer);
});

test('a full pool makes space for the sizes of a new workload', () => {
  const pool = new BufferPool();
  for (const bytes of Array.from({ length: 80 }, () => pool.take(256 * KIB))) pool.release(bytes);
  const first = pool.take(KIB * KIB);
  pool.release(first);
  expect(pool.idleBytes).toBeLessThanOrEqual(DEFAULT_BUFFER_LIMITS.maxIdleBytes);
  expect(pool.take(KIB * KIB).buffer).toBe(first.buffer);
});
