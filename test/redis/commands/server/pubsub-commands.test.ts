/** Tests the Pub/Sub replies and messages of the Redis port, byte for byte. */
import { afterEach, expect, test } from 'vitest';
import { decodeUsers, encodeUsers } from '../../../../src/core/cluster/users/user-codec.js';
import type { User } from '../../../../src/core/cluster/users/users.js';
import type { KvReply } from '../../../../src/protocol/replies.js';
import { Access } from '../../../../src/service/access.js';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';
import type { RedisSocket } from '../../../support/redis-socket.js';
import { waitFor } from '../../../support/wait-for.js';

const ports: FakeRedisPort[] = [];
afterEach(async () => {
  for (const port of ports.splice(0)) await port.close();
});

const DONE: KvReply = { type: 'set', applied: true, version: 1, old: null };

async function open(access?: Access, answer = (): Promise<KvReply> => Promise.resolve(DONE)): Promise<FakeRedisPort> {
  const port = await FakeRedisPort.open(answer, access);
  ports.push(port);
  return port;
}

const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;

test('RESP2 uses arrays, and accepts no other commands while subscribed', async () => {
  const port = await open();
  const [listener, other] = [await port.connect(), await port.connect()];
  expect(await listener.ask('SUBSCRIBE', 'a', 'b')).toBe(`*3\r\n${bulk('subscribe')}${bulk('a')}:1\r\n`);
  expect(await listener.reply()).toBe(`*3\r\n${bulk('subscribe')}${bulk('b')}:2\r\n`);
  expect(await listener.ask('PSUBSCRIBE', '[ab]')).toBe(`*3\r\n${bulk('psubscribe')}${bulk('[ab]')}:3\r\n`);
  expect(await other.ask('PUBLISH', 'a', 'hello')).toBe(':2\r\n');
  expect(await listener.reply()).toBe(`*3\r\n${bulk('message')}${bulk('a')}${bulk('hello')}`);
  expect(await listener.reply()).toBe(`*4\r\n${bulk('pmessage')}${bulk('[ab]')}${bulk('a')}${bulk('hello')}`);
  expect(await listener.ask('GET', 'a')).toMatch(/^-ERR Can't execute 'get': only /);
  expect(await listener.ask('PING')).toBe(`*2\r\n${bulk('pong')}${bulk('')}`);
  expect(await listener.ask('UNSUBSCRIBE', 'b')).toBe(`*3\r\n${bulk('unsubscribe')}${bulk('b')}:2\r\n`);
  expect(await listener.ask('RESET')).toBe('+RESET\r\n');
  expect(await other.ask('PUBLISH', 'a', 'nobody')).toBe(':0\r\n');
  expect(await listener.ask('PING')).toBe('+PONG\r\n');
  expect(await listener.ask('UNSUBSCRIBE')).toBe(`*3\r\n${bulk('unsubscribe')}$-1\r\n:0\r\n`);
});

test('RESP3 pushes messages, and keeps accepting requests', async () => {
  const port = await open();
  const listener = await port.connect();
  await listener.ask('HELLO', '3');
  expect(await listener.ask('SSUBSCRIBE', 'a')).toBe(`>3\r\n${bulk('ssubscribe')}${bulk('a')}:1\r\n`);
  expect(await listener.ask('SET', 'a', '1')).toBe('+OK\r\n');
  const other = await port.connect();
  expect(await other.ask('PUBLISH', 'a', 'not here')).toBe(':0\r\n');
  expect(await other.ask('SPUBLISH', 'a', 'hello')).toBe(':1\r\n');
  expect(await listener.reply()).toBe(`>3\r\n${bulk('smessage')}${bulk('a')}${bulk('hello')}`);
  expect(await other.ask('PUBSUB', 'SHARDNUMSUB', 'a', 'b')).toBe(`*4\r\n${bulk('a')}:1\r\n${bulk('b')}:0\r\n`);
});

test('a message is sent after the earlier writes of its connection', async () => {
  const answers: (() => void)[] = [];
  const port = await open(undefined, () => new Promise((resolve) => answers.push(() => resolve(DONE))));
  const [listener, writer] = [await port.connect(), await port.connect()];
  await listener.ask('SUBSCRIBE', 'news');
  writer.send('*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n*3\r\n$7\r\nPUBLISH\r\n$4\r\nnews\r\n$1\r\na\r\n');
  await waitFor('the write has arrived', () => answers.length === 1);
  // Its own messages overtake no reply, and other subscribers do not wait for it.
  const other = await port.connect();
  await other.ask('PUBLISH', 'news', 'first');
  expect(await listener.reply()).toContain('first');
  answers[0]?.();
  expect(await writer.reply()).toBe('+OK\r\n');
  expect(await writer.reply()).toBe(':1\r\n');
  expect(await listener.reply()).toContain(bulk('a'));
});

test('in a transaction it is published with the commit, and its reply keeps its position', async () => {
  const port = await open();
  const [listener, writer] = [await port.connect(), await port.connect()];
  await listener.ask('SUBSCRIBE', 'news');
  await writer.ask('MULTI');
  expect(await writer.ask('PUBLISH', 'news', '1')).toBe('+QUEUED\r\n');
  expect(await writer.ask('SET', 'a', '1')).toBe('+QUEUED\r\n');
  expect(await writer.ask('PUBLISH', 'news', '2')).toBe('+QUEUED\r\n');
  expect(await writer.ask('EXEC')).toBe('*3\r\n:1\r\n+OK\r\n:1\r\n');
  expect([await listener.reply(), await listener.reply()].map((text) => text.at(-3))).toEqual(['1', '2']);
});

test("a script's messages are published with its reply", async () => {
  const port = await open();
  const [listener, writer] = [await port.connect(), await port.connect()];
  await listener.ask('SUBSCRIBE', 'news');
  const script = "redis.call('PUBLISH', 'news', ARGV[1]) redis.call('publish', 'news', ARGV[2]) return {ARGV[1], 2}";
  expect(await writer.ask('EVAL', script, '0', 'a', 'b')).toBe(`*2\r\n${bulk('a')}:2\r\n`);
  expect([await listener.reply(), await listener.reply()].map((text) => text.at(-3))).toEqual(['a', 'b']);
  expect(await writer.ask('EVAL_RO', script, '0', 'a', 'b')).toMatch(/^-ERR Write commands are not allowed/);
});

test('a user with key prefixes may use the channels with those prefixes', async () => {
  const shop: User = {
    name: 'default',
    role: 'read',
    passwords: [],
    needsNoPassword: true,
    prefixes: [Buffer.from('shop:')],
  };
  const access = new Access();
  access.setUsers([shop]);
  const port = await open(access);
  const client = await port.connect();
  expect(await client.ask('SUBSCRIBE', 'shop:1')).toMatch(/^\*3/);
  await client.ask('RESET');
  expect(await client.ask('SUBSCRIBE', 'shop:1', 'bank')).toMatch(/^-NOPERM/);
  expect(await client.ask('PSUBSCRIBE', 'sho*')).toMatch(/^-NOPERM/);
  expect(await client.ask('PSUBSCRIBE', 'shop:*')).toMatch(/^\*3/);
  await client.ask('RESET');
  expect(await client.ask('PUBLISH', 'shop:1', 'x')).toMatch(/^-NOPERM/);
});

test('a subscriber that does not read is disconnected, and the others receive everything', async () => {
  const port = await open();
  const [slow, quick, writer]: RedisSocket[] = [await port.connect(), await port.connect(), await port.connect()];
  for (const socket of [slow, quick]) await socket?.ask('SUBSCRIBE', 'news');
  slow?.socket.pause();
  const megabyte = 'x'.repeat(1024 * 1024);
  let reported = '';
  for (let i = 0; i < 200 && reported !== ':1\r\n'; i++) {
    reported = (await writer?.ask('PUBLISH', 'news', megabyte)) ?? '';
    expect(await quick?.reply()).toHaveLength(bulk('message').length + bulk('news').length + bulk(megabyte).length + 4);
  }
  expect(reported).toBe(':1\r\n');
});

test('a user with channel patterns may use only the matching channels', async () => {
  const channels = ['news.*', 'room-?'].map((text) => Buffer.from(text));
  const user: User = { name: 'default', role: 'write', prefixes: [], channels, passwords: [], needsNoPassword: true };
  const access = new Access();
  access.setUsers(decodeUsers(encodeUsers([user])));
  const port = await open(access);
  const client = await port.connect();
  await client.ask('HELLO', '3');
  for (const line of ['PUBLISH news.eu x', 'SUBSCRIBE room-1', 'PSUBSCRIBE room-?', 'PSUBSCRIBE news.e*']) {
    expect(await client.ask(...line.split(' ')), line).toMatch(/^[:>]/);
  }
  for (const line of ['PUBLISH bank x', 'SSUBSCRIBE room-10', 'PSUBSCRIBE room-*', 'PSUBSCRIBE news*']) {
    expect(await client.ask(...line.split(' ')), line).toMatch(/^-NOPERM/);
  }
  expect(await client.ask('ACL', 'GETUSER', 'default')).toContain('&news.* &room-?');
  expect(port.server.connected).toMatchObject([{ listening: 1 }]);
});

test('a subscription waits until the node knows its users', async () => {
  const access = new Access(undefined, false);
  const client = await (await open(access)).connect();
  client.send('PING\r\nSUBSCRIBE news\r\n');
  await client.reply();
  access.setUsers([]);
  expect(await client.reply()).toMatch(/^\*3/);
});
