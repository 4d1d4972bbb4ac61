/** Tests how Redis connections queue for working memory, in front of a fake cache that replies when the test tells it to. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Stage, WorkingMemory } from '../../../src/service/working-memory.js';
import { LIMITS } from '../../../src/base/limits.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { PlantedBug } from '../../support/planted-bug.js';
import { type RedisSocket, request } from '../../support/redis-socket.js';
import { waitFor } from '../../support/wait-for.js';

const MIB = 1024 ** 2;
const DONE: KvReply = { type: 'set', applied: true, version: 1, old: null };
const valueOf = (bytes: number): KvReply => ({ type: 'get', value: Buffer.alloc(bytes, 'v'), version: 1 });
const described = (valueBytes: number): KvReply => {
  return { type: 'inspect', found: true, version: 1, valueBytes, ttlMs: null, expiresAtMs: null };
};

let received: { readonly request: KvRequest; readonly answer: (reply: KvReply) => void }[];
let port: FakeRedisPort;
let memory: WorkingMemory;
let client: RedisSocket;

beforeEach(async () => {
  received = [];
  port = await FakeRedisPort.open((wanted) => new Promise((answer) => received.push({ request: wanted, answer })));
  memory = port.node.service.memory;
  client = await port.connect();
});
afterEach(async () => {
  vi.useRealTimers();
  await port.close();
});

async function answer(index: number, reply: KvReply): Promise<void> {
  await waitFor(`request ${index} has arrived`, () => received.length > index);
  received[index]?.answer(reply);
}

const untilWaiting = (count: number): Promise<void> =>
  waitFor(`${count} requests wait`, () => memory.waitingCount === count);
const untilFree = (): Promise<void> => waitFor('all memory reservations are released', () => memory.usedBytes === 0);

/** Returns the function that frees the stage again. */
function fill(stage: Stage, bytes = memory.limitBytes / 2): () => void {
  const claims = [memory.open(stage, {}), memory.open(stage, {})];
  for (const claim of claims) memory.charge(claim, bytes);
  return () => claims.forEach((claim) => memory.release(claim));
}

test('large arguments wait in the socket while small requests pass, and stay reserved until their reply', async () => {
  const free = fill('input');
  client.send(request('SET', 'large', Buffer.alloc(2 * MIB)));
  await untilWaiting(1);
  const other = await port.connect();
  other.send(request('SET', 'small', 'v'));
  await answer(0, DONE);
  expect(await other.reply()).toBe('+OK\r\n');
  expect(await other.ask('INFO', 'memory')).toContain('dcache_working_memory_waiting:1');
  free();
  await waitFor('the value has arrived', () => received.length === 2);
  expect(memory.usedBytes).toBeGreaterThan(2 * MIB);
  await answer(1, DONE);
  expect([await client.reply(), memory.usedBytes]).toEqual(['+OK\r\n', 0]);
});

test.each(['DISCARD', 'QUIT'])('the memory reservation of an open transaction is released by %s', async (command) => {
  await client.ask('MULTI');
  await client.ask('SET', 'k', Buffer.alloc(MIB));
  expect(memory.usedBytes).toBeGreaterThan(MIB);
  await client.ask(command);
  client.close();
  await untilFree();
});

test('an internal error between a large request and its slot leaves no reservation', async () => {
  const awaitClient = memory.awaitClient.bind(memory);
  vi.spyOn(memory, 'awaitClient').mockImplementation((claim, awaited) => {
    if (awaited === undefined) throw new PlantedBug();
    awaitClient(claim, awaited);
  });
  await expect(client.ask('SET', 'large', Buffer.alloc(2 * MIB))).rejects.toThrow();
  expect(memory.usedBytes).toBe(0);
});

test('a reply behind a request that waits for memory holds none', async () => {
  const free = fill('reply');
  client.send(Buffer.concat([request('GET', 'first'), request('GET', 'second')]));
  await answer(1, valueOf(MIB));
  await answer(0, described(2 * MIB));
  await untilWaiting(1);
  expect(memory.usedBytes).toBe(memory.limitBytes);
  free();
  await answer(2, valueOf(1));
  expect(received[2]?.request).toMatchObject({ type: 'get', ifLarge: 'claimed' });
  expect(await client.reply()).toBe('$1\r\nv\r\n');
  await client.reply();
  await untilFree();
});

