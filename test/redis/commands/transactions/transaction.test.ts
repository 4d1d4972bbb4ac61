/** Tests what a transaction may contain, and how many requests it takes. */
import { createHash } from 'node:crypto';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { DcacheError } from '../../../../src/base/errors.js';
import { LargeMap } from '../../../../src/base/large-map.js';
import type { KvRequest } from '../../../../src/protocol/requests.js';
import { FakeRedisPort } from '../../../support/fake-redis-port.js';
import type { RedisSocket } from '../../../support/redis-socket.js';
import { EmptyCache } from '../../scripts/empty-cache.js';

let port: FakeRedisPort;
let client: RedisSocket;
let cache: EmptyCache;
let requests: KvRequest[];

beforeEach(async () => {
  [cache, requests] = [new EmptyCache(), []];
  port = await FakeRedisPort.open((each) => {
    requests.push(each);
    return Promise.resolve(cache.answer(each));
  });
  client = await port.connect();
});
afterEach(() => port.close());

const flat = (reply: string): string => reply.trimEnd().replaceAll('\r\n', ' ');
const ask = async (line: string): Promise<string> => flat(await client.ask(...line.split(' ')));

async function exec(...lines: readonly string[]): Promise<string> {
  await ask('MULTI');
  for (const line of lines) expect(await ask(line)).toBe('+QUEUED');
  requests = [];
  return ask('EXEC');
}

const INCR = "return(redis.call('INCR',KEYS[1]))";
const INCR_SHA = createHash('sha1').update(INCR).digest('hex');

