/** Tests what runs for a client whose connection has ended while one of its writes is in flight. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { KvReply } from '../../../src/protocol/replies.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { type RedisSocket, request } from '../../support/redis-socket.js';

const POLL = { interval: 1 };
let port: FakeRedisPort;
let writer: RedisSocket;
/** Each finishes a request that has reached the store. */
let started: (() => void)[];

beforeEach(async () => {
  started = [];
  const reply: KvReply = { type: 'set', applied: true, version: 1, old: null };
  port = await FakeRedisPort.open(() => new Promise((resolve) => started.push(() => resolve(reply))));
  writer = await port.connect();
  writer.send(request('SET', 'k', 'v'));
  await expect.poll(() => started.length, POLL).toBe(1);
});
afterEach(() => port.close());

test('a cut-off waits for the write of a connection that was reset', async () => {
  const admin = await port.connect();
  writer.socket.resetAndDestroy();
  await expect.poll(() => admin.ask('CLIENT', 'LIST'), POLL).not.toContain('cmd=set');
  const onEnded = vi.fn();
  const ended = port.server.untilWritesEnd().then(onEnded);
  await admin.ask('PING');
  expect(onEnded).not.toHaveBeenCalled();
  started[0]!();
  await ended;
});

test('no pop starts while a lack of memory hides the end of the input', async () => {
  const { memory } = port.cache.service;
  // The largest claim does not count towards the budget.
  for (const owner of [{}, {}]) memory.charge(memory.open('pipeline', owner), 2 ** 32);
  const behind = Array<Buffer>(2_000).fill(request('PING', 'x'.repeat(1_000)));
  writer.socket.end(Buffer.concat([request('BLPOP', 'jobs', '0'), ...behind]));
  const admin = await port.connect();
  await expect.poll(() => admin.ask('CLIENT', 'LIST'), POLL).toContain('cmd=blpop');
  started[0]!();
  expect(await writer.reply()).toBe('+OK\r\n');
  expect(await writer.reply()).toContain('too much input');
  expect(started).toHaveLength(1);
});
