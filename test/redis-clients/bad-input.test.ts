/** Tests misbehaving clients. The node replies where it can, and keeps serving the other clients. */
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket, request } from '../support/redis-socket.js';

const MANY = 100_000;
const OK = '+OK\r\n';

let cluster: ProcessCluster | undefined;
let address = '';
const clients: RedisSocket[] = [];

beforeAll(async () => {
  cluster = await ProcessCluster.start({ mode: 'ecc', nodes: 1 });
  address = cluster.planOf('n1').redis;
});
afterAll(() => cluster?.stop());
afterEach(() => {
  for (const client of clients.splice(0)) client.close();
});

/** A connection that is closed after the test. */
async function connect(): Promise<RedisSocket> {
  const client = await RedisSocket.open(address);
  clients.push(client);
  return client;
}

async function expectOthersServed(): Promise<void> {
  const other = await connect();
  expect(await other.ask('SET', 'other', 'x'.repeat(200_000))).toBe(OK);
  expect(await other.ask('STRLEN', 'other')).toBe(':200000\r\n');
}

test('a partial request is awaited indefinitely', async () => {
  const client = await connect();
  const bytes = request('SET', 'half', 'whole');
  client.send(bytes.subarray(0, 20));
  await expectOthersServed();
  client.send(bytes.subarray(20));
  expect(await client.reply()).toBe(OK);
});

test('a large value that is announced but never sent delays no other client', async () => {
  const client = await connect();
  client.send('*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n$67000000\r\nx');
  await expectOthersServed();
});

test.each([
  [70, /^-ERR the value has 73400320 bytes, at most \d+ are allowed/],
  [258, /^-ERR the request has 2705326\d\d bytes, at most \d+ are allowed/],
])('a value of %i MiB is refused after its last byte, and the connection continues', async (mebibytes, refusal) => {
  const client = await connect();
  const length = mebibytes * 1024 * 1024;
  client.send(`*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n$${length}\r\n`);
  client.send(Buffer.alloc(length));
  client.send('\r\nPING\r\n');
  expect(await client.reply()).toMatch(refusal);
  expect(await client.reply()).toBe('+PONG\r\n');
  expect(await client.ask('EXISTS', 'large')).toBe(':0\r\n');
});

test.each([
  ['*1\r\n$-5\r\n', '-ERR Protocol error: invalid bulk length\r\n'],
  ['*1\r\nPING\r\n', "-ERR Protocol error: expected '$', got 'P'\r\n"],
  ['GET "a\r\n', '-ERR Protocol error: unbalanced quotes in request\r\n'],
  ['POST / HTTP/1.1\r\nHost: a\r\n\r\n', '-ERR Protocol error: this is HTTP, not the Redis protocol\r\n'],
])('a protocol error closes the connection after an error reply: %j', async (bytes, answer) => {
  const client = await connect();
  client.send(`ECHO before\r\n${bytes}ECHO behind\r\n`);
  expect(await client.rest()).toBe(`$6\r\nbefore\r\n${answer}`);
});

test('a client that disconnects with requests and replies in flight causes no harm', async () => {
  const leaving = await connect();
  await leaving.ask('SET', 'much', 'x'.repeat(100_000));
  leaving.send(Buffer.concat(Array.from({ length: 1_000 }, () => request('GET', 'much'))));
  leaving.send('*2\r\n$3\r\nGET\r\n$4');
  await leaving.reply();
  leaving.socket.resetAndDestroy();
  await expectOthersServed();
});

test('10,000 connections may be idle while another is served', async () => {
  // There are fewer connections if the machine has a lower limit of open files.
  const { userLimits } = process.report.getReport() as { userLimits: { open_files: { soft: number | 'unlimited' } } };
  const files = userLimits.open_files.soft;
  const count = Math.min(10_000, files === 'unlimited' ? Infinity : files - 1_000);
  for (let opened = 0; opened < count; opened += 500) {
    await Promise.all(Array.from({ length: Math.min(500, count - opened) }, connect));
  }
  await expectOthersServed();
  const info = await (await connect()).ask('INFO', 'clients');
  expect(Number(/connected_clients:(\d+)/.exec(info)?.[1])).toBeGreaterThan(count);
  expect(await clients[0]?.ask('PING')).toBe('+PONG\r\n');
});

test('a client that pipelines 100,000 requests before reading gets every reply, and others are served', async () => {
  const client = await connect();
  const value = 'v'.repeat(1_000);
  await client.ask('SET', 'read', value);
  client.socket.pause();
  const get = request('GET', 'read');
  for (let i = 0; i < MANY; i += 1_000) client.send(Buffer.concat(Array.from({ length: 1_000 }, () => get)));
  client.send(request('ECHO', 'last'));
  await expectOthersServed();
  client.socket.resume();
  let right = 0;
  for (let i = 0; i < MANY; i++) if ((await client.reply()) === `$1000\r\n${value}\r\n`) right++;
  expect(right).toBe(MANY);
  expect(await client.reply()).toBe('$4\r\nlast\r\n');
});

test('100,000 pipelined sets of one key and a get are executed in order', async () => {
  const client = await connect();
  client.send(Buffer.concat(Array.from({ length: MANY }, (_, i) => request('SET', 'one', String(i)))));
  client.send(request('GET', 'one'));
  let done = 0;
  for (let i = 0; i < MANY; i++) if ((await client.reply()) === OK) done++;
  expect(done).toBe(MANY);
  expect(await client.reply()).toBe('$5\r\n99999\r\n');
});

test('FLUSHALL in the middle of a pipeline deletes only the keys set before it', async () => {
  const client = await connect();
  const sets = (name: string): Buffer[] => Array.from({ length: 500 }, (_, i) => request('SET', `${name}:${i}`, 'v'));
  client.send(
    Buffer.concat([
      ...sets('before'),
      request('FLUSHALL'),
      ...sets('behind'),
      request('DBSIZE'),
      request('KEYS', 'before:*'),
    ]),
  );
  for (let i = 0; i < 1_001; i++) expect(await client.reply()).toBe(OK);
  expect(await client.reply()).toBe(':500\r\n');
  expect(await client.reply()).toBe('*0\r\n');
});
