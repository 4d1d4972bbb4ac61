import { expect, test } from 'vitest';
import { RetryBackoff } from '../../../src/actors/data/request-router.js';
import { pendingRequest } from '../../support/callers.js';

test('each request is rerouted with its own exponential backoff', () => {
  const backoff = new RetryBackoff(20);
  const [first, second] = [pendingRequest({ type: 'count' }), pendingRequest({ type: 'count' })];
  expect(Array.from({ length: 6 }, () => backoff.waitMs(first))).toEqual([2, 4, 8, 16, 20, 20]);
  expect(backoff.waitMs(second)).toBe(2);
});
