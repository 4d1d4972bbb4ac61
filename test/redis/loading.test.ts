import { afterEach, beforeEach, expect, test } from 'vitest';
import { FakeRedisPort } from '../support/fake-redis-port.js';
import type { RedisSocket } from '../support/redis-socket.js';

let port: FakeRedisPort;
let client: RedisSocket;

beforeEach(async () => {
  port = await FakeRedisPort.open(() => Promise.resolve({ type: 'get', value: null, version: 0 }));
  port.node.isLoading = true;
  client = await port.connect();
});
afterEach(() => port.close());

test('a node that is loading its data reports that in INFO, and refuses commands until it has finished', async () => {
  expect(await client.ask('INFO', 'persistence')).toContain('loading:1\r\n');
  for (const command of [['PING'], ['GET', 'a'], ['LPUSH', 'a', 'b'], ['EVAL', 'return 1', '0']]) {
    expect(await client.ask(...command)).toMatch(/^-LOADING /);
  }
  expect(await client.ask('CLIENT', 'SETNAME', 'worker')).toBe('+OK\r\n');
  port.node.isLoading = false;
  expect(await client.ask('INFO', 'persistence')).toContain('loading:0\r\n');
  expect(await client.ask('GET', 'a')).toBe('$-1\r\n');
});

test('a transaction that is started during loading is aborted', async () => {
  await client.ask('MULTI');
  expect(await client.ask('SET', 'a', 'b')).toMatch(/^-LOADING /);
  expect(await client.ask('EXEC')).toMatch(/^-EXECABORT /);
});
