/** Tests multi-key calls: their timeouts, and the memory that a part of their results retains. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { DcacheClient } from '../../src/client/client.js';
import { bufferCodec } from '../../src/client/codec.js';
import { CallDeadline, forEachKey, MAX_CONCURRENCY, MAX_WAVE } from '../../src/client/multi-key.js';
import type { CallOptions } from '../../src/client/options.js';
import { FakeNode, mapAnswers } from '../support/fake-node.js';
import { MAX_WAIT_MS } from '../support/until.js';

const KEYS = Array.from({ length: 2_000 }, (_, i) => `key ${i}`);
let node: FakeNode;

beforeEach(async () => {
  node = await FakeNode.start(mapAnswers());
});
afterEach(() => node.kill());

test.each([
  ['of the call', {}, { timeoutMs: 200 }],
  ['of the client, without an answer to any key', { timeoutMs: 200 }, undefined],
])('the time %s applies to all keys', async (_, clientOptions, callOptions) => {
  const client = new DcacheClient({ endpoints: [node.address], ...clientOptions });
  await client.count({ timeoutMs: MAX_WAIT_MS });
  node.answer = () => new Promise(() => undefined);
  const calls = [
    () => client.mget(KEYS, callOptions),
    () =>
      client.mset(
        KEYS.map((key) => [key, 'v'] as const),
        callOptions,
      ),
    // The outcome of those writes is unknown, which would hold back further writes to their keys.
    () =>
      client.mdel(
        KEYS.map((key) => `other ${key}`),
        callOptions,
      ),
  ];
  for (const call of calls) {
    const arrived = node.received.length;
    await expect(call()).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED', failures: { length: KEYS.length } });
    // The later requests were not started.
    expect(node.received.length - arrived).toBeLessThan(KEYS.length / 2);
  }
  await client.close();
});

test('a call may exceed the client timeout while keys are answered, but not its own timeout', async () => {
  const TIME_MS = 500;
  const answered = async (options: CallOptions | undefined): Promise<void> => {
    let nowMs = 0;
    const time = new CallDeadline(options, TIME_MS, () => nowMs);
    for (; nowMs < 2 * TIME_MS; nowMs += TIME_MS / 10) await time.run(() => Promise.resolve());
  };
  await answered(undefined);
  await expect(answered({ timeoutMs: TIME_MS })).rejects.toMatchObject({ outcome: 'not-done' });
});

test('a small value does not retain the others of its batch', async () => {
  const client = new DcacheClient({ endpoints: [node.address], codec: bufferCodec });
  await client.set('session', Buffer.alloc(10, 7));
  await Promise.all(KEYS.slice(0, 9).map((key) => client.set(key, Buffer.alloc(100_000))));
  const [session] = await client.mget(['session', ...KEYS.slice(0, 9)]);
  expect(session).toEqual(Buffer.alloc(10, 7));
  expect(session?.buffer.byteLength).toBe(10);
  await client.close();
});

test.each([
  ['one by one', false, MAX_CONCURRENCY],
  ['in waves', true, MAX_CONCURRENCY + MAX_WAVE],
])('items that start %s do not wait for a slow one', async (_, isInWaves, maxRunning) => {
  const keys = Array.from({ length: 5 * MAX_WAVE }, (_key, i) => `key ${i}`);
  let release = (): void => undefined;
  const slow = new Promise<void>((resolve) => (release = resolve));
  let [running, most] = [0, 0];
  const work = async (key: string): Promise<string> => {
    most = Math.max(most, ++running);
    if (key === keys.at(-1)) release();
    await (key === keys[0] ? slow : undefined);
    running--;
    return key;
  };
  expect(await forEachKey(keys, work, () => isInWaves)).toEqual(keys);
  expect(most).toBeLessThanOrEqual(maxRunning);
});