test('a write waits for the earlier read of its key that waits for memory', async () => {
  const free = fill('reply');
  client.send(Buffer.concat([request('GET', 'k'), request('SET', 'k', 'v')]));
  await answer(0, described(2 * MIB));
  await untilWaiting(1);
  free();
  await answer(1, valueOf(1));
  await answer(2, DONE);
  expect(received.map((each) => each.request.type)).toEqual(['get', 'get', 'set']);
});

test('a value for a connection whose backlog is full is read again when there is memory', async () => {
  const free = fill('reply');
  client.send(Buffer.concat(['a', 'b', 'c'].map((key) => request('GET', key))));
  await answer(2, valueOf(LIMITS.maxRedisUnsentBytes));
  await answer(1, valueOf(MIB / 2));
  await answer(0, valueOf(1));
  await untilWaiting(1);
  free();
  await answer(3, valueOf(2));
  expect([await client.reply(), await client.reply()]).toEqual(['$1\r\nv\r\n', '$2\r\nvv\r\n']);
});

test('a large value behind an unanswered command is dropped, and read again under a claim', async () => {
  client.send(Buffer.concat([request('GET', 'first'), request('GET', 'second')]));
  await answer(1, valueOf(2 * MIB));
  await answer(2, valueOf(2));
  await answer(0, valueOf(1));
  expect(received[2]?.request).toMatchObject({ type: 'get', ifLarge: 'claimed' });
  expect([await client.reply(), await client.reply()]).toEqual(['$1\r\nv\r\n', '$2\r\nvv\r\n']);
});

test('a staged request is not sent before there is memory for its reply', async () => {
  const free = fill('reply');
  client.send(request('MGET', ...Array.from({ length: 3_000 }, (_, i) => `k${i}`)));
  await untilWaiting(1);
  expect(received).toEqual([]);
  free();
  await waitFor('it is sent', () => received.length === 1);
});

test.each([
  ['read', 'reply'],
  ['send', 'input'],
] as const)('a client that does not %s while others wait is disconnected if it cannot be parked', async (_, stage) => {
  if (stage === 'input') client.send(request('SET', 'k', Buffer.alloc(48 * MIB)).subarray(0, 40 * MIB));
  else {
    client.socket.pause();
    client.send(request('GET', 'k'));
    await answer(0, valueOf(48 * MIB));
  }
  await waitFor('it holds the stage', () => memory.usedBytes > 39 * MIB);
  const free = fill('parked', LIMITS.clientBufferBytes);
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  const granted = memory.untilGrown(memory.open(stage, {}), memory.limitBytes);
  vi.advanceTimersByTime(LIMITS.stagedTimeoutMs);
  vi.useRealTimers();
  await granted;
  free();
  expect(memory.usedBytes).toBe(memory.limitBytes);
});

test('an announced length claims no memory', async () => {
  client.send(request('SET', 'k', Buffer.alloc(5 * MIB)).subarray(0, 100_000));
  await waitFor('it holds a claim', () => memory.usedBytes > 0);
  expect(memory.usedBytes).toBeLessThan(MIB / 2);
});

test.each([
  [4_000, 10_000, 'write'],
  [4_000, 10_000, 'end'],
  [20, 2 * MIB, 'write'],
] as const)('a client may send %i requests of %i bytes (%s) before it reads', async (count, bytes, method) => {
  const values = Array.from({ length: count }, (_, i) => String(i).padEnd(bytes));
  const pipeline = Buffer.concat(values.map((value) => request('ECHO', value)));
  client.socket.pause();
  await new Promise<void>((resolve) => client.socket[method](pipeline, () => resolve()));
  client.socket.resume();
  let right = 0;
  for (const value of values) if ((await client.reply()) === `$${bytes}\r\n${value}\r\n`) right++;
  expect(right).toBe(count);
  await untilFree();
});

test('the state of a connection is counted once, and RESET frees it', async () => {
  const items = ['client_names', 'queued_commands', 'subscriptions'] as const;
  const counted = (): number[] => items.map((item) => memory.retained.usageOf(item).bytes);
  const commands = [
    ['HELLO', '3', 'SETNAME', 'name'],
    ['SUBSCRIBE', 'a'],
  ];
  for (const words of [...commands, ...commands, ['MULTI'], ['GET', 'a']]) await client.ask(...words);
  expect(counted()).not.toContain(0);
  await client.ask('RESET');
  expect(counted()).toEqual([0, 0, 0]);
});
