import { randomBytes } from 'node:crypto';
import { writeSync } from 'node:fs';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { TLSSocket } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { destroyIfReset, tryWrite } from '../../../src/net/link/socket-writes.js';
import { NEEDS_LINUX } from '../../support/requirements.js';
import { waitFor } from '../../support/wait-for.js';

async function socketPair(allowHalfOpen = false): Promise<readonly [Socket, Socket]> {
  const server = createServer({ allowHalfOpen }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [accepted] = await Promise.all([once(server, 'connection'), once(socket, 'connect')]);
  const pair = [socket, accepted[0] as Socket] as const;
  server.close();
  onTestFinished(() => pair.forEach((each) => each.destroy()));
  return pair;
}

test('writes until the kernel is full, and leaves the rest to the stream', NEEDS_LINUX, async () => {
  const [socket, peer] = await socketPair();
  const bytes = randomBytes(48 * 1024 * 1024);
  let at = 0;
  for (let sent = 1; sent > 0; at += sent) sent = tryWrite(socket, bytes, at, bytes.length);
  expect(at).toBeGreaterThan(0);
  socket.end(bytes.subarray(at));
  expect((await buffer(peer)).equals(bytes)).toBe(true);
});

test('never overtakes queued bytes', async () => {
  const [socket] = await socketPair();
  socket.cork();
  socket.write('first');
  expect(tryWrite(socket, Buffer.from('x'), 0, 1)).toBe(0);
});

test.each(['end', 'destroy'] as const)('writes nothing after %s', async (close) => {
  const [socket] = await socketPair();
  socket[close]();
  expect(tryWrite(socket, Buffer.from('x'), 0, 1)).toBe(0);
});

test.each(['TCP', 'TLS'])('a reset is noticed on a %s socket that is not read', NEEDS_LINUX, async (kind) => {
  const [peer, accepted] = await socketPair(true);
  const socket = kind === 'TLS' ? new TLSSocket(accepted, { isServer: true }) : accepted;
  socket.on('error', () => undefined);
  peer.end();
  await once(socket.resume(), 'end');
  destroyIfReset(socket);
  expect(socket.destroyed).toBe(false);
  peer.destroy();
  writeSync((Reflect.get(accepted, '_handle') as { fd: number }).fd, 'x');
  await waitFor('it is destroyed', () => {
    destroyIfReset(socket);
    return socket.destroyed;
  });
  expect(socket.errored).toMatchObject({ code: 'EPIPE' });
});
