import { expect, test } from 'vitest';
import { ShardBuffers } from '../../../src/actors/recovery/shard-buffers.js';

const MIB = 1024 * 1024;

test('a released buffer is reused for its size only', () => {
  const buffers = new ShardBuffers();
  const [small, large] = [buffers.take(4096), buffers.take(65_536)];
  buffers.release(small);
  expect(buffers.take(65_536)).not.toBe(large);
  expect(buffers.take(4096)).toBe(small);
  expect(buffers.take(4096)).not.toBe(small);
});

test('the pooled buffers are bounded', () => {
  const buffers = new ShardBuffers();
  for (const buffer of Array.from({ length: 40 }, () => buffers.take(MIB))) buffers.release(buffer);
  expect(buffers.idleBytes).toBe(16 * MIB);
});

test('a buffer is released once, and in full', () => {
  const buffers = new ShardBuffers();
  const buffer = buffers.take(4096);
  expect(() => buffers.release(buffer.subarray(8))).toThrow('complete');
  buffers.release(buffer);
  expect(() => buffers.release(buffer)).toThrow('once');
});
