import { expect, test } from 'vitest';
import { LinkPool } from '../../../src/net/link/link-pool.js';

test('an address is dialed once, and not during its backoff or after the pool has stopped', () => {
  let [nowMs, dials] = [0, 0];
  const pool = new LinkPool(
    () => nowMs,
    () => ++dials,
  );
  expect([pool.to('a'), pool.to('a'), pool.to('b')]).toEqual([1, 1, 2]);
  pool.onClosed('a', 500);
  expect(pool.to('a')).toBeUndefined();
  nowMs = 500;
  expect(pool.to('a')).toBe(3);
  expect(pool.stop()).toEqual([2, 3]);
  expect(pool.to('c')).toBeUndefined();
});
