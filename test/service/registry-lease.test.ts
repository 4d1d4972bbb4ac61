/** Tests that no node uses an entry of the registry after its change has been answered (I181). */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import { applyRegistryChange, EMPTY_REGISTRY } from '../../src/core/cluster/membership/registry.js';
import { NodeRegistry } from '../../src/service/node-registry.js';
import { REGISTRY_LEASE_MS } from '../../src/service/registry-lease.js';

let writer: NodeRegistry;
let reader: NodeRegistry;
let isReachable: boolean;
let reads: number;

beforeEach(() => {
  vi.useFakeTimers();
  [isReachable, reads] = [true, 0];
  let atLeader = EMPTY_REGISTRY;
  const newNode = (): NodeRegistry =>
    new NodeRegistry({
      propose(change) {
        writer.onApplied((atLeader = applyRegistryChange(atLeader, change)));
        if (isReachable) reader.onApplied(atLeader);
        return Promise.resolve(true);
      },
      untilReplicated: () => Promise.resolve(isReachable),
      readRevision() {
        reads++;
        if (isReachable) reader.onApplied(atLeader);
        return Promise.resolve(isReachable ? atLeader.revision : undefined);
      },
    });
  [writer, reader] = [newNode(), newNode()];
});

afterEach(() => void vi.useRealTimers());

/** Makes a change, and returns as soon as it is answered. */
async function change(value: string): Promise<void> {
  const update = writer.updateLeased(() => [['entry', value]]).then(() => true);
  while (!(await Promise.race([update, vi.advanceTimersByTimeAsync(10).then(() => false)])));
}

test('a lease in use is renewed without delaying anything, and a change that all nodes have does not wait', async () => {
  await reader.lease.untilCurrent();
  for (let ms = 0; ms < 5 * REGISTRY_LEASE_MS; ms += 100) {
    expect(reader.lease.untilCurrent()).toBeUndefined();
    await vi.advanceTimersByTimeAsync(100);
  }
  expect(reads).toBe(10);
  await writer.updateLeased(() => [['entry', 'new']]);
  expect(reader.entries.get('entry')).toBe('new');
});

test('a node that has missed a change waits until it has caught up', async () => {
  await reader.lease.untilCurrent();
  isReachable = false;
  await change('new');
  const current = reader.lease.untilCurrent();
  expect(current).toBeDefined();
  isReachable = true;
  await vi.advanceTimersByTimeAsync(REGISTRY_LEASE_MS);
  await current;
  expect(reader.entries.get('entry')).toBe('new');
});

test('a node that stays unreachable refuses', async () => {
  isReachable = false;
  const refusal = expect(reader.lease.untilCurrent()).rejects.toMatchObject({ code: 'NO_LEADER' });
  await vi.advanceTimersByTimeAsync(2 * LIMITS.defaultRequestTimeoutMs);
  await refusal;
});
