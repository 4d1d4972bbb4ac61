import { createServer } from 'node:net';
import { afterEach, expect, test, vi } from 'vitest';
import { openEtcdChannel } from '../../../src/bench/rivals/etcd.js';
import { waitUntilReady } from '../../../src/net/grpc/channel.js';
import { FakeNode, mapAnswers } from '../../support/fake-node.js';

afterEach(() => void vi.unstubAllEnvs());

test('a loopback channel bypasses the HTTP proxy', async () => {
  let requests = 0;
  const proxy = createServer((socket) => {
    requests++;
    socket.destroy();
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  const address = proxy.address();
  vi.stubEnv('http_proxy', `http://127.0.0.1:${typeof address === 'object' ? address?.port : 0}`);
  const node = await FakeNode.start(mapAnswers());
  const channel = openEtcdChannel(node.address);
  await waitUntilReady(channel, node.address, 20_000);
  expect(requests).toBe(0);
  channel.close();
  await node.kill();
  proxy.close();
});
