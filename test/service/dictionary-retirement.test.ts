import { expect, test } from 'vitest';
import { FLUSH_COUNT } from '../../src/core/cluster/dictionaries/dictionaries.js';
import { applyRegistryChange, EMPTY_REGISTRY } from '../../src/core/cluster/membership/registry.js';
import type { KvReply } from '../../src/protocol/replies.js';
import { awaitReply } from '../../src/service/ask.js';
import { afterRetirement, countFlush } from '../../src/service/dictionary-retirement.js';
import { NodeRegistry } from '../../src/service/node-registry.js';

const FLUSHED: KvReply = { type: 'flush', removed: 3 };

test('every flush is counted, without waiting for nodes that are down', async () => {
  let state = EMPTY_REGISTRY;
  const registry: NodeRegistry = new NodeRegistry({
    propose: (change) => {
      registry.onApplied((state = applyRegistryChange(state, change)));
      return Promise.resolve(true);
    },
    untilReplicated: () => new Promise(() => undefined),
  });
  await Promise.all([countFlush(registry), countFlush(registry)]);
  expect(registry.entries.get(FLUSH_COUNT)).toBe('2');
});

test('a flush is acknowledged only if its retirement is committed', async () => {
  const flush = (retire: () => Promise<unknown>): Promise<unknown> =>
    awaitReply((caller) => afterRetirement(caller, retire).onReply(FLUSHED));
  expect(await flush(() => Promise.resolve())).toEqual(FLUSHED);
  await expect(flush(() => Promise.reject(new Error('no leader')))).rejects.toThrow(
    /keys were deleted.*no leader.*again/,
  );
});