describe.each<[string, readonly string[], string | RegExp]>([
  ['DBSIZE', ['DBSIZE', 'SET a 1', 'DBSIZE'], '*3 :1 +OK :2'],
  ['INFO', ['SET a 1', 'INFO server'], /^\*2 \+OK \$\d+ # Server/],
  ['KEYS', ['SET a 1', 'KEYS a*'], '*2 +OK *1 $1 a'],
  ['SCRIPT LOAD first', [`SCRIPT LOAD ${INCR}`, `EVALSHA ${INCR_SHA} 1 a`], `*2 $40 ${INCR_SHA} :1`],
  [
    'SCRIPT LOAD after a write',
    ['SET a 1', `SCRIPT LOAD ${INCR}`, `EVALSHA ${INCR_SHA} 1 a`],
    `*3 +OK $40 ${INCR_SHA} :2`,
  ],
  ['FLUSHDB', ['SET b 1', 'FLUSHDB', 'SET a 1', 'DBSIZE'], '*4 +OK +OK +OK :1'],
  ['a script without keys', ['SET a 1', 'EVAL return(7) 0'], '*2 +OK :7'],
  ['a script with an undeclared key', ['SET a 1', "EVAL return(redis.call('INCR','a')) 0"], '*2 +OK :2'],
  ['a script that calls KEYS', ['SET a 1', "EVAL return(#redis.call('KEYS','*')) 0"], '*2 +OK :2'],
  ['only a script with an undeclared key', ["EVAL return(redis.call('INCR','a')) 0"], '*1 :1'],
])('after WATCH, a transaction with %s', (_, lines, expected) => {
  beforeEach(async () => {
    await ask('SET w 1');
    await ask('WATCH w');
  });

  test('runs if the key is unchanged', async () => {
    const reply = await exec(...lines);
    if (typeof expected === 'string') expect(reply).toBe(expected);
    else expect(reply).toMatch(expected);
  });

  test('writes nothing if the key has changed', async () => {
    cache.set('w', '2');
    expect(await exec(...lines)).toBe('*-1');
    expect(['w', 'a', 'b'].map((key) => cache.get(key))).toEqual(['2', null, null]);
  });
});

test('a function call sees the earlier commands of its transaction', async () => {
  const load = (result: number): Promise<string> =>
    client.ask(
      'FUNCTION',
      'LOAD',
      'REPLACE',
      `#!lua name=lib\nredis.register_function('f', function() return ${result} end)`,
    );
  await load(1);
  await ask('MULTI');
  await ask('FCALL f 1 a');
  await load(2);
  await ask('FCALL f 1 a');
  expect(await ask('EXEC')).toBe('*3 :1 $3 lib :2');
});

test('after WATCH, a script publishes only if its transaction runs', async () => {
  const listener = await port.connect();
  await listener.ask('SUBSCRIBE', 'news');
  const publish = (text: string): string => `EVAL redis.call('PUBLISH','news','${text}')return(1) 1 a`;
  await ask('WATCH w');
  cache.set('w', '1');
  expect(await exec('SET a 1', publish('aborted'))).toBe('*-1');
  await ask('WATCH w');
  expect(await exec('SET a 1', publish('done'))).toBe('*2 +OK :1');
  expect(flat(await listener.reply())).toBe('*3 $7 message $4 news $4 done');
});

test.each([true, false])('a script is one request with the other commands (watched: %s)', async (isWatched) => {
  if (isWatched) await ask('WATCH w');
  expect(await exec('SET a 1', `EVAL ${INCR} 1 a`, 'RPUSH l x', 'GET a')).toBe('*4 +OK :2 :1 $1 2');
  expect(requests).toHaveLength(1);
});

test('a script that fails keeps its writes, and the commands after it run', async () => {
  const reply = await exec("EVAL redis.call('SET',KEYS[1],'x')redis.call('INCR',KEYS[1]) 1 a", 'GET a');
  expect(reply).toMatch(/^\*2 -ERR .* \$1 x$/);
});

test('a lone command with several keys is one request in a transaction', async () => {
  await ask('MSET a 1 b 2');
  expect(await exec('DEL a b')).toBe('*1 :2');
  expect(requests).toHaveLength(1);
});

test('keyspace-wide commands are one request with the others', async () => {
  expect(await exec('DBSIZE', 'SET a 1', 'DBSIZE', 'SET b 1')).toBe('*4 :0 +OK :1 +OK');
  expect(requests.map(({ type }) => type)).toEqual(['transaction']);
});

test.each<[readonly string[], string | RegExp]>([
  [['GET x', 'KEYS *', 'DEL old', 'KEYS *', 'SET a 1', 'KEYS *'], '*6 $-1 *1 $3 old :1 *0 +OK *1 $1 a'],
  [['SET a 1', 'DBSIZE', 'DEL a old', 'DBSIZE', 'MSET a 1 b 2 c 3', 'DBSIZE'], '*6 +OK :2 :2 :0 +OK :3'],
  [['GET x', 'RANDOMKEY', 'KEYS n*', 'RENAME old new'], '*4 $-1 $3 old *0 +OK'],
  [['GET x', 'SCAN 0 TYPE string', 'DEL old', 'RPUSH old x'], '*4 $-1 *2 $1 0 *1 $3 old :1 :1'],
  [['GET x', 'INFO keyspace', 'SET a 1'], /db0:keys=1,/],
  [['SELECT 1', 'SET a 1', 'KEYS *', 'DBSIZE', 'MOVE a 2'], '*5 +OK +OK *1 $1 a :1 :1'],
  [['GET x', 'DBSIZE', `EVAL ${INCR} 1 a`], '*3 $-1 :1 :1'],
  [['SET a 1', 'DBSIZE', 'KEYS o*', "EVAL return(redis.call('DEL','a','old')) 0"], '*4 +OK :2 *1 $3 old :2'],
])('a keyspace-wide read answers for its position in %j', async (lines, expected) => {
  await ask('SET old 1');
  expect(await exec(...lines)).toEqual(typeof expected === 'string' ? expected : expect.stringMatching(expected));
});

test('a flush is one request with the other commands, and a count waits for it', async () => {
  expect(await exec('INCR a', 'INCR a', 'FLUSHDB', 'INCR a', 'INCR a')).toBe('*5 :1 :2 +OK :1 :2');
  expect(requests.map(({ type }) => type)).toEqual(['transaction', 'count']);
});

test.each<[readonly string[], string]>([
  [['GET old', 'FLUSHDB', 'APPEND old x', 'SETRANGE new 1 y'], 'old=x new=\0y'],
  [['INCR old', 'FLUSHALL', 'INCR old', 'FLUSHDB', 'INCR new'], 'new=1'],
  [['MOVE list 1', 'FLUSHDB', 'SELECT 1', 'MOVE list 0'], 'list=a'],
  [['MOVE list 1', 'SELECT 1', 'FLUSHDB', 'MOVE list 0'], 'old=1'],
  [['RENAME list new', 'FLUSHDB', 'SET old 2'], 'old=2'],
  [['SELECT 1', 'RPUSH old b', 'SET list c', 'SWAPDB 0 1'], 'old=b list=c'],
  [['SELECT 9', 'RPUSH list b', 'SWAPDB 0 9', 'FLUSHDB'], 'list=b'],
  [['SWAPDB 0 1', 'SWAPDB 1 0'], 'old=1 list=a'],
  [["EVAL redis.call('FLUSHDB')redis.call('SET','new',redis.call('DBSIZE')) 0"], 'new=0'],
])('%j leaves %j in database 0', async (lines, expected) => {
  await ask('SET old 1');
  await ask('RPUSH list a');
  expect(await exec(...lines)).not.toContain('-ERR');
  await ask('SELECT 0');
  const found: string[] = [];
  for (const key of ['old', 'new', 'list']) {
    const value = await ask((await ask(`TYPE ${key}`)) === '+list' ? `LINDEX ${key} 0` : `GET ${key}`);
    if (value !== '$-1') found.push(`${key}=${value.split(' ')[1]}`);
  }
  expect([found.join(' '), await ask('DBSIZE')]).toEqual([expected, `:${found.length}`]);
});

test('a large document that is written again after a flush does not build on its stored text', async () => {
  const text = (last: number): string => JSON.stringify({ long: 'x'.repeat(200_000), last });
  await ask(`JSON.SET doc $ ${text(1)}`);
  await exec('JSON.GET doc $.last', 'FLUSHDB', `JSON.SET doc $ ${text(2)}`);
  expect(await ask('JSON.GET doc $.last')).toBe('$3 [2]');
});

test('the refusal of a transaction above the limits names a plain pipeline', async () => {
  const tooLarge = await FakeRedisPort.open(() => Promise.reject(new DcacheError('VALUE_TOO_LARGE', 'too large')));
  onTestFinished(() => tooLarge.close());
  const other = await tooLarge.connect();
  for (const words of [['MULTI'], ['DEL', 'a'], ['HSET', 'a', 'f', '1']]) await other.ask(...words);
  expect(await other.ask('EXEC')).toMatch(/^-ERR too large.*transaction=False/);
});

test('WATCH does not visit the keys that are already watched', async () => {
  await client.ask('WATCH', ...Array.from({ length: 200 }, (_, i) => `key${i}`));
  const indexed = vi.spyOn(LargeMap.prototype, 'set');
  onTestFinished(() => indexed.mockRestore());
  requests = [];
  await ask('WATCH key7 other');
  expect(indexed.mock.calls.map(([name]) => name)).toEqual(['other']);
  expect(requests).toMatchObject([{ type: 'inspect' }, { type: 'get', watchesMiss: true }]);
});

test.each(['watched_keys', 'queued_commands'] as const)(
  'a transaction does not run if the node refuses its %s',
  async (item) => {
    const { retained } = port.node.service.memory;
    const run = async (): Promise<string> => {
      for (const line of ['WATCH a', 'MULTI', 'INCR a']) await ask(line);
      return ask('EXEC');
    };
    retained.charge(item, retained.limitOf(item));
    expect(await run()).toMatch(/^-EXECABORT/);
    retained.charge(item, -retained.limitOf(item));
    expect([await run(), retained.usageOf(item).bytes]).toEqual(['*1 :1', 0]);
  },
);
