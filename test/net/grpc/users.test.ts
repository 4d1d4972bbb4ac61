/** Tests user management over gRPC. A field that a call omits must arrive as omitted. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { ClientServer } from '../../../src/net/grpc/client-server.js';
import { callNode, listUsers, setUser } from '../../../src/net/grpc/cluster-client.js';
import { readUserSetting, writeUserSetting } from '../../../src/net/grpc/user-messages.js';
import { reportUser, type UserSetting } from '../../../src/service/cluster-admin.js';
import { user } from '../../core/cluster/some-users.js';
import { FakeCache, NO_ADMIN } from '../../support/fake-cache.js';

const PREFIX = Uint8Array.of(0, 255);
const APP = user('app', { role: 'write', prefixes: [PREFIX] });

const calls: unknown[] = [];
let server: ClientServer;
let address: string;

beforeAll(async () => {
  const admin = {
    ...NO_ADMIN,
    setUser: (setting: UserSetting) => Promise.resolve(void calls.push(setting)),
    removeUser: (name: string) => Promise.resolve(void calls.push(name)),
    listUsers: () => Promise.resolve([reportUser(APP)]),
  };
  const { service } = new FakeCache(() => Promise.reject(new Error('not asked')));
  server = new ClientServer(service, admin, NULL_LOGGER);
  address = `127.0.0.1:${await server.listen('127.0.0.1:0')}`;
});
afterAll(() => server.close(0));

test.each<UserSetting>([
  { name: 'app' },
  { name: 'app', role: 'read', prefixes: [] },
  { name: 'app', prefixes: [PREFIX], password: { type: 'replace', text: 'plüm' } },
  { name: 'app', password: { type: 'add', text: '' } },
  { name: 'default', password: { type: 'none' } },
])('%j is requested unchanged', async (setting) => {
  await setUser(address, setting, 5_000);
  expect(calls.pop()).toStrictEqual(setting);
});

test('a user is removed by name, and listed without its password hashes', async () => {
  await callNode(address, 'removeUser', { name: 'app' }, 5_000);
  expect(calls.pop()).toBe('app');
  expect(await listUsers(address, 5_000)).toEqual([
    { name: 'app', role: 'write', prefixes: [PREFIX], passwords: 1, needsNoPassword: false },
  ]);
});

test('an unknown role is refused by name', () => {
  const request = { ...writeUserSetting({ name: 'app' }), role: 'root' };
  expect(() => readUserSetting(request)).toThrow('there is no role "root"; the roles are read, write, admin');
});
