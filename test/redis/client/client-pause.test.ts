/** Tests CLIENT PAUSE while a peer is slow to finish its writes. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { applyRegistryChange, EMPTY_REGISTRY } from '../../../src/core/cluster/membership/registry.js';
import { ClientPause } from '../../../src/redis/client/client-pause.js';
import { CUT_OFF_TIMEOUT_MS, NodeRegistry } from '../../../src/service/node-registry.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** The last delay repeats. */
function withSlowPeer(...delaysMs: number[]): ClientPause {
  const nextDelayMs = (): number => (delaysMs.length > 1 ? delaysMs.shift() : delaysMs[0]) ?? 0;
  let applied = EMPTY_REGISTRY;
  const registry: NodeRegistry = new NodeRegistry({
    propose(change) {
      registry.onApplied((applied = applyRegistryChange(applied, change)));
      return Promise.resolve(true);
    },
    untilReplicated: (_, timeoutMs = 0) =>
      new Promise((resolve) => setTimeout(resolve, Math.min(nextDelayMs(), timeoutMs))),
  });
  return new ClientPause(registry);
}

test('a pause is still in effect when it is confirmed, also beside a longer and weaker one', async () => {
  const pause = withSlowPeer(3_000);
  for (const [mode, ms] of [
    ['write', 100],
    ['write', 60_000],
    ['all', 100],
  ] as const) {
    const modeAtReply = pause.begin(mode, ms).then(() => pause.mode);
    await vi.advanceTimersByTimeAsync(10_000);
    expect(await modeAtReply).toBe(mode);
  }
});

test('a pause is not confirmed if a peer never finishes its writes', async () => {
  const outcome = withSlowPeer(Infinity)
    .begin('write', 3_600_000)
    .catch((error: unknown) => error);
  await vi.advanceTimersByTimeAsync(CUT_OFF_TIMEOUT_MS);
  expect(await outcome).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
});

test.each(['write', 'all'] as const)('a pause (%s) ends its duration after a late confirmation', async (mode) => {
  const pause = withSlowPeer(3_000);
  const begun = pause.begin(mode, 100);
  await vi.advanceTimersByTimeAsync(6_000);
  await begun;
  await vi.advanceTimersByTimeAsync(89);
  expect(pause.mode).toBe(mode);
  await vi.advanceTimersByTimeAsync(12);
  expect(pause.mode).toBeUndefined();
});

test('a pause takes back its own margin, but not the duration of another', async () => {
  const pause = withSlowPeer(3_000, 1_000, 0);
  const short = pause.begin('all', 100);
  await vi.advanceTimersByTimeAsync(3_500);
  const long = pause.begin('all', 2_000);
  await vi.advanceTimersByTimeAsync(1_900);
  await Promise.all([short, long]);
  expect(pause.mode).toBe('all');
  await vi.advanceTimersByTimeAsync(200);
  expect(pause.mode).toBeUndefined();
});
