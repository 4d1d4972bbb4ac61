/** Tests RENAME, RENAMENX and COPY for keys of different slots at the Redis Cluster port. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { User } from '../../../../src/core/cluster/users/users.js';
import type { KvRequest } from '../../../../src/protocol/requests.js';
import { Access } from '../../../../src/service/access.js';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';
import { type RedisSocket, request } from '../../../support/redis-socket.js';
import { EmptyCache } from '../../scripts/empty-cache.js';

let port: FakeRedisPort;
let client: RedisSocket;
let access: Access;
let requests: KvRequest[];

beforeEach(async () => {
  const cache = new EmptyCache();
  [access, requests] = [new Access(), []];
  port = await FakeRedisPort.openClusterPort(async (each) => {
    await Promise.resolve();
    requests.push(each);
    return cache.answer(each);
  }, access);
  client = await port.connect();
});
afterEach(() => port.close());

const values = (): Promise<string> => client.ask('MGET', 'a', 'b');

test.each(['RENAME', 'RENAMENX', 'COPY'])('%s is one request', async (command) => {
  await client.ask('SET', 'a', '1');
  expect(await client.ask(command, 'a', 'b')).toMatch(/^(?:\+OK|:1)/);
  expect(requests).toHaveLength(2);
  expect(await client.ask('GET', 'b')).toBe('$1\r\n1\r\n');
});

test('a hash moves with its TTL, whatever the type of the destination', async () => {
  await client.ask('HSET', 'a', 'f', '1');
  await client.ask('PEXPIREAT', 'a', '5000000');
  await client.ask('SET', 'b', 'text');
  expect(await client.ask('RENAMENX', 'a', 'b')).toBe(':0\r\n');
  expect(await client.ask('RENAME', 'a', 'b')).toBe('+OK\r\n');
  expect(await client.ask('HGETALL', 'b')).toBe('*2\r\n$1\r\nf\r\n$1\r\n1\r\n');
  expect(await client.ask('PEXPIRETIME', 'b')).toBe(':5000000\r\n');
  expect(await client.ask('EXISTS', 'a')).toBe(':0\r\n');
});

test('commands pipelined after it wait until it completes', async () => {
  await client.ask('SET', 'a', '1');
  client.send(Buffer.concat([request('RENAME', 'a', 'b'), request('STRLEN', 'b'), request('SET', 'a', '2')]));
  expect([await client.reply(), await client.reply(), await client.reply()]).toEqual(['+OK\r\n', ':1\r\n', '+OK\r\n']);
  expect(await values()).toBe('*2\r\n$1\r\n2\r\n$1\r\n1\r\n');
});

test('a user can rename and copy only its own keys', async () => {
  const user: User = {
    name: 'default',
    role: 'write',
    prefixes: [Buffer.from('a')],
    passwords: [],
    needsNoPassword: true,
  };
  await client.ask('SET', 'a', '1');
  access.setUsers([user]);
  for (const command of ['RENAME', 'RENAMENX', 'COPY']) {
    expect(await client.ask(command, 'a', 'b')).toMatch(/^-NOPERM .*"b"/);
    expect(await client.ask(command, 'b', 'a')).toMatch(/^-NOPERM .*"b"/);
  }
  expect(await client.ask('EXISTS', 'a')).toBe(':1\r\n');
});
