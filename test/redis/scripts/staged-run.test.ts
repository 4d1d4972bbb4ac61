import { describe, expect, test } from 'vitest';
import { toLatin1 } from '../../../src/base/bytes.js';
import { finished } from '../../../src/base/paced.js';
import { rejected } from '../../../src/protocol/replies.js';
import { KeyWatch } from '../../../src/core/store/watch/key-watch.js';
import { isTooLargeResult, listedScript } from '../../../src/redis/program/program.js';
import { scripted } from './empty-cache.js';
import { RECORDED, SOME_SCRIPTS } from './some-scripts.js';
import { StagedCache, type Words } from './staged-cache.js';

const MANY = Array.from({ length: 5_000 }, (_, i) => `${i}`);
const PAIRS = MANY.flatMap((each) => [each, each]);
const ENDLESS = "redis.call('SET', 'k', 1) while true do pcall(error) end";

test('staged scripts get the replies of Redis, in both versions of the protocol', () => {
  const call = { keys: ['a', 'b'], args: ['x', '10', '\xff'] };
  const answers = SOME_SCRIPTS.map((text) => {
    const [older, newer] = ([2, 3] as const).map((protocol) => new StagedCache().script(text, { ...call, protocol }));
    return [text, older === newer ? older : [older, newer]];
  });
  expect(Object.fromEntries(answers)).toEqual(RECORDED);
});

test.each([
  ['steps', 'for i = 1, 2e6 do end return 1', ':1'],
  ['memory', "return #string.rep('x', 2e7)", ':20000000'],
  ['reply', "return string.rep('x', 2e6)", '$2000000'],
  ['string', "return #redis.pcall('GET', 'large')", ':2000000'],
  ['whole read', "return #redis.pcall('HVALS', 'hash')", ':3'],
  ['written keys', "for i = 1, 2100 do redis.pcall('INCR', i) end return 1", ':1'],
  ['source', `return 1 --${' '.repeat(70_000)}`, ':1'],
  [
    'maximum of a value',
    "return redis.pcall('SETRANGE', 'large', 2^29, 'x') and #redis.call('GET', 'large')",
    ':2000000',
  ],
])('a script above the %s limit of one step cannot catch that, and succeeds when staged', (_, text, line) => {
  const cache = new StagedCache();
  cache.script(
    "redis.call('SET', 'large', ('x'):rep(2e6)) for i = 1, 3 do redis.call('HSET', 'hash', i, ('x'):rep(4e5)) end",
  );
  const guarded = `redis.call('INCR', 'runs') return select(2, pcall(function() ${text}\n end))`;
  expect(isTooLargeResult(Buffer.from(cache.run(guarded, { scope: {} })))).toBe(true);
  expect(cache.script(guarded).split('\r\n')[0]).toBe(line);
  expect(cache.get('runs')).toBe('1');
});

