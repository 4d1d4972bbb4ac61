/** Tests authentication and authorization on links to the client port. */
import { connect } from 'node:net';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { LIMITS } from '../../../../src/base/limits.js';
import { NULL_LOGGER } from '../../../../src/base/log.js';
import type { Role, User } from '../../../../src/core/cluster/users/users.js';
import type { KvReply } from '../../../../src/protocol/replies.js';
import type { KvRequest } from '../../../../src/protocol/requests.js';
import { ClientServer } from '../../../../src/net/grpc/client-server.js';
import { emptyFrame, MAGIC } from '../../../../src/net/link/frame.js';
import type { LinkEnd } from '../../../../src/net/link/link.js';
import { dialClientLink } from '../../../../src/net/protocols/forwarding/client-link.js';
import type { RpcClient } from '../../../../src/net/protocols/forwarding/rpc-client.js';
import { clientDialer, type ClientCredentials } from '../../../../src/net/security/client-dialer.js';
import { Access } from '../../../../src/service/access.js';
import { FakeCache, NO_ADMIN } from '../../../support/fake-cache.js';
import { raftTopology } from '../../../support/topology.js';
import { waitFor } from '../../../support/wait-for.js';

const CLUSTER = 'c'.repeat(32);
const ROOT: User = { name: 'root', role: 'admin', prefixes: [], passwords: [], needsNoPassword: false };
const anonymous = (role: Role, ...prefixes: string[]): User => ({
  ...ROOT,
  name: 'default',
  role,
  needsNoPassword: true,
  prefixes: prefixes.map((prefix) => Buffer.from(prefix)),
});

const access: Access = new Access({
  check: (user, _, password) => (user !== undefined && password === 'right' ? 'proof' : undefined) as string,
  isStillValid: () => access.userOf('root') !== undefined,
});
const cache = new FakeCache(
  () => Promise.resolve({ type: 'get', value: null, version: 7 }),
  { ...raftTopology(), clusterId: CLUSTER },
  access,
);
const server = new ClientServer(cache.service, NO_ADMIN, NULL_LOGGER);
let address = '';

beforeAll(async () => {
  address = `127.0.0.1:${await server.listen('127.0.0.1:0')}`;
});
beforeEach(() => access.setUsers([ROOT]));
afterAll(() => server.close(0));

const key = Buffer.from('a');
const GET: KvRequest = { type: 'get', key };
const DELETE: KvRequest = { type: 'delete', key, condition: { type: 'always' } };

/** Resolves with an open link, or with the reason why it closed. */
async function dial(credentials: ClientCredentials = {}, clusterId = CLUSTER): Promise<RpcClient | LinkEnd> {
  let end: LinkEnd | undefined;
  const link = dialClientLink(address, {
    clusterId,
    dialer: clientDialer(credentials),
    askBySession: () => expect.unreachable(),
    onOver: (how) => (end = how),
  });
  await waitFor('the link is open or has closed', () => link?.isReady === true || end !== undefined);
  return end ?? link ?? expect.unreachable();
}

async function ask(link: RpcClient | LinkEnd, request: KvRequest): Promise<KvReply> {
  if ('type' in link) throw new Error(link.cause);
  return new Promise((onReply, onFailure) => link.ask(request, 10_000, { onReply, onFailure }));
}

test('requests are checked one by one', async () => {
  const link = await dial();
  await expect(ask(link, GET)).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
  access.setUsers([ROOT, anonymous('read', 'a')]);
  expect(await ask(link, GET)).toMatchObject({ version: 7 });
  await expect(ask(link, DELETE)).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
  await expect(ask(link, { type: 'get', key: Buffer.from('b') })).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
  if (!('type' in link)) link.close();
});

test('a user logs in only with its password, and must reconnect when that is removed', async () => {
  expect(await dial({ user: 'root', password: 'wrong' })).toMatchObject({ type: 'refused' });
  const link = await dial({ user: 'root', password: 'right' });
  expect(await ask(link, GET)).toMatchObject({ version: 7 });
  access.setUsers([anonymous('read')]);
  await expect(ask(link, GET)).rejects.toMatchObject({ code: 'SHUTTING_DOWN' });
});

test('a client of another cluster is refused with that reason', async () => {
  expect(await dial({}, 'd'.repeat(32))).toMatchObject({ type: 'refused' });
});

test.each([
  ['a frame that is not a handshake', Buffer.from(emptyFrame('ping').fill(0, 12))],
  ['requests before a handshake', Buffer.from(emptyFrame('requests'))],
  ['the first byte and nothing else that is right', Buffer.alloc(64, MAGIC)],
])('a client that sends %s is disconnected', async (_, bytes) => {
  const { port } = new URL(`http://${address}`);
  const socket = connect(Number(port), '127.0.0.1');
  socket.on('error', () => undefined);
  socket.write(bytes);
  socket.resume();
  await new Promise((resolve) => socket.once('close', resolve));
});

test('a large value needs the right to write', async () => {
  access.setUsers([ROOT, anonymous('read')]);
  const value = new Uint8Array(LIMITS.largeValueBytes + 1);
  await expect(ask(await dial(), { type: 'append', key, value })).rejects.toThrow(/write/);
  expect(cache.service.memory.usedBytes).toBe(0);
});
