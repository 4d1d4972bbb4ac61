/**
 * Tests the requests of a connection in its selected database, both before all nodes support databases and under a
 * user's permissions.
 */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { databaseOf, nameOf } from '../../src/protocol/databases.js';
import { type KvRequest } from '../../src/protocol/requests.js';
import { Access } from '../../src/service/access.js';
import { FakeRedisPort } from '../support/fake-redis-port.js';
import type { RedisSocket } from '../support/redis-socket.js';
import { EmptyCache } from './scripts/empty-cache.js';

let port: FakeRedisPort;
let client: RedisSocket;
let access: Access;
let requests: KvRequest[];

beforeEach(async () => {
  const cache = new EmptyCache();
  requests = [];
  access = new Access();
  port = await FakeRedisPort.open((request) => {
    requests.push(request);
    return Promise.resolve(cache.answer(request));
  }, access);
  client = await port.connect();
});
afterEach(() => port.close());

const ask = async (line: string): Promise<string> => (await client.ask(...line.split(' '))).trimEnd();

test('the permissions of a user apply to key names in every database', async () => {
  access.setUsers([
    { name: 'default', role: 'write', prefixes: [Buffer.from('mine:')], passwords: [], needsNoPassword: true },
  ]);
  for (const database of [0, 1, 9]) {
    expect(await ask(`SELECT ${database}`)).toBe('+OK');
    expect(await ask('SET mine:a 1')).toBe('+OK');
    expect(await ask('SET yours:a 1')).toBe('-NOPERM the user default may not use the key "yours:a"');
    expect(await ask('KEYS *')).toBe('*1\r\n$6\r\nmine:a');
  }
  const writes = requests.flatMap((request) => (request.type === 'set' ? [request.key] : []));
  expect(writes.map((key) => [databaseOf(key), String(Buffer.from(nameOf(key)))])).toEqual([
    [0, 'mine:a'],
    [1, 'mine:a'],
    [9, 'mine:a'],
  ]);
});
