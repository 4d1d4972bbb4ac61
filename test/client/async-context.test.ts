/** Tests that each function of the application runs in the asynchronous context in which it was given. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, test } from 'vitest';
import { listenerOf } from '../../src/client/channels.js';
import { DcacheError } from '../../src/base/errors.js';
import { waitFor } from '../support/wait-for.js';
import { startStoreNode } from './store-node.js';

const tenant = new AsyncLocalStorage<string>();

test('event listeners', async () => {
  const client = (await startStoreNode()).connect();
  const seen: unknown[] = [];
  tenant.run('listener', () => client.on('connect', () => seen.push(tenant.getStore())));
  await tenant.run('first request', () => client.ping());
  expect(seen).toEqual(['listener']);
});

test('the listeners of a subscription', async () => {
  const seen: unknown[] = [];
  const note = (): void => void seen.push(tenant.getStore());
  const listener = tenant.run('subscriber', () => listenerOf('news', note, note));
  tenant.run('connection', () => {
    listener.onMessage({ channel: Buffer.from('news'), data: Buffer.from('x') });
    listener.onMissed(new DcacheError('UNREACHABLE', 'lost'));
  });
  await waitFor('both have run', () => seen.length === 2);
  expect(seen).toEqual(['subscriber', 'subscriber']);
});

test('a computation that takes over from another caller', async () => {
  const client = (await startStoreNode()).connect();
  const controller = new AbortController();
  let fail: ((error: Error) => void) | undefined;
  const query = (): Promise<string> => new Promise((_, reject) => (fail = reject));
  const first = tenant.run('a', () => client.getOrSet('k', query, { signal: controller.signal })).catch(String);
  const second = tenant.run('b', () => client.getOrSet('k', () => String(tenant.getStore())));
  await client.get('k');
  await waitFor('the first computes', () => fail !== undefined);
  controller.abort();
  fail?.(new Error('aborted'));
  expect(await Promise.all([first, second])).toEqual([expect.stringContaining('aborted'), 'b']);
});
