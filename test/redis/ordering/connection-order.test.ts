/** Pipelined commands of one connection take effect in order on every key that they name. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { type RedisSocket, request } from '../../support/redis-socket.js';
import { EmptyCache } from '../scripts/empty-cache.js';

let port: FakeRedisPort;
let client: RedisSocket;
/** Delays the execution of the next request. */
let delayNext: (() => Promise<unknown>) | undefined;

beforeEach(async () => {
  const cache = new EmptyCache();
  // Requests for single keys are slow, so that a transaction or script overtakes them unless it waits.
  port = await FakeRedisPort.open(async (each) => {
    const delay = delayNext;
    delayNext = undefined;
    await delay?.();
    if (each.type !== 'transaction') for (let i = 0; i < 3; i++) await nextIteration();
    return cache.answer(each);
  });
  client = await port.connect();
});
afterEach(() => port.close());

/** Sends all commands in one write and returns the last reply. */
async function pipeline(...commands: readonly (string | readonly string[])[]): Promise<string> {
  const words = commands.map((command) => (typeof command === 'string' ? command.split(' ') : command));
  client.send(Buffer.concat(words.map((each) => request(...each))));
  for (let i = 1; i < commands.length; i++) await client.reply();
  return (await client.reply()).trimEnd().replaceAll('\r\n', ' ');
}

/** Lets another client write while the next request waits, and later ones overtake it. */
async function writeDuringNextRequest(command: string): Promise<void> {
  const other = await port.connect();
  delayNext = () => other.ask(...command.split(' '));
}

test.each([
  ['SET k old', 'GET k', 'SET k new', '$3 new'],
  ['HSET k f old', 'HGET k f', 'HSET k f new', '$3 new'],
  ['RPUSH k old', 'LINDEX k 0', 'LPUSH k new', '$3 new'],
  ['HSET k f old', 'GET k', 'SET k new', '$3 new'],
  ['SET k old', 'EXISTS k', 'DEL k', ':0'],
])('after %s, a %s that overtakes another sees what that one has seen', async (setup, read, write, expected) => {
  await pipeline(setup);
  await writeDuringNextRequest(write);
  expect(await pipeline(read, read, read)).toBe(expected);
});

test('a write waits for a read that is repeated', async () => {
  await writeDuringNextRequest('SET k other');
  client.send(Buffer.concat([request('GET', 'k'), request('GET', 'k'), request('SET', 'k', 'own')]));
  const replies = [await client.reply(), await client.reply(), await client.reply()];
  expect(replies).toEqual(['$5\r\nother\r\n', '$5\r\nother\r\n', '+OK\r\n']);
});

test('a transaction writes after earlier writes to a key that is not its first', async () => {
  await pipeline('SET {t}b 1', 'SET {t}b 2', 'MULTI', 'SET {t}a 3', 'SET {t}b 3', 'EXEC');
  expect(await pipeline('GET {t}b')).toBe('$1 3');
});

test('a transaction reads earlier writes to a key that is not its first', async () => {
  expect(await pipeline('GET {t}b', 'SET {t}b 2', 'MULTI', 'GET {t}a', 'GET {t}b', 'EXEC')).toBe('*2 $-1 $1 2');
});

test('an earlier write to a watched key aborts a transaction that does not name the key', async () => {
  expect(await pipeline('WATCH {t}w', 'SET {t}w 1', 'MULTI', 'SET {t}a 1', 'EXEC')).toBe('*-1');
});

test('a transaction with hundreds of keys waits for its last one', async () => {
  const sets = Array.from({ length: 300 }, (_, i) => `SET {t}${i} new`);
  await pipeline('SET {t}299 1', 'SET {t}299 2', 'MULTI', ...sets, 'EXEC');
  expect(await pipeline('GET {t}299')).toBe('$3 new');
});

test.each([
  ["return redis.call('ZUNIONSTORE', KEYS[1], 1, '{t}b')", ':2'],
  ["KEYS[1] = '{t}b' return redis.call('SCARD', KEYS[1])", ':2'],
])('a script waits for a key that it does not declare: %s', async (script, expected) => {
  expect(await pipeline('SADD {t}b 1', 'SADD {t}b 2', ['EVAL', script, '1', '{t}a'])).toBe(expected);
});
