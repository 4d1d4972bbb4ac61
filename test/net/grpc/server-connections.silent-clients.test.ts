import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { afterEach, expect, test, vi } from 'vitest';
import { createGrpcServer } from '../../../src/net/grpc/channel.js';
import { bindGrpcServer, closeGrpcServer } from '../../../src/net/grpc/server-connections.js';

afterEach(() => vi.useRealTimers());

/** Returns whether a server keeps the connection of a client that has been silent for `silentMs` of its time. */
async function keeps(side: 'clients' | 'nodes', silentMs: number): Promise<boolean> {
  const server = createGrpcServer(1024, side);
  const port = await bindGrpcServer(server, '127.0.0.1:0', '--listen');
  const pipes: Socket[] = [];
  const proxy = createServer((socket) => {
    const upstream = connect(port, '127.0.0.1');
    pipes.push(socket, upstream);
    socket.pipe(upstream);
    upstream.pipe(socket);
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const session = connectHttp2(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  session.on('error', () => undefined); // one case resets it
  await once(session, 'remoteSettings');

  pipes[0]?.pause(); // everything that the client sends is dropped, including its replies to pings
  await vi.advanceTimersByTimeAsync(silentMs);
  pipes[0]?.resume();
  const answered = await new Promise<boolean>((resolve) => {
    session.once('goaway', () => resolve(false));
    session.once('close', () => resolve(false));
    if (!session.ping((error) => resolve(error === null))) resolve(false);
  });
  session.destroy();
  for (const pipe of pipes) pipe.destroy();
  proxy.close();
  await closeGrpcServer(server, 0);
  return answered;
}

test('a client may be unresponsive for up to ten seconds', async () => {
  expect(await keeps('clients', 10_000)).toBe(true);
});

test('a node that is silent for as long is disconnected', async () => {
  expect(await keeps('nodes', 10_000)).toBe(false);
});
