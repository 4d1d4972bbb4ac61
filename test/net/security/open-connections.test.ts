/**
 * Tests connections that stay open while a node learns its users, or while the users change. Clients authenticate once
 * per connection.
 */
import { afterEach, describe, expect, test } from 'vitest';
import { NULL_LOGGER } from '../../../src/base/log.js';
import type { User } from '../../../src/core/cluster/users/users.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { DcacheClient } from '../../../src/index.js';
import { ClientServer } from '../../../src/net/grpc/client-server.js';
import { PasswordLogins } from '../../../src/net/security/logins.js';
import { hashPassword } from '../../../src/net/security/passwords.js';
import { Access } from '../../../src/service/access.js';
import { FakeCache, NO_ADMIN } from '../../support/fake-cache.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';

const PASSWORD = 'right';

/** Its password hash differs at each call. */
async function shop(password = PASSWORD): Promise<User> {
  const passwords = [await hashPassword(password)];
  return { name: 'shop', role: 'write', prefixes: [], passwords, needsNoPassword: false };
}

const ANONYMOUS_USER: User = { name: 'default', role: 'write', prefixes: [], passwords: [], needsNoPassword: true };

function newAccess(...known: (readonly User[])[]): Access {
  const logins = new PasswordLogins({
    logger: NULL_LOGGER,
    nowMs: () => 0,
    pause: () => Promise.resolve(),
    onFailed: () => undefined,
  });
  const access = new Access(logins, false);
  for (const users of known) access.setUsers(users);
  return access;
}

const answer = ({ type }: KvRequest): Promise<KvReply> => {
  if (type === 'get') return Promise.resolve({ type, value: Buffer.from('x'), version: 1 });
  return Promise.resolve({ type: 'set', applied: true, version: 1, old: null });
};

const opened: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const close of opened.splice(0).reverse()) await close();
});

async function redisPort(access: Access): Promise<FakeRedisPort> {
  const port = await FakeRedisPort.open(answer, access);
  opened.push(() => port.close());
  return port;
}

/** Returns a client that authenticates at a node with these users. */
async function clientAt(access: Access): Promise<DcacheClient> {
  const { service } = new FakeCache(answer, undefined, access);
  const server = new ClientServer(service, NO_ADMIN, NULL_LOGGER);
  const endpoints = [`127.0.0.1:${await server.listen('127.0.0.1:0')}`];
  const client = new DcacheClient({ endpoints, user: 'shop', password: PASSWORD });
  opened.push(
    () => server.close(0),
    () => client.close(),
  );
  return client;
}

describe('while a node has not loaded the users yet', () => {
  test('all commands of Redis clients wait', async () => {
    const access = newAccess();
    const port = await redisPort(access);
    const [silent, named, greeting] = await Promise.all([port.connect(), port.connect(), port.connect()]);
    const replies = Promise.all([
      silent.ask('SET', 'a', '1'),
      named.ask('AUTH', 'shop', PASSWORD),
      greeting.ask('HELLO', '2', 'AUTH', 'shop', PASSWORD),
    ]);
    access.setUsers([ANONYMOUS_USER, await shop()]);
    const [set, auth, hello] = await replies;
    expect([set, auth]).toEqual(['+OK\r\n', '+OK\r\n']);
    expect(hello).toMatch(/^\*14\r\n/);
  });

  test.each([
    ['there are users', async () => [await shop()]],
    ['there are no users', () => Promise.resolve([])],
  ])('so does a client that authenticates: %s', async (_, users) => {
    const access = newAccess();
    const pending = (await clientAt(access)).get('a');
    access.setUsers(await users());
    expect(await pending).toBe('x');
  });
});

describe('when users change', () => {
  test('a client that authenticated before there were users continues', async () => {
    const access = newAccess([]);
    const program = await clientAt(access);
    await program.set('a', '1');
    access.setUsers([await shop()]);
    await program.set('a', '2');
  });

  test('a client continues if its user is recreated with the same password, but not with another', async () => {
    const access = newAccess([await shop()]);
    const program = await clientAt(access);
    await program.set('a', '1');
    access.setUsers([await shop()]);
    await program.set('a', '2');
    access.setUsers([await shop('another')]);
    await expect(program.set('a', '3')).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED', outcome: 'not-done' });
  });

  test('clients that send an unneeded password continue as the user default', async () => {
    const access = newAccess([]);
    const port = await redisPort(access);
    const [old, young, terse] = await Promise.all([port.connect(), port.connect(), port.connect()]);
    expect(await old.ask('AUTH', 'default', 'any')).toBe('+OK\r\n');
    access.setUsers([ANONYMOUS_USER, await shop()]);
    expect(await young.ask('AUTH', 'default', 'any')).toBe('+OK\r\n');
    expect(await terse.ask('AUTH', 'any')).toMatch(/^-ERR AUTH <password> called without any password configured/);
    for (const client of [old, young, terse]) expect(await client.ask('SET', 'a', '1')).toBe('+OK\r\n');
  });

  test.each([
    ['that was let in with any password', ['AUTH', 'default', 'any']],
    ['that was informed that there are no users', ['AUTH', 'any']],
  ])('a Redis connection %s is closed, so that its client authenticates again', async (_, auth) => {
    const access = newAccess([]);
    const port = await redisPort(access);
    const [named, silent] = await Promise.all([port.connect(), port.connect()]);
    await named.ask(...auth);
    access.setUsers([await shop()]);
    named.send('SET a 1\r\n');
    expect(await named.rest()).toBe('');
    expect(await silent.ask('SET', 'a', '1')).toMatch(/^-NOAUTH/);
  });
});
