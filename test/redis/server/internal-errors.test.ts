/** Tests what an internal error costs the clients of a Redis port (I163). */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { internalFailure } from '../../../src/base/errors.js';
import { RedisClient } from '../../../src/redis/client/redis-client.js';
import { ReplyBuffer } from '../../../src/redis/resp/reply-buffer.js';
import { RequestParser } from '../../../src/redis/resp/request-parser.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { PlantedBug } from '../../support/planted-bug.js';
import { request } from '../../support/redis-socket.js';

const NOT_APPLIED = `-ERR ${internalFailure(false).message}\r\n`;
let port: FakeRedisPort;

beforeEach(async () => {
  port = await FakeRedisPort.open((asked) => {
    if (asked.type !== 'get') return Promise.reject(new PlantedBug());
    return Promise.resolve({ type: 'get', value: asked.key, version: 1 });
  });
});
afterEach(() => port.close());
afterEach(() => vi.restoreAllMocks());

test.each([10, 20_000])('a reply that cannot be encoded is replaced between replies of %d bytes', async (bytes) => {
  const bulk = Reflect.get(ReplyBuffer.prototype, 'bulk');
  vi.spyOn(ReplyBuffer.prototype, 'bulk').mockImplementation(function (this: ReplyBuffer, value, ...range) {
    bulk.call(this, value, ...range);
    if (Buffer.from(value).toString() === 'bad') throw new PlantedBug();
  });
  const client = await port.connect();
  const good = 'g'.repeat(bytes);
  client.send(Buffer.concat([request('ECHO', good), request('GET', 'bad'), request('ECHO', good)]));
  const echoed = `$${bytes}\r\n${good}\r\n`;
  expect([await client.reply(), await client.reply(), await client.reply()]).toEqual([echoed, NOT_APPLIED, echoed]);
});

test('a write that has met a bug does not make a failover port disconnect, after which it would be resent', async () => {
  port.node.disconnectsOnFailure = true;
  const client = await port.connect();
  expect(await client.ask('SET', 'k', 'v')).toBe(`-ERR outcome unknown: ${internalFailure(true).message}\r\n`);
  expect(await client.ask('PING')).toBe('+PONG\r\n');
  expect(port.cache.service.errors.reports).toMatchObject([{ count: 1 }]);
});

test('a connection whose input cannot be parsed gets its earlier replies and an error', async () => {
  const next = Reflect.get(RequestParser.prototype, 'next');
  vi.spyOn(RequestParser.prototype, 'next').mockImplementation(function (this: RequestParser) {
    const parsed = next.call(this);
    if (parsed?.name === 'echo') throw new PlantedBug();
    return parsed;
  });
  const client = await port.connect();
  client.send(Buffer.concat([request('GET', 'k'), request('ECHO', 'bad')]));
  expect(await client.reply()).toBe('$1\r\nk\r\n');
  expect(await client.reply()).toContain('internal error, nothing was changed');
  expect(await (await port.connect()).ask('PING')).toBe('+PONG\r\n');
});

test('a command that has left its key held is the last of its connection', async () => {
  vi.spyOn(port.cache.service, 'submitWithRetry').mockImplementationOnce(() => {
    throw new PlantedBug();
  });
  const client = await port.connect();
  client.send(Buffer.concat([request('SET', 'k', 'v'), request('GET', 'k')]));
  expect(await client.rest()).toBe(`-ERR outcome unknown: ${internalFailure(true).message}\r\n`);
});

test('an EXEC that meets a bug claims no outcome, and leaves no transaction open', async () => {
  vi.spyOn(RedisClient.prototype, 'endTransaction').mockImplementationOnce(() => {
    throw new PlantedBug();
  });
  const client = await port.connect();
  client.send(Buffer.concat([request('MULTI'), request('INCR', 'k'), request('EXEC'), request('PING')]));
  expect(await client.rest()).toBe(`+OK\r\n+QUEUED\r\n-ERR ${internalFailure(true).message}\r\n`);
});
