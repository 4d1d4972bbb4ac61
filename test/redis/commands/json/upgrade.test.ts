/** Tests the JSON commands in a cluster that still has older nodes. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { FEATURE_VERSIONS } from '../../../../src/base/features.js';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';
import { CommandFixture } from '../commands-on-a-store.js';

const REFUSAL = 'JSON documents need release 0.7.0 on all nodes';

test('a script cannot use them', () => {
  const store = new CommandFixture();
  store.cache.clusterVersion = FEATURE_VERSIONS.json - 1;
  expect(store.cache.run("redis.call('JSON.SET', 'k', '$', '1')", { keys: ['k'] })).toContain(REFUSAL);
  expect(store.line('exists k')).toBe(':0');
});

test('they are refused together with their transaction, and the module is not listed', async () => {
  const store = vi.fn();
  const port = await FakeRedisPort.open(store);
  onTestFinished(() => port.close());
  port.cache.clusterVersion = FEATURE_VERSIONS.json - 1;
  const [whole, partial, queuing] = [await port.connect(), await port.connect(), await port.connect()];
  for (const line of ['MULTI', 'SET a 1', 'JSON.SET k $ 1']) await queuing.ask(...line.split(' '));
  const replies = [whole.ask('JSON.SET', 'k', '$', '1'), partial.ask('JSON.MERGE', 'k', '$', '1'), queuing.ask('EXEC')];
  for (const reply of await Promise.all(replies)) expect(reply).toContain(REFUSAL);
  expect(store).not.toHaveBeenCalled();
  expect(await whole.ask('MODULE', 'LIST')).toBe('*0\r\n');
});
