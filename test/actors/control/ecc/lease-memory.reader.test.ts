import { beforeEach, expect, test } from 'vitest';
import { LeaseReader, type PublishedLease } from '../../../../src/actors/control/ecc/lease-memory.js';
import { LeaseClock } from '../../../../src/base/scheduling/lease-clock.js';

let nowMs: number;
let suspendedMs: number;
let grant: PublishedLease;
let lease: LeaseReader;

beforeEach(() => {
  nowMs = 1_000;
  grant = { leaseStartMs: 0, leaseEndMs: 0, leaseMapIndex: 0, exceptGroups: [] };
  suspendedMs = 0;
  const clock = new LeaseClock({ monotonicMs: () => nowMs, wallMs: () => nowMs + suspendedMs, bootMs: () => NaN });
  lease = new LeaseReader({ readLease: () => grant, clock });
});

test('without a grant there is no lease', () => {
  expect(lease.isHeldFor(0)).toBe(false);
  expect(lease.leftMs).toBe(0);
});

test('a grant is valid until it expires', () => {
  grant = { leaseStartMs: 0, leaseEndMs: 1_500, leaseMapIndex: 0, exceptGroups: [] };
  expect(lease.leftMs).toBe(500);
  nowMs = 1_499;
  expect(lease.isHeldFor(0)).toBe(true);
  nowMs = 1_500;
  expect(lease.isHeldFor(0)).toBe(false);
});

test('a grant takes effect once the map is applied up to its index', () => {
  grant = { leaseStartMs: 0, leaseEndMs: 1_500, leaseMapIndex: 7, exceptGroups: [] };
  lease.onMapApplied(6);
  expect(lease.isHeldFor(0)).toBe(false);
  lease.onMapApplied(7);
  expect(lease.isHeldFor(0)).toBe(true);
});

test('a pending grant does not revoke an earlier one', () => {
  grant = { leaseStartMs: 0, leaseEndMs: 1_500, leaseMapIndex: 0, exceptGroups: [] };
  expect(lease.isHeldFor(0)).toBe(true);
  grant = { leaseStartMs: 0, leaseEndMs: 1_900, leaseMapIndex: 3, exceptGroups: [] };
  nowMs = 1_400;
  expect(lease.leftMs).toBe(100);
  nowMs = 1_600;
  expect(lease.isHeldFor(0)).toBe(false);
});

test('a restarted control thread does not revoke a grant', () => {
  grant = { leaseStartMs: 0, leaseEndMs: 1_500, leaseMapIndex: 0, exceptGroups: [] };
  expect(lease.isHeldFor(0)).toBe(true);
  grant = { leaseStartMs: 0, leaseEndMs: 0, leaseMapIndex: 0, exceptGroups: [] };
  expect(lease.leftMs).toBe(500);
});

test('a grant that was valid when it was read holds while a newer one is not valid yet', () => {
  grant = { leaseStartMs: 0, leaseEndMs: 1_500, leaseMapIndex: 3, exceptGroups: [] };
  lease.onMapApplied(3);
  nowMs = 1_300;
  grant = { leaseStartMs: 0, leaseEndMs: 1_800, leaseMapIndex: 3, exceptGroups: [] };
  lease.check();
  grant = { leaseStartMs: 0, leaseEndMs: 1_900, leaseMapIndex: 5, exceptGroups: [] };
  nowMs = 1_600;
  lease.onMapApplied(4);
  expect(lease.leftMs).toBe(200);
});

test('a group that a grant excludes keeps its previous lease', () => {
  grant = { leaseStartMs: 0, leaseEndMs: 1_500, leaseMapIndex: 0, exceptGroups: [] };
  lease.check();
  grant = { leaseStartMs: 0, leaseEndMs: 1_700, leaseMapIndex: 0, exceptGroups: [3] };
  lease.check();
  grant = { leaseStartMs: 0, leaseEndMs: 1_900, leaseMapIndex: 0, exceptGroups: [3, 40] };
  nowMs = 1_499;
  expect([0, 3, 40].map((group) => lease.isHeldFor(group))).toEqual([true, true, true]);
  nowMs = 1_600;
  expect([0, 3, 40].map((group) => lease.isHeldFor(group))).toEqual([true, false, true]);
  nowMs = 1_800;
  expect([0, 3, 40].map((group) => lease.isHeldFor(group))).toEqual([true, false, false]);
  grant = { leaseStartMs: 0, leaseEndMs: 2_000, leaseMapIndex: 0, exceptGroups: [] };
  expect([0, 3, 40].map((group) => lease.isHeldFor(group))).toEqual([true, true, true]);
});

test('a suspend ends the lease and those that were asked for before it, but not the next one', () => {
  grant = { leaseStartMs: 900, leaseEndMs: 1_400, leaseMapIndex: 0, exceptGroups: [] };
  expect(lease.leftMs).toBe(400);
  suspendedMs = 3_000;
  expect(lease.isHeldFor(0)).toBe(false);
  grant = { ...grant, leaseStartMs: 1_000, leaseEndMs: 1_500 };
  expect(lease.isHeldFor(0)).toBe(false);
  nowMs = 1_100;
  grant = { ...grant, leaseStartMs: 1_100, leaseEndMs: 1_600, exceptGroups: [1] };
  expect([lease.remainingMsFor(0), lease.remainingMsFor(1)]).toEqual([500, 0]);
});
