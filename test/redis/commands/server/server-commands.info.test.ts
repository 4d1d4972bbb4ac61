/** Tests the fields of INFO that dashboards look up by name. */
import { expect, onTestFinished, test } from 'vitest';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';

test('INFO counts subscribed names and the bytes of scripts', async () => {
  const port = await FakeRedisPort.open(() => Promise.reject(new Error('unexpected request')));
  onTestFinished(() => port.close());
  for (const command of ['subscribe', 'subscribe', 'psubscribe']) await (await port.connect()).ask(command, 'news');
  const client = await port.connect();
  await client.ask('script', 'load', 'return 1');
  expect((await client.ask('info', 'stats', 'memory')).split('\r\n')).toEqual(
    expect.arrayContaining(['pubsub_channels:1', 'pubsub_patterns:1', 'pubsubshard_channels:0', 'used_memory_lua:8']),
  );
});
