import { expect, test } from 'vitest';
import { leasePublisher, leaseReader, newLeaseMemory } from '../../../../src/actors/control/ecc/lease-memory.js';

test('there is no lease before one is published; then the latest is read, end, index and exceptions together', () => {
  const memory = newLeaseMemory();
  const [publish, read] = [leasePublisher(memory), leaseReader(memory)];
  expect(read()).toEqual({ leaseEndMs: 0, leaseMapIndex: 0, exceptGroups: [] });
  publish({ leaseEndMs: 1234.5, mapIndex: 17, exceptGroups: [0, 31, 32, 1_023] });
  expect(read()).toEqual({ leaseEndMs: 1234.5, leaseMapIndex: 17, exceptGroups: [0, 31, 32, 1_023] });
  publish({ leaseEndMs: 1334.5, mapIndex: 18, exceptGroups: [] });
  expect(read()).toEqual({ leaseEndMs: 1334.5, leaseMapIndex: 18, exceptGroups: [] });
  expect(read()).toBe(read());
});

test('a grant that cannot be encoded is not published', () => {
  const memory = newLeaseMemory();
  const read = leaseReader(memory);
  leasePublisher(memory)({ leaseEndMs: 1234.5, mapIndex: 17, exceptGroups: [1_024] });
  expect(read().leaseEndMs).toBe(0);
});
