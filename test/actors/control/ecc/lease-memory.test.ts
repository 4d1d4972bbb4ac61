import { expect, test } from 'vitest';
import {
  leasePublisher,
  LeaseReader,
  leaseReader,
  newLeaseMemory,
} from '../../../../src/actors/control/ecc/lease-memory.js';

test('there is no lease before one is published; then the latest is read, end, index and exceptions together', () => {
  const memory = newLeaseMemory();
  const [publish, read] = [leasePublisher(memory), leaseReader(memory)];
  expect(read()).toEqual({ leaseStartMs: 0, leaseEndMs: 0, leaseMapIndex: 0, exceptGroups: [] });
  publish({ leaseStartMs: 0, leaseEndMs: 1234.5, mapIndex: 17, exceptGroups: [0, 31, 32, 1_023] });
  expect(read()).toEqual({ leaseStartMs: 0, leaseEndMs: 1234.5, leaseMapIndex: 17, exceptGroups: [0, 31, 32, 1_023] });
  publish({ leaseStartMs: 0, leaseEndMs: 1334.5, mapIndex: 18, exceptGroups: [] });
  expect(read()).toEqual({ leaseStartMs: 0, leaseEndMs: 1334.5, leaseMapIndex: 18, exceptGroups: [] });
  expect(read()).toBe(read());
});

test('a grant excludes a group whose ID exceeds the bitmap, as those of a reshaped cluster may', () => {
  const memory = newLeaseMemory();
  const lease = new LeaseReader({ readLease: leaseReader(memory), clock: { nowMs: () => 0, at: (ms) => ms } });
  leasePublisher(memory)({ leaseStartMs: 0, leaseEndMs: 1234.5, mapIndex: 0, exceptGroups: [5_000] });
  expect([lease.isHeldFor(5_000), lease.isHeldFor(5_001)]).toEqual([false, true]);
});
