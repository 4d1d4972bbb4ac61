import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { RedisConnection } from '../../../src/transfer/redis-source/connection.js';

test('a connection that breaks while a reply is due leaves no timer that delays the exit', async () => {
  const server = createServer((socket) => socket.on('data', () => socket.destroy())).listen(0, '127.0.0.1');
  onTestFinished(() => {
    vi.useRealTimers();
    server.close();
  });
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const address = { host: '127.0.0.1', port, isTls: false, user: '', password: '', database: undefined };
  const connection = await RedisConnection.open(address, 30_000);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  await expect(connection.sendOne(['ping'])).rejects.toMatchObject({ code: 'UNREACHABLE' });
  connection.close();
  await new Promise(setImmediate);
  expect(vi.getTimerCount()).toBe(0);
});
