/** Tests CLIENT PAUSE while a peer is slow to finish its writes. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { applyRegistryChange, EMPTY_REGISTRY } from '../../../src/core/cluster/membership/registry.js';
import { ClientPause } from '../../../src/redis/client/client-pause.js';
import { CUT_OFF_TIMEOUT_MS, NodeRegistry } from '../../../src/service/node-registry.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function withSlowPeer(delayMs: number): ClientPause {
  let applied = EMPTY_REGISTRY;
  const registry: NodeRegistry = new NodeRegistry({
    propose(change) {
      registry.onApplied((applied = applyRegistryChange(applied, change)));
      return Promise.resolve(true);
    },
    untilReplicated: (_, timeoutMs = 0) => new Promise((resolve) => setTimeout(resolve, Math.min(delayMs, timeoutMs))),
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
