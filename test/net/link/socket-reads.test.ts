import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { readSocket } from '../../../src/net/link/socket-reads.js';
import { waitFor } from '../../support/wait-for.js';

test('a socket switches to reading into shared memory, in order, never while paused, and until EOF', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(server, 'connection')) as [Socket];
  const [sent, read]: [Buffer[], Buffer[]] = [[], []];
  const whilePaused: boolean[] = [];
  readSocket(socket, {
    onBytes: (bytes) => read.push(bytes),
    onInbox: (inbox, count) => {
      read.push(Buffer.from(inbox.subarray(0, count)));
      whilePaused.push(socket.isPaused());
      socket.pause();
      setImmediate(() => socket.resume());
    },
  });
  const send = (bytes: Buffer): void => {
    sent.push(bytes);
    client.write(bytes);
  };
  await waitFor('this Node release has the option in the expected place', () => {
    send(randomBytes(10));
    return whilePaused.length > 0;
  });
  send(randomBytes(1_000_000));
  client.end();
  await once(socket, 'end');
  expect(Buffer.concat(read).equals(Buffer.concat(sent))).toBe(true);
  expect(whilePaused).not.toContain(true);
});
