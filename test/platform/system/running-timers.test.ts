import { afterEach, expect, test, vi } from 'vitest';
import { requireRunningTimers } from '../../../src/platform/system/running-timers.js';

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

test.each(['setTimeout', 'setImmediate', 'performance'] as const)('a fake %s is named', async (name) => {
  vi.useFakeTimers({ toFake: [name] });
  await expect(requireRunningTimers(queueMicrotask)).rejects.toThrow(new RegExp(`fake timers \\(${name}(.now)?\\)`));
});

test('a spy and a fake date are accepted', async () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  vi.spyOn(globalThis, 'setTimeout');
  await expect(requireRunningTimers(queueMicrotask)).resolves.toBeUndefined();
});

test("the application's fake nextTick is named with its remedy", async () => {
  await expect(requireRunningTimers(() => undefined)).rejects.toThrow('(nextTick); keep process.nextTick real');
});
