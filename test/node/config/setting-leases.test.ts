import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { NULL_LOGGER } from '../../../src/base/log.js';
import type { RegistryEntry } from '../../../src/core/cluster/membership/registry.js';
import { planLeases, SettingLeases } from '../../../src/node/config/setting-leases.js';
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

function set(text: string): void {
  const { value, leases: changes } = planLeases(NAME, text, entries);
  apply(...changes, ...(value === undefined ? [] : [[`config:${NAME}`, value] as const]));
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
  entries.clear();
  set('lease:a');
});
afterEach(() => void vi.useRealTimers());

test.each([
  ['renewal', () => set('renew:a')],
  ['election', () => [false, true].forEach((isLeader) => leases.update(isLeader))],
])('a lease lasts for its duration after the last %s', (_, restart) => {
  expect(isOnAfter(LEASE_MS[NAME] - 1)).toBe(true);
  restart();
  expect([isOnAfter(LEASE_MS[NAME] - 1), isOnAfter(1), entries.size]).toEqual([true, false, 0]);
});

test('a renewal that is committed first cancels the reset', () => {
  vi.advanceTimersByTime(LEASE_MS[NAME]);
  set('renew:a');
  expect(isOnAfter(0)).toBe(true);
});

test("an operator's value has no lease", () => {
  for (const text of ['yes', 'renew:a', 'lease:b', 'release:a', 'release:b']) set(text);
  expect(isOnAfter(10 * LEASE_MS[NAME])).toBe(true);
});

test('a setting stays on until its last holder has released it or died', () => {
  for (const text of ['lease:b', 'release:b', 'release:stranger']) set(text);
  expect(isOnAfter(LEASE_MS[NAME] - 1)).toBe(true);
  set('lease:c');
  expect(isOnAfter(1)).toBe(true);
  set('release:c');
  expect(entries.size).toBe(0);
});

test('a late renewal does not bring a setting back', () => {
  expect(isOnAfter(LEASE_MS[NAME])).toBe(false);
  set('renew:a');
  expect(entries.size).toBe(0);
});
