/** Tests requests that arrive before all nodes of a cluster support hashes or databases. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { FEATURE_VERSIONS } from '../../../src/base/features.js';
import type { KvRequest } from '../../../src/core/store/requests.js';
import { NODE_AUTH_CONTEXT } from '../../../src/service/access.js';
import { FakeCache } from '../../support/fake-cache.js';

const key = Buffer.from('h');
const HSET: KvRequest = { type: 'change-hash', key, change: { type: 'set', fields: [{ name: key, value: key }] } };

let requests: KvRequest[] = [];
let cache: FakeCache;
beforeEach(() => {
  vi.useFakeTimers();
  requests = [];
  cache = new FakeCache((request) => {
    requests.push(request);
    return Promise.resolve({ type: 'change-hash', count: 1, value: null, version: 1 });
  });
  cache.clusterVersion = FEATURE_VERSIONS.hashes - 1;
});
afterEach(() => {
  vi.useRealTimers();
});

test('a hash is rejected with a remedy', async () => {
  const refused = cache.service.executeWithRetry(NODE_AUTH_CONTEXT, HSET);
  const reported = expect(refused).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringMatching(/^hashes need release .* on all nodes/) as string,
  });
  await vi.runAllTimersAsync();
  await reported;
  expect(requests).toEqual([]);
});

test('a large element is rejected immediately until all nodes support it', async () => {
  const fields = [{ name: key, value: Buffer.alloc(2e6) }];
  const ask = (): Promise<unknown> =>
    cache.service.executeWithRetry(NODE_AUTH_CONTEXT, { type: 'change-hash', key, change: { type: 'set', fields } });
  cache.clusterVersion = FEATURE_VERSIONS.largeElements - 1;
  await expect(ask()).rejects.toThrow(/elements above 1 MiB need release .* on all nodes/);
  cache.clusterVersion = FEATURE_VERSIONS.largeElements;
  expect(await ask()).toMatchObject({ count: 1 });
});

test('databases are available as soon as all nodes support them, and no request waits long for that', async () => {
  const { service } = cache;
  let hasResolved = false;
  void service.untilFeature('databases').then(() => (hasResolved = true));
  await vi.advanceTimersByTimeAsync(500);
  expect([hasResolved, service.features.databases]).toEqual([false, false]);
  await vi.runAllTimersAsync();
  expect([hasResolved, service.features.databases]).toEqual([true, false]);
  cache.clusterVersion = FEATURE_VERSIONS.databases;
  await service.untilFeature('databases');
  expect(service.features.databases).toBe(true);
});

test('a new cluster accepts the request as soon as it supports them', async () => {
  const answer = cache.service.executeWithRetry(NODE_AUTH_CONTEXT, HSET);
  await vi.advanceTimersByTimeAsync(500);
  expect(requests).toEqual([]);
  cache.clusterVersion = FEATURE_VERSIONS.hashes;
  await vi.runAllTimersAsync();
  expect(await answer).toMatchObject({ count: 1 });
  expect(requests).toEqual([HSET]);
});

test('documents are refused in the version before theirs, also after other requests', async () => {
  cache.clusterVersion = FEATURE_VERSIONS.json - 1;
  await cache.service.executeWithRetry(NODE_AUTH_CONTEXT, HSET);
  const refused = cache.service.executeWithRetry(NODE_AUTH_CONTEXT, { type: 'get', key, as: 'json' });
  const reported = expect(refused).rejects.toThrow('JSON documents need release 0.7.0 on all nodes');
  await vi.runAllTimersAsync();
  await reported;
  expect(requests).toEqual([HSET]);
});
