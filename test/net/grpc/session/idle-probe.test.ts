/** Tests how a client treats a connection that has been silent for a long time. */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { NULL_LOGGER } from '../../../../src/base/log.js';
import type { KvReply } from '../../../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../../src/protocol/requests.js';
import { ClientServer } from '../../../../src/net/grpc/client-server.js';
import { SessionClient } from '../../../../src/net/grpc/session/session-client.js';
import { FakeCache, NO_ADMIN } from '../../../support/fake-cache.js';

const key = Uint8Array.of(1);
const SET: KvRequest = { type: 'set', key, value: key, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
const DONE: KvReply = { type: 'set', applied: true, version: 1, old: null };

let server: ClientServer;
let router: Server;
let client: SessionClient;
let links: Socket[];

beforeEach(async () => {
  server = new ClientServer(new FakeCache(() => Promise.resolve(DONE)).service, NO_ADMIN, NULL_LOGGER);
  const port = await server.listen('127.0.0.1:0');
  links = [];
  router = createServer((socket) => {
    const upstream = connect(port, '127.0.0.1');
    for (const end of [socket, upstream]) links.push(end.on('error', () => undefined));
    socket.pipe(upstream);
    upstream.pipe(socket);
  }).listen(0, '127.0.0.1');
  await once(router, 'listening');
  client = new SessionClient(`127.0.0.1:${(router.address() as AddressInfo).port}`);
  vi.useFakeTimers({ toFake: ['Date'] });
});

afterEach(async () => {
  vi.useRealTimers();
  client.close();
  for (const link of links) link.destroy();
  router.close();
  await server.close(0);
});

const set = (): Promise<KvReply> => client.execute(SET, 10_000, false);
const sleepForAnHour = (): unknown => vi.setSystemTime(Date.now() + 3_600_000);

test('a write uses a new connection if the old one was dropped silently', async () => {
  await set();
  for (const link of links) link.unpipe().resume();
  sleepForAnHour();
  expect(await set()).toEqual(DONE);
  expect(links).toHaveLength(4);
});

test('a write uses the old connection if it is still open', async () => {
  await set();
  sleepForAnHour();
  expect(await set()).toEqual(DONE);
  expect(links).toHaveLength(2);
});
