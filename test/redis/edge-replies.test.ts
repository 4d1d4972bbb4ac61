/** Tests for the replies of Redis 7.2 and later in corner cases, for each way in which a command can run. */
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import { STAGED_LIMITS } from '../../src/redis/scripts/staged-budget.js';
import { FakeRedisPort } from '../support/fake-redis-port.js';
import { type Decoded, lastReply, pipeline, scalarsOf } from '../support/redis-replies.js';
import type { RedisSocket } from '../support/redis-socket.js';
import { EmptyCache } from './scripts/empty-cache.js';

let cache: EmptyCache;
let port: FakeRedisPort;
let client: RedisSocket;

beforeEach(async () => {
  cache = new EmptyCache();
  cache.nowMs = Date.now();
  cache.store.advanceTime(cache.nowMs);
  port = await FakeRedisPort.open((request) => Promise.resolve(cache.answer(request)));
  client = await port.connect();
  await client.ask('SELECT', '9');
});
afterEach(() => {
  vi.restoreAllMocks();
  return port.close();
});

const last = (...commands: readonly (string | readonly string[])[]): Promise<Decoded> => lastReply(client, ...commands);
const firstOf = (reply: Decoded): Decoded => (typeof reply === 'object' && reply !== null ? (reply[0] ?? null) : reply);
const error = (start: string): unknown => expect.stringMatching(new RegExp(`^-${start}`));

const CONTEXTS = {
  'by itself': (words: readonly string[]) => last(words),
  'in MULTI': async (words: readonly string[]) => firstOf(await last('MULTI', words, 'EXISTS other', 'EXEC')),
  'in a script': (words: readonly string[]) =>
    last(['EVAL', 'return redis.pcall(unpack(ARGV))', '1', 'other', ...words]),
};

describe.each(Object.entries(CONTEXTS))('%s', (_, run) => {
  test('each length command refuses every other type', async () => {
    await last('SET STRLEN v', 'HSET HLEN f v', 'SADD SCARD m', 'RPUSH LLEN e', 'ZADD ZCARD 1 m', 'XADD XLEN * f v');
    const names = ['STRLEN', 'HLEN', 'SCARD', 'LLEN', 'ZCARD', 'XLEN'];
    for (const name of names) {
      for (const key of names)
        expect(await run([name, key]), `${name} ${key}`).toEqual(name === key ? 1 : error('WRONGTYPE'));
    }
  });

  test.each([
    ['an empty', ''],
    ['an oversized', 'k'.repeat(LIMITS.maxKeyBytes + 1)],
  ])('%s key is missing, and is never created', async (_, key) => {
    await last('MSET x 1 y 1', 'RPUSH list a', 'SADD set a');
    const refused = error('ERR the key (is empty|has \\d+ bytes)');
    const cases: readonly (readonly [string, unknown])[] = [
      ['EXISTS ? x', 1],
      ['MGET ? x', [null, '1']],
      ['TTL ?', -2],
      ['EXPIRE ? 5', 0],
      ['HGETALL ?', []],
      ['LRANGE ? 0 -1', []],
      ['LPOP ?', null],
      ['BLPOP ? 0.001', null],
      ['XREAD STREAMS ? 0', null],
      ['SUNION ? set', ['a']],
      ['DEL ? x', 1],
      ['SET ? 1', refused],
      ['MSET y 2 ? 1', refused],
      ['HSET ? f v', refused],
      ['RPUSH ? a', refused],
      ['LMOVE list ? LEFT LEFT', refused],
      ['SMOVE set ? a', refused],
      ['RENAME list ?', refused],
      ['GET y', '1'],
      ['LLEN list', 1],
      ['SCARD set', 1],
    ];
    for (const [line, expected] of cases) {
      expect(await run(line.split(' ').map((word) => (word === '?' ? key : word))), line).toEqual(expected);
    }
  });

  test('XSETID refuses an ID below one that was deleted', async () => {
    await last('XADD s 5-1 f v', 'XADD s 8-1 f v', 'XDEL s 8-1');
    expect(await run(['XSETID', 's', '7-0'])).toEqual(error('ERR .* smaller than current max_deleted_entry_id'));
  });

  test('an error reports the key name that the client used', async () => {
    await last('XADD s 1-1 f v');
    expect(await run(['XINFO', 'CONSUMERS', 's', 'g'])).toContain("for key name 's'");
  });

  test('a time to live of more than 100 years is kept', async () => {
    vi.spyOn(Date, 'now').mockReturnValue(cache.nowMs);
    await run(['SET', 'a', 'v', 'EX', '9999999999']);
    await last('SET b v');
    await run(['EXPIRE', 'b', '9999999999']);
    expect(await pipeline(client, ['TTL a', 'TTL b'])).toEqual([9_999_999_999, 9_999_999_999]);
  });

  test('a consumer that polls is not idle', async () => {
    const now = vi.spyOn(Date, 'now').mockReturnValue(1_000_000);
    await last('XGROUP CREATE s g 0 MKSTREAM', 'XREADGROUP GROUP g c STREAMS s >');
    for (const options of ['COUNT 1', 'BLOCK 1']) {
      now.mockReturnValue(Date.now() + 5_000);
      if (options === 'COUNT 1') await run(`XREADGROUP GROUP g c ${options} STREAMS s >`.split(' '));
      else await last(`XREADGROUP GROUP g c ${options} STREAMS s >`);
      expect(await last('XINFO CONSUMERS s g')).toEqual([['name', 'c', 'pending', 0, 'idle', 0, 'inactive', -1]]);
    }
  });

  test('HSCAN omits values and XREAD returns the last entry on request', async () => {
    await last('HSET h f v', 'XADD s 1-1 f a', 'XADD s 2-1 f b', 'XADD s 3-1 f c', 'XDEL s 3-1');
    expect(await run(['HSCAN', 'h', '0', 'NOVALUES', 'COUNT', '5'])).toEqual(['0', ['f']]);
    expect(scalarsOf(await run(['XREAD', 'STREAMS', 'none', 's', '+', '+']))).toEqual(['s', '2-1', 'f', 'b']);
  });
});

