/** Tests commands about connections: CLIENT KILL, with which one connection closes others, and command statistics. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { Access } from '../../../../src/service/access.js';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';
import type { RedisSocket } from '../../../support/redis-socket.js';

let port: FakeRedisPort;
let access: Access;
let one: RedisSocket;
let other: RedisSocket;

beforeEach(async () => {
  access = new Access();
  port = await FakeRedisPort.open(() => Promise.reject(new Error('nothing is asked')), access);
  [one, other] = [await port.connect(), await port.connect()];
});
afterEach(() => port.close());

const idOf = async (socket: RedisSocket): Promise<string> => (await socket.ask('CLIENT', 'ID')).slice(1).trimEnd();
const listed = async (): Promise<number> => [...(await one.ask('CLIENT', 'LIST')).matchAll(/id=/g)].length;

test('KILL closes the connections that match all filters, and its own only on request', async () => {
  const id = await idOf(other);
  expect(await one.ask('CLIENT', 'KILL', 'ID', id, 'USER', 'nobody')).toBe(':0\r\n');
  expect(await one.ask('CLIENT', 'KILL', 'ID', id, 'TYPE', 'normal')).toBe(':1\r\n');
  expect(await other.rest()).toBe('');
  other.close();
  while ((await listed()) > 1);
  expect(await one.ask('CLIENT', 'KILL', 'TYPE', 'normal')).toBe(':0\r\n');
  expect(await one.ask('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'no')).toBe(':1\r\n');
  expect(await one.rest()).toBe('');
});

test('errors are counted by their first word, until RESETSTAT', async () => {
  for (const line of ['NOPE', 'GET', 'EVALSHA x 0', 'EVALSHA y 0']) await one.ask(...line.split(' '));
  await one.ask('EVAL', "return redis.error_reply('MINE is one')", '0');
  const counted = async (): Promise<string[]> => (await one.ask('INFO', 'errorstats')).match(/errorstat_\S+/g) ?? [];
  expect(await counted()).toEqual(['errorstat_ERR:count=2', 'errorstat_NOSCRIPT:count=2', 'errorstat_MINE:count=1']);
  await one.ask('CONFIG', 'RESETSTAT');
  expect(await counted()).toEqual([]);
});

test('KILL is for administrators', async () => {
  access.setUsers([{ name: 'default', role: 'write', prefixes: [], passwords: [], needsNoPassword: true }]);
  expect(await one.ask('CLIENT', 'KILL', 'ID', await idOf(other))).toMatch(/^-NOPERM /);
  expect(await listed()).toBe(2);
});
