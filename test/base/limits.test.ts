import { expect, test } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';

test.each(Object.entries(LIMITS))('%s is a positive integer', (_name, limit) => {
  expect(Number.isSafeInteger(limit) && limit > 0).toBe(true);
});

test('the largest request that is sent whole fits every limit between client and log', () => {
  const largest = LIMITS.maxKeyBytes + LIMITS.maxAssembledBytes;
  const limits = [
    LIMITS.maxClientMessageBytes,
    LIMITS.maxPeerMessageBytes,
    LIMITS.maxRequestBytesInFlight,
    LIMITS.maxMailboxBytes,
    LIMITS.maxUncommittedBytes,
  ];
  for (const limit of limits) expect(limit).toBeGreaterThan(largest);
});

test('requests in flight on one node fit a mailbox', () => {
  expect(LIMITS.maxRequestsInFlight).toBeLessThanOrEqual(LIMITS.maxMailboxMessages);
});
