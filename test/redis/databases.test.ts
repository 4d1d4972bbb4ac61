/**
 * Tests the requests of a connection in its selected database, both before all nodes support databases and under a
 * user's permissions.
 */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { FEATURE_VERSIONS } from '../../src/base/features.js';
import { databaseOf, nameOf } from '../../src/protocol/databases.js';
import { isWrite, type KvRequest } from '../../src/protocol/requests.js';
import { Access } from '../../src/service/access.js';
import { FakeRedisPort } from '../support/fake-redis-port.js';
import { newestStore } from '../support/newest-formats.js';
import type { RedisSocket } from '../support/redis-socket.js';

let port: FakeRedisPort;
let client: RedisSocket;
let access: Access;
let requests: KvRequest[];

beforeEach(async () => {
  const store = newestStore();
  requests = [];
  access = new Access();
  port = await FakeRedisPort.open((request) => {
    requests.push(request);
    return Promise.resolve(isWrite(request) ? store.apply(request) : store.read(request, 1_000));
  }, access);
  client = await port.connect();
});
afterEach(() => port.close());

const ask = async (line: string): Promise<string> => (await client.ask(...line.split(' '))).trimEnd();

test('while nodes of earlier releases remain, all keys are in database 0', async () => {
  port.cache.clusterVersion = FEATURE_VERSIONS.databases - 1;
  expect(await ask('SELECT 1')).toMatch(
    /^-ERR databases other than 0 need release 0\.3\.0 on all nodes: dcache cluster/,
  );
  expect(await ask('COPY a b DB 1')).toMatch(/^-ERR databases other than 0 need release/);
  expect(await ask('SELECT 0')).toBe('+OK');
  for (const line of ['MULTI', 'SELECT 2', 'SET a 1', 'EXEC', 'FLUSHDB', 'FLUSHALL']) await ask(line);
  expect(requests).toMatchObject([{ type: 'set', key: Buffer.from('a') }, { type: 'flush' }, { type: 'flush' }]);
  expect(requests.every((request) => !('database' in request))).toBe(true);
  port.cache.clusterVersion = FEATURE_VERSIONS.databases;
  expect(await ask('SELECT 1')).toBe('+OK');
});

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
