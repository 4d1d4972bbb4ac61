import { expect, onTestFinished, test, vi } from 'vitest';
import { Retries } from '../../src/transfer/retries.js';

test('the retry window counts from the first failure, however long that attempt took', async () => {
  let nowMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  onTestFinished(() => clock.mockRestore());
  const attempt = vi.fn((): Promise<void> => {
    nowMs += 60_000;
    return Promise.reject(new Error('failover'));
  });
  await expect(new Retries(30_000, () => true).run(attempt)).rejects.toThrow('failover');
  expect(attempt).toHaveBeenCalledTimes(2);
});