test('a script sees the empty and oversized keys that it declares', async () => {
  const long = 'k'.repeat(100_000);
  const script =
    "redis.call('SET', KEYS[2], 1) return {#KEYS, KEYS[1], KEYS[2], #KEYS[3], redis.call('EXISTS', KEYS[1])}";
  expect(await last(['EVAL', script, '3', '', 'k', long])).toEqual([3, '', 'k', long.length, 0]);
  expect(await last(['EVAL', "return redis.call('GET', KEYS[1] .. 'k')", '1', ''])).toBe('1');
});

describe.each(['PING', 'SET other 1', 'RPUSH other 1'])('a transaction of %s that watches a stream', (queued) => {
  const isAborted = async (...between: readonly string[]): Promise<boolean> => {
    await last('XADD s 1-1 f v', 'XADD s 2-1 f v', 'XGROUP CREATE s g 0', 'XREADGROUP GROUP g c COUNT 1 STREAMS s >');
    return (await last('WATCH s', ...between, 'MULTI', queued, 'EXEC')) === null;
  };

  test('is not aborted by consumer groups', async () => {
    const commands = ['XREADGROUP GROUP g c STREAMS s >', 'XCLAIM s g d 0 1-1', 'XACK s g 1-1', 'XGROUP CREATE s h 0'];
    expect(await isAborted(...commands)).toBe(false);
  });

  test.each([
    ['XADD s * f v'],
    ['XDEL s 1-1'],
    ['XTRIM s MAXLEN 1'],
    ['EXPIRE s 100'],
    ['SET s v'],
    ['DEL s', 'XADD s 1-1 f other', 'XADD s 2-1 f v'],
  ])('is aborted by %s', async (...commands) => {
    expect(await isAborted(...commands)).toBe(true);
  });
});

test('the connection commands of Redis 7.2 and 7.4 are known', async () => {
  expect(
    await pipeline(client, ['CLIENT NO-TOUCH ON', 'WAITAOF 0 0 0', 'WAITAOF 1 0 0', 'HEXPIRE h 1 FIELDS 1 f']),
  ).toEqual(['OK', [0, 0], error('ERR WAITAOF cannot be used when numlocal is set'), [-2]]);
  await (await port.connect()).ask('PING');
  expect(await last('CLIENT KILL MAXAGE 100000')).toBe(0);
  vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 200_000_000);
  expect(await last('CLIENT KILL MAXAGE 100000')).toBe(1);
});

describe('a transaction', () => {
  const increment = ['EVAL', "return redis.call('INCR', KEYS[1])", '1', 'k'];

  test('runs scripts after WATCH, in one request and in the database that each was queued for', async () => {
    const built = ['EVAL', "return redis.call('GET', 'k')", '0'];
    const unknown = `EVALSHA ${'0'.repeat(40)} 0`;
    await last('WATCH k');
    const answer = vi.spyOn(cache, 'answer');
    const replies = await last('MULTI', 'SET k 5', increment, built, unknown, 'UNWATCH', 'SELECT 10', built, 'EXEC');
    expect(replies).toEqual(['OK', 6, '6', error('NOSCRIPT'), 'OK', 'OK', null]);
    expect(answer).toHaveBeenCalledOnce();
  });

  test('runs no script if a watched key has changed, and lets a read-only one write nothing', async () => {
    expect(await last('WATCH k', 'SET k 1', 'MULTI', increment, 'EXEC')).toBeNull();
    const readOnly = increment.with(0, 'EVAL_RO');
    expect(await last('WATCH k', 'MULTI', readOnly, 'INCR k', 'EXEC')).toEqual([error('ERR Write commands'), 2]);
  });

  test('has no effect if a script in it is aborted', async () => {
    let ticks = 0;
    for (const engine of [cache.engine, port.scripts.engine]) {
      engine.stagedLimits = { ...STAGED_LIMITS, maxMs: 9, nowMs: () => ticks++ };
    }
    const run = (...keys: string[]) =>
      last('WATCH k', 'MULTI', increment, ['EVAL', 'while true do end', `${keys.length}`, ...keys], 'EXEC');
    // A script without keys is first tried alone, so a pipeline would not help it.
    expect(await run()).toMatch(/^-ERR .*nothing was changed$/);
    expect(await run('k')).toMatch(/^-ERR .*nothing was changed. If it need not be atomic, .*transaction=False/);
    expect(await last('EXISTS k')).toBe(0);
  });

  test('sorts by other keys', async () => {
    await last('RPUSH l 1 2', 'MSET w1 2 w2 1');
    expect(await last('MULTI', 'SORT l BY w* GET # GET x*', 'LLEN l', 'EXEC')).toEqual([['2', null, '1', null], 2]);
  });
});

test('entries that were trimmed before a group read them do not count as its lag', async () => {
  for (let i = 1; i <= 6; i++) await last(`XADD s ${i}-1 f v`);
  await last('XGROUP CREATE s g 0', 'XREADGROUP GROUP g c COUNT 1 STREAMS s >', 'XTRIM s MAXLEN 2');
  expect(scalarsOf(await last('XINFO GROUPS s')).slice(-4)).toEqual(['entries-read', 1, 'lag', 2]);
  await last('XREADGROUP GROUP g c COUNT 1 STREAMS s >');
  expect(scalarsOf(await last('XINFO GROUPS s')).slice(-4)).toEqual(['entries-read', 5, 'lag', 1]);
});
