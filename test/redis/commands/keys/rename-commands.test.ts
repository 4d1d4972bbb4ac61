/** Tests RENAME, RENAMENX and COPY where they take several steps: for keys of different slots at the Redis Cluster port. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { DcacheError } from '../../../../src/base/errors.js';
import type { User } from '../../../../src/core/cluster/users/users.js';
import type { KvReply } from '../../../../src/protocol/replies.js';
import { isWrite, type KvRequest, type WriteRequest } from '../../../../src/protocol/requests.js';
import { isScripted } from '../../../../src/protocol/programs.js';
import type { SegmentKvStore } from '../../../../src/core/store/segment-kv-store.js';
import { encodeReplies } from '../../../../src/redis/program/program.js';
import { Access } from '../../../../src/service/access.js';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';
import { newestStore } from '../../../support/newest-formats.js';
import { type RedisSocket, request } from '../../../support/redis-socket.js';

let store: SegmentKvStore;
let port: FakeRedisPort;
let client: RedisSocket;
let access: Access;
/** Runs once, before the source is deleted. */
let beforeDelete: (() => void) | undefined;

const set = (key: string, value: string): WriteRequest => ({
  type: 'set',
  key: Buffer.from(key),
  value: Buffer.from(value),
  lifetime: { type: 'forever' },
  condition: { type: 'always' },
  returnOld: false,
});

function deletesSource(request: KvRequest): boolean {
  return request.type === 'transaction' && request.requests.length === 1 && request.requests[0]?.type === 'delete';
}

/** The cache refuses every program. */
function answer(request: KvRequest): KvReply {
  if (isScripted(request)) return { type: 'transaction', replies: [], encodedReply: encodeReplies('tooLarge') };
  if (deletesSource(request)) {
    const hook = beforeDelete;
    beforeDelete = undefined;
    hook?.();
  }
  return isWrite(request) ? store.apply(request) : store.read(request, 1_000);
}

beforeEach(async () => {
  beforeDelete = undefined;
  store = newestStore();
  access = new Access();
  store.advanceTime(1_000);
  port = await FakeRedisPort.openClusterPort((request) => Promise.resolve().then(() => answer(request)), access);
  client = await port.connect();
});
afterEach(() => port.close());

const values = (): Promise<string> => client.ask('MGET', 'a', 'b');

test('the copy exists before the source is deleted', async () => {
  await client.ask('SET', 'a', '1');
  beforeDelete = () => {
    throw new DcacheError('OUTCOME_UNKNOWN', 'the node has died');
  };
  expect(await client.ask('RENAME', 'a', 'b')).toBe('-ERR outcome unknown: the node has died\r\n');
  expect(await values()).toBe('*2\r\n$1\r\n1\r\n$1\r\n1\r\n');
  expect(await client.ask('RENAME', 'a', 'b')).toBe('+OK\r\n');
  expect(await values()).toBe('*2\r\n$-1\r\n$1\r\n1\r\n');
});

test.each(['RENAME', 'RENAMENX'])('%s recopies a source that changed after it was copied', async (command) => {
  await client.ask('SET', 'a', 'old');
  beforeDelete = () => store.apply(set('a', 'new'));
  expect(await client.ask(command, 'a', 'b')).toBe(command === 'RENAME' ? '+OK\r\n' : ':1\r\n');
  expect(await values()).toBe('*2\r\n$-1\r\n$3\r\nnew\r\n');
});

test('RENAMENX does not overwrite a key that another client has set', async () => {
  await client.ask('SET', 'a', '1');
  beforeDelete = () => {
    store.apply(set('a', '2'));
    store.apply(set('b', 'theirs'));
  };
  expect(await client.ask('RENAMENX', 'a', 'b')).toBe(':0\r\n');
  expect(await values()).toBe('*2\r\n$1\r\n2\r\n$6\r\ntheirs\r\n');
});

test('a hash moves with its TTL, whatever the type of the destination', async () => {
  await client.ask('HSET', 'a', 'f', '1');
  await client.ask('PEXPIREAT', 'a', '5000000');
  await client.ask('SET', 'b', 'text');
  beforeDelete = () =>
    store.apply({ type: 'expire', key: Buffer.from('a'), lifetime: { type: 'until', atMs: 6_000_000 } });
  expect(await client.ask('RENAMENX', 'a', 'b')).toBe(':0\r\n');
  expect(await client.ask('RENAME', 'a', 'b')).toBe('+OK\r\n');
  expect(await client.ask('HGETALL', 'b')).toBe('*2\r\n$1\r\nf\r\n$1\r\n1\r\n');
  expect(await client.ask('PEXPIRETIME', 'b')).toBe(':6000000\r\n');
  expect(await client.ask('EXISTS', 'a')).toBe(':0\r\n');
});

test('large strings are copied, and large hashes are refused if their copy cannot be renamed', async () => {
  const large = 'v'.repeat(3_000_000);
  await client.ask('SET', 'a', large);
  expect(await client.ask('COPY', 'a', 'b')).toBe(':1\r\n');
  expect(await client.ask('GET', 'b')).toBe(`$${large.length}\r\n${large}\r\n`);
  for (const field of ['f', 'g']) await client.ask('HSET', 'h', field, large.slice(0, 700_000));
  expect(await client.ask('RENAME', 'h', 'b')).toMatch(/^-ERR the collection is too large to replace its key/);
  expect(await client.ask('STRLEN', 'b')).toBe(':3000000\r\n');
  expect(await client.ask('DBSIZE')).toBe(':3\r\n');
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
