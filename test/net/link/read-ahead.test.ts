import { PassThrough } from 'node:stream';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { WorkingMemory } from '../../../src/service/working-memory.js';
import { LIMITS } from '../../../src/base/limits.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { ReadAhead } from '../../../src/net/link/read-ahead.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const CHUNK = Buffer.alloc(1024 ** 2);
let scheduler: VirtualScheduler;
let memory: WorkingMemory;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  scheduler = new VirtualScheduler();
  memory = new WorkingMemory({ scheduler });
});
afterEach(() => void vi.useRealTimers());

/** Returns a paused connection whose replies have waited for a second. `fill` returns the MiB that it accepts. */
function blockedConnection({ transferredBytes = (): number => 0, needsLogin = false } = {}) {
  const [source, warn, onStalled] = [new PassThrough(), vi.fn(), vi.fn()];
  const input = new ReadAhead({
    source,
    isByteStream: true,
    memory,
    client: { address: 'client', transferredBytes, onStalled },
    authContext: { needsLogin },
    logger: { ...NULL_LOGGER, warn },
    isOutputBlocked: () => true,
  });
  input.pause();
  vi.advanceTimersByTime(1_000);
  const fill = (): number => {
    let count = 0;
    for (; !source.isPaused(); count++) input.add(CHUNK);
    return count;
  };
  return { input, fill, warn, onStalled };
}

test('a client that reads its replies is only slowed down', () => {
  let bytes = 0;
  expect(blockedConnection({ transferredBytes: () => bytes++ }).fill()).toBe(0);
});

test('a client that reads nothing is buffered up to the limit, and then closed with a log line', () => {
  const { fill, warn, onStalled } = blockedConnection();
  expect(fill()).toBe(257);
  expect(onStalled).not.toHaveBeenCalled();
  vi.advanceTimersByTime(LIMITS.stalledClientMs);
  expect(onStalled).toHaveBeenCalledOnce();
  expect(warn.mock.lastCall?.[1]).toContain('send shorter pipelines');
});

test('little is buffered before authentication', () => {
  expect(blockedConnection({ needsLogin: true }).fill()).toBe(1);
});

test('many pipelines share one budget, and each is read in its turn', async () => {
  const connections = Array.from({ length: 20 }, () => blockedConnection());
  for (let left = connections.length; left > 0; left--) {
    for (const { fill } of connections) fill();
    expect(memory.usedBytes).toBeLessThan(LIMITS.maxPipelineBytes + LIMITS.clientBufferBytes + CHUNK.length);
    const complete = connections.findIndex(({ input }) => input.bytes > LIMITS.maxPipelineBytes);
    expect(complete).not.toBe(-1);
    connections.splice(complete, 1)[0]?.input.dropAll();
    await scheduler.settle();
  }
  expect(memory.usedBytes).toBe(0);
});