describe('a staged program is stopped without effect', () => {
  test.each([
    ["for i = 1, 3 do redis.pcall('GET', i) end", 'reads more than 1000 bytes'],
    ["for i = 1, 3 do redis.pcall('SET', i, ('x'):rep(400)) end", 'writes more than 1000 bytes'],
    ["for i = 1, 3 do redis.pcall('HSET', 'h', i, ('x'):rep(400)) end", 'writes more than 1000 bytes'],
    ['local t = {} for i = 1, 60 do t = {t, t} end return t', 'returns more than 1000 bytes'],
    ["for i = 1, 11 do redis.pcall('EXISTS', i) end", 'has more than 10 keys'],
  ])('above a size limit: %s', (text, problem) => {
    const cache = new StagedCache().limit({ maxBytes: 1_000, maxItems: 10 });
    for (const key of '123') cache.set(key, 'x'.repeat(400));
    expect(cache.script(`redis.call('SET', 'k', 1) ${text}`)).toBe(
      `-ERR the request ${problem}, the limit of an atomic unit; nothing was changed\r\n`,
    );
    expect(cache.last).toMatchObject({ isStopped: true, writes: [] });
  });

  test('but not for repeatedly reading and writing the same bytes', () => {
    const cache = new StagedCache().limit({ maxBytes: 1_000 });
    cache.list(['h'], [['HSET', 'h', 'f', 'x'.repeat(400)]]);
    expect(cache.script("for i = 1, 9 do redis.call('SET', 'k', redis.call('HVALS', 'h')[1]) end return 1")).toBe(
      ':1\r\n',
    );
  });

  test('above the number of commands', () => {
    expect(new StagedCache().limit({ maxItems: 1 }).list([], [['PING'], ['PING']])).toMatch(
      /more than 1 commands.*transaction=False/,
    );
  });

  test('if a pop reads too much', () => {
    const cache = new StagedCache();
    cache.list(['k'], [['RPUSH', 'k', ...MANY]]);
    expect(cache.limit({ maxBytes: 9_000 }).list(['k'], [['LPOP', 'k', 5_000]])).toMatch(
      /reads more than 9000 bytes.* nothing was changed/,
    );
  });

  test('at its time limit, also within a list', () => {
    const cache: StagedCache = new StagedCache().limit({ maxMs: 3, nowMs: () => cache.pauses });
    cache.pauses = 0;
    const listed = listedScript(scripted(ENDLESS, { scope: {} }).script, []);
    expect(cache.list(['k'], [listed])).toMatch(/^-ERR .* after 3 ms; nothing was changed/);
    expect(cache.get('k')).toBeNull();
  });

  test.each([
    ['heap', 1e9, Infinity, 8],
    ['machine', Infinity, 1e8, 1],
    ['share of a request', Infinity, Infinity, 22],
  ])('before the memory of the %s is exhausted', (_, heapLimit, freeBytes, pauses) => {
    const cache: StagedCache = new StagedCache().limit({
      memory: {
        heap: () => ({ used_heap_size: 1e8 * cache.pauses, heap_size_limit: heapLimit, external_memory: 0 }),
        freeBytes: () => freeBytes,
      },
    });
    expect(cache.script(ENDLESS)).toContain('too much memory');
    expect(cache.pauses).toBe(pauses);
  });

  test('when it is killed, also between two runs', () => {
    const cache = new StagedCache();
    const program = cache.openScript(ENDLESS);
    cache.start(program).next();
    expect([cache.engine.kill('function'), cache.engine.kill('script')]).toEqual([false, true]);
    expect(toLatin1(cache.complete(program))).toMatch(/^-ERR Script killed by user/);
    expect([cache.get('k'), cache.engine.kill('script')]).toEqual([null, false]);
  });
});

test('a script that has finished can no longer be killed', () => {
  const cache = new StagedCache();
  finished(cache.start(cache.openScript('return 1')));
  expect(cache.engine.kill('script')).toBe(false);
});

describe('a command with very many arguments', () => {
  test.each<[Words, Words, string]>([
    [['SADD', 'k', ...PAIRS], ['SREM', 'k', ...PAIRS], 'new sadd srem del'],
    [['HSET', 'k', ...PAIRS], ['HDEL', 'k', ...MANY, ...MANY], 'new hset hdel del'],
    [['ZADD', 'k', 'NX', ...PAIRS], ['ZREM', 'k', ...MANY], 'new zadd zrem del'],
    [['RPUSH', 'k', ...MANY], ['LLEN', 'k'], 'new rpush'],
  ])('pauses, and emits its events once (%#)', (first, second, events) => {
    const cache = new StagedCache(undefined, Object.defineProperty(new KeyWatch(), 'wantsEvents', { value: true }));
    expect(cache.list(['k'], [first, second])).toEqual([':5000\r\n', ':5000\r\n']);
    expect(cache.last?.events?.map(({ name }) => name).join(' ')).toBe(events);
    expect(cache.pauses).toBeGreaterThan(4);
  });

  test.each<[Words]>([
    [['ZADD', 0, ...PAIRS, 'x', 'y']],
    [['HSET', 0, ...PAIRS, 'x']],
    [['MSET', ...PAIRS, 0]],
    [['MSET', ...PAIRS, '', 0]],
    [['MSETNX', ...PAIRS, '', 0]],
    [['MSET', ...PAIRS, 'undeclared', 0]],
  ])('fails before any effect (%#)', (words) => {
    const cache = new StagedCache();
    expect(cache.list(MANY, [words])[0]).toMatch(/^-ERR/);
    expect(cache.last?.writes).toEqual([]);
  });

  test('replies for each of its counted fields', () => {
    const [, reply] = new StagedCache().list(
      ['k'],
      [
        ['HSET', 'k', ...PAIRS],
        ['HEXPIRE', 'k', 9, 'NX', 'FIELDS', 5_001, ...MANY, 0],
      ],
    );
    expect(reply).toBe(`*5001\r\n${':1\r\n'.repeat(5_000)}:0\r\n`);
  });

  test('requests all fields although the first ones have not been fetched', () => {
    const cache = new StagedCache();
    cache.list(['k'], [['SADD', 'k', 'x']]);
    const { read } = cache;
    let calls = 0;
    cache.remote = { ...cache.remote, isGuessing: () => true };
    cache.read = (request) => {
      if (request.type === 'inspect') return read(request);
      if (request.hash?.type === 'fields') calls += request.hash.names.length;
      return rejected('OVERLOADED', 'not fetched');
    };
    cache.list(['k'], [['SADD', 'k', ...MANY]]);
    expect(calls).toBe(MANY.length);
  });
});

