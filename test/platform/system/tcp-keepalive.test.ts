import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import koffi from 'koffi';
import { expect, onTestFinished, test } from 'vitest';
import { setKeepalive } from '../../../src/platform/system/tcp-keepalive.js';
import { NEEDS_LINUX } from '../../support/requirements.js';

const IPPROTO_TCP = 6;
/** TCP_KEEPIDLE, TCP_KEEPINTVL and TCP_KEEPCNT on Linux. */
const OPTIONS = [4, 5, 6];

test.for([
  [21, 7],
  [1, 1],
] as const)('after %i s of silence, three probes are sent %i s apart', NEEDS_LINUX, async ([seconds, interval]) => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(server, 'connection')) as [Socket & { _handle: { fd: number } }];
  onTestFinished(() => {
    client.destroy();
    socket.destroy();
    server.close();
  });
  setKeepalive(socket, seconds);
  const getOption = koffi.load(null).func('int getsockopt(int fd, int level, int name, void *value, void *bytes)');
  const values = OPTIONS.map((name) => {
    const value = new Int32Array(1);
    expect(getOption(socket._handle.fd, IPPROTO_TCP, name, value, Uint32Array.of(4))).toBe(0);
    return value[0];
  });
  expect(values).toEqual([seconds, interval, 3]);
});
