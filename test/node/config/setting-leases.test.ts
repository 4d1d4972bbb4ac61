import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { NULL_LOGGER } from '../../../src/base/log.js';
import type { RegistryEntry } from '../../../src/core/cluster/membership/registry.js';
import { leaseEntry, SettingLeases } from '../../../src/node/config/setting-leases.js';
import { LEASE_MS } from '../../../src/service/live-settings.js';

const NAME = 'pause-expiry';
const entries = new Map<string, string>();
let plans: (() => readonly RegistryEntry[])[];
let leases: SettingLeases;

function apply(...changes: readonly RegistryEntry[]): void {
  for (const [name, value] of changes) {
    if (value === '') entries.delete(name);
    else entries.set(name, value);
  }
  leases.update(true);
}

function isOnAfter(ms: number): boolean {
  vi.advanceTimersByTime(ms);
  for (const plan of plans.splice(0)) apply(...plan());
  return entries.has(`config:${NAME}`);
}

beforeEach(() => {
  vi.useFakeTimers();
  plans = [];
  leases = new SettingLeases({ entries, commit: (plan) => Promise.resolve(plans.push(plan)) }, NULL_LOGGER);
  apply([`config:${NAME}`, '1'], leaseEntry(NAME, 'lease'));
});
afterEach(() => void vi.useRealTimers());

test.each([
  ['renewal', () => apply(leaseEntry(NAME, 'renew'))],
  ['election', () => [false, true].forEach((isLeader) => leases.update(isLeader))],
])('a lease lasts for its duration after the last %s', (_, restart) => {
  expect(isOnAfter(LEASE_MS[NAME] - 1)).toBe(true);
  restart();
  expect([isOnAfter(LEASE_MS[NAME] - 1), isOnAfter(1), entries.size]).toEqual([true, false, 0]);
});

test('a renewal that is committed first cancels the reset', () => {
  vi.advanceTimersByTime(LEASE_MS[NAME]);
  apply(leaseEntry(NAME, 'renew'));
  expect(isOnAfter(0)).toBe(true);
});

test("an operator's value has no lease", () => {
  apply(leaseEntry(NAME, 'yes'));
  expect(isOnAfter(10 * LEASE_MS[NAME])).toBe(true);
});