test('a large collection can be changed, renamed, copied and read within one program', () => {
  const cache = new StagedCache();
  cache.list(['a'], [['SADD', 'a', ...MANY]]);
  const text = `redis.call('SREM', 'a', 1, 2) redis.call('SADD', 'a', 'x')
    redis.call('RENAME', 'a', 'b') redis.call('COPY', 'b', 'c') redis.call('SADD', 'c', 3, 'y')
    local b = redis.call('SMEMBERS', 'b')
    return #b .. ' ' .. redis.call('SUNIONSTORE', 'd', 'b', 'c') .. ' ' .. redis.call('SISMEMBER', 'd', 'y')`;
  expect(cache.script(text)).toContain('4999 5000 1');
  expect(
    cache.list(
      [...'abcd'],
      [...'abcd'].map((key) => ['SCARD', key]),
    ),
  ).toEqual([0, 4999, 5000, 5000].map((count) => `:${count}\r\n`));
});

test('a script pauses before a command whose keys can be fetched', () => {
  const cache = new StagedCache();
  const { read } = cache;
  const trace: string[] = [];
  cache.remote = { ...cache.remote, prefetch: (key) => trace.push(`prefetch ${toLatin1(key)}`) > 0 };
  cache.onPause = () => trace.push('pause');
  cache.read = (request) => {
    trace.push('read');
    return read(request);
  };
  cache.script("pcall(function() if redis.call('EXISTS', 'a', '', 'b') == 1 then end end)");
  expect(trace).toEqual(['prefetch a', 'prefetch b', 'pause', 'read', 'read']);
});

test('an intersection reads no more of a large source than the members of the smallest', () => {
  const cache = new StagedCache();
  const keys = ['set', 'zset', 'few'];
  cache.list(keys, [
    ['SADD', 'set', ...MANY],
    ['ZADD', 'zset', ...PAIRS],
    ['SADD', 'few', 7, 'x'],
  ]);
  expect(
    cache.limit({ maxBytes: 2_000 }).list(keys, [
      ['SINTER', 'set', 'few'],
      ['ZINTER', 3, ...keys, 'WITHSCORES'],
    ]),
  ).toEqual(['*1\r\n$1\r\n7\r\n', '*2\r\n$1\r\n7\r\n$1\r\n9\r\n']);
});

test('a tree stays intact if one command changes more pages than are kept unsaved', () => {
  const cache = new StagedCache();
  const member = (id: string): string => id.padEnd(700, 'x');
  cache.list(
    ['a', 'b'],
    [
      ['ZADD', 'a', ...MANY.flatMap((id) => [id, member(id)])],
      ['ZUNIONSTORE', 'b', 1, 'a'],
    ],
  );
  expect(cache.list(['b'], [['ZREMRANGEBYRANK', 'b', 1, -2]])).toEqual([':4998\r\n']);
  expect(cache.script("return table.concat(redis.call('ZRANGE', 'b', 0, -1))")).toBe(
    `$1400\r\n${member('0')}${member('4999')}\r\n`,
  );
});
