import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { abandonWhen } from '../../src/node/abandon.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test('a call is awaited until it is obsolete', async () => {
  let isObsolete = false;
  const onSettled = vi.fn();
  void abandonWhen(() => isObsolete, new Promise(() => undefined)).then(onSettled);
  await vi.advanceTimersByTimeAsync(10_000);
  expect(onSettled).not.toHaveBeenCalled();
  isObsolete = true;
  await vi.advanceTimersByTimeAsync(100);
  expect(onSettled).toHaveBeenCalledWith(undefined);
  expect(vi.getTimerCount()).toBe(0);
});

test('a call that settles first keeps its outcome', async () => {
  expect(await abandonWhen(() => true, Promise.resolve(1))).toBe(1);
  await expect(abandonWhen(() => true, Promise.reject(new Error('refused')))).rejects.toThrow('refused');
  expect(vi.getTimerCount()).toBe(0);
});
