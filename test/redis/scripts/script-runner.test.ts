/** Tests scripts from the client's side: their replies and their lasting effects. */
import { describe, expect, test } from 'vitest';
import { ALWAYS, NO_EXPIRY } from '../../../src/protocol/requests.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import {
  type CommandReplies,
  decodeReplies,
  encodeCommands,
  TOO_LARGE_FOR_STEP,
  isTooLargeResult,
} from '../../../src/redis/program/program.js';
import { withoutReports } from '../../../src/redis/requests/program-request.js';
import { ScriptRunner } from '../../../src/redis/scripts/script-runner.js';
import { EmptyCache, scripted } from './empty-cache.js';
import { RECORDED, SOME_SCRIPTS } from './some-scripts.js';
import { PlantedBug } from '../../support/planted-bug.js';
import { internalFailure } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import { NULL_LOGGER } from '../../../src/base/log.js';

const ONE = { keys: ['k'] };
const latin1 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');

/** These tests cover the limits of one step. The sender then stages the script, which staged-run.test.ts covers. */
const TOO_LARGE = latin1(TOO_LARGE_FOR_STEP);

/** A script gives up one step at half of its limit, so this cache runs the scripts that need all of it. */
const patientCache = (): EmptyCache =>
  new EmptyCache({ steps: 2 * LIMITS.maxScriptSteps, bytes: LIMITS.maxScriptMemoryBytes });

test('scripts get the replies of Redis, in both versions of the protocol', () => {
  const call = { keys: ['a', 'b'], args: ['x', '10', '\xff'] };
  const answers = SOME_SCRIPTS.map((text) => {
    const [older, newer] = ([2, 3] as const).map((protocol) => patientCache().run(text, { ...call, protocol }));
    return [text, older === newer ? older : [older, newer]];
  });
  expect(Object.fromEntries(answers)).toEqual(RECORDED);
});

describe('a script', () => {
  test('that returns keeps all its writes', () => {
    const cache = new EmptyCache();
    const text = `
      redis.call('SET', KEYS[1], 1)
      redis.call('INCRBY', KEYS[1], 41)
      redis.call('APPEND', KEYS[2], 'ab')
      redis.call('DEL', KEYS[3])
      return redis.call('PTTL', KEYS[1])`;
    cache.set('c', 'gone');
    expect(cache.run(text, { keys: ['a', 'b', 'c'] })).toBe(':-1\r\n');
    expect(['a', 'b', 'c'].map((key) => cache.get(key))).toEqual(['42', 'ab', null]);
  });

  test('that raises an error keeps its earlier writes', () => {
    const cache = new EmptyCache();
    expect(cache.run("redis.call('SET', KEYS[1], 'kept') error('late')", ONE)).toMatch(
      /^-ERR user_script:1: late script/,
    );
    expect(cache.get('k')).toBe('kept');
  });

  test('that runs for too long writes nothing', () => {
    const cache = new EmptyCache({ steps: 10_000, bytes: 1_000_000 });
    cache.set('k', 'before');
    const encodedReply = cache.run("redis.call('SET', KEYS[1], 'after') while true do pcall(error) end", ONE);
    expect(encodedReply).toBe(TOO_LARGE);
    expect(cache.get('k')).toBe('before');
    expect(cache.run("return redis.call('GET', KEYS[1])", ONE)).toBe('$6\r\nbefore\r\n');
  });

  test('that runs for too long in a single loop writes nothing', () => {
    const cache = new EmptyCache({ steps: 10_000, bytes: 1_000_000 });
    const loop = (body: string): string => cache.run(`local x, t = 1, {a = 1} for i = 1, 1000 do ${body} end return x`);
    expect(loop('x = x + 1')).toBe(':1001\r\n');
    for (const part of ['x = x + 1 ', 'x = t.a ', 'x = x ^ 1 ', 'if x == 2 then x = 1 end ', 'while x == 2 do end ']) {
      expect(loop(part.repeat(200))).toContain('takes too much time');
    }
    expect(loop(`x = 1${' + 1'.repeat(200)}`)).toContain('takes too much time');
  });

  test.each([
    'f(unpack(list))',
    "('x'):rep(5000):byte(1, 5000)",
    "redis.call('EXISTS', unpack(keys))",
    "redis.call('HKEYS', KEYS[2])",
    "redis.call('HRANDFIELD', KEYS[2])",
    "redis.call('GETRANGE', KEYS[3], 0, 1)",
    "redis.call('APPEND', KEYS[3], 'x')",
    "redis.call('COPY', KEYS[2], KEYS[4], 'REPLACE')",
    'local a = text < other',
  ])('that runs bulk operations for too long writes nothing: %s', (work) => {
    const cache = new EmptyCache({ steps: 1_000_000, bytes: 1e9 });
    const call = { keys: ['a', 'hash', 'text', 'other'] };
    cache.run("for i = 1, 2000 do redis.call('HSET', KEYS[2], i, i) end", call);
    cache.run("redis.call('SET', KEYS[3], ('x'):rep(100000))", call);
    const text = `
      local list, keys, f = {}, {}, function() end
      for i = 1, 5000 do list[i], keys[i] = i, KEYS[1] end
      local text, other = ('x'):rep(100000), ('x'):rep(100000) .. 'y'
      for i = 1, 10000 do ${work} end`;
    expect(cache.run(text, call)).toContain('takes too much time');
  });

  test('may convert a hundred thousand numbers to strings', () => {
    const text = "local s = '' for i = 1, 50000 do s = tostring(i) .. i end return s";
    expect(patientCache().run(text)).toBe('$10\r\n5000050000\r\n');
  });

  test('that uses too much memory writes nothing', () => {
    const cache = new EmptyCache({ steps: Infinity, bytes: 1_000_000 });
    const encodedReply = cache.run("redis.call('SET', KEYS[1], 1) local s = 'x' while true do s = s .. s end", ONE);
    expect(encodedReply).toBe(TOO_LARGE);
    expect(cache.get('k')).toBeNull();
  });

  test.each([
    "return tonumber(string.rep('1', 10000000) .. 'x')",
    "return #string.reverse(string.rep('ab', 8000000))",
    "return string.find(string.rep('a', 1000000), '(.-)%1b')",
    "local s = string.rep('a', 1000000) while true do s = string.upper(s) end",
    'local t = {} for i = 1, 1e9 do t[i] = {} end',
    "return cjson.encode(string.rep('\\1', 8000000))",
    "return redis.sha1hex(string.rep('x', 16000000))",
    "return string.format('%s', string.rep('x', 9000000)) .. string.rep('y', 9000000)",
  ])('that would need unbounded time or memory writes nothing: %s', (text) => {
    expect(new EmptyCache().run(text)).toBe(TOO_LARGE);
  });

  test.each([
    "return string.rep('x', 2 * 1024 * 1024)",
    'local t = {} for i = 1, 60 do t = {t, t} end return t',
    "local t = string.rep('x', 100000) for i = 1, 9 do t = {t, t, t, t} end return t",
  ])('whose reply is too large writes nothing: %s', (text) => {
    const cache = new EmptyCache();
    const encodedReply = cache.run(`redis.call('SET', KEYS[1], 1) ${text}`, ONE);
    expect(encodedReply).toBe(TOO_LARGE);
    expect(cache.get('k')).toBeNull();
  });
});

describe('a key that a script builds', () => {
  const built = { ...ONE, scope: {} };

  test('may be in any hash slot, at either port', () => {
    const cache = new EmptyCache();
    expect(cache.run("return redis.call('INCR', KEYS[1] .. ':n')", built)).toBe(':1\r\n');
    expect(cache.run("return redis.call('INCR', 'k:n')", { ...ONE, scope: { isCluster: true } })).toBe(':2\r\n');
    expect(cache.get('k:n')).toBe('2');
  });

  test('is checked against the prefixes of the user', () => {
    const scope = { prefixes: [Buffer.from('k')] };
    const run = (text: string): string => new EmptyCache().run(text, { ...ONE, scope });
    expect(run("return redis.call('INCR', KEYS[1] .. ':n')")).toBe(':1\r\n');
    expect(run("return redis.call('INCR', 'other')")).toMatch(/^-NOPERM the user may not use the key "other"/);
    expect(run("redis.call('SELECT', 3) return redis.call('EXISTS', 'other')")).toMatch(/^-NOPERM .* "other"/);
    expect(run("return redis.call('COPY', KEYS[1], 'other')")).toBe(':0\r\n');
    expect(run("redis.call('SET', KEYS[1], 1) return redis.call('COPY', KEYS[1], 'other')")).toMatch(/^-NOPERM/);
  });

  test('is not an element of KEYS, although the script was routed to its partition', () => {
    const scope = { declared: 0 };
    expect(new EmptyCache().run("return {#KEYS, redis.call('EXISTS', 'k')}", { ...ONE, scope })).toBe(
      '*2\r\n:0\r\n:0\r\n',
    );
  });
});

test('without a scope, a script may use only its declared keys', () => {
  const cache = new EmptyCache();
  expect(cache.run("return redis.call('GET', 'other')", ONE)).toMatch(
    /^-ERR the script uses the undeclared key 'other'/,
  );
  expect(cache.run("return redis.pcall('DEL', KEYS[1], 'other').err", ONE)).toContain('undeclared key');
});

test('a command on all keys needs a staged batch, which a script cannot prevent', () => {
  const reply = new EmptyCache().run("pcall(redis.pcall, 'DBSIZE') return 1", { ...ONE, scope: {} });
  expect(isTooLargeResult(Buffer.from(reply, 'latin1'))).toBe(true);
});

test.each([
  ['for a user who may only read', 'return 1', { readsOnly: true }],
  ['that says so itself', '#!lua flags=no-writes\nreturn 1', {}],
])('a script %s writes nothing', (_, text, call) => {
  const cache = new EmptyCache();
  const refused = '-ERR Write commands are not allowed from read-only scripts. script';
  const writes = text.replace('return 1', "return redis.call('SET', KEYS[1], 1)");
  expect(cache.run(writes, { ...ONE, ...call })).toContain(refused);
  expect(cache.run(text.replace('1', "redis.call('GET', KEYS[1])"), { ...ONE, ...call })).toBe('$-1\r\n');
});

test('an expired key does not exist', () => {
  const cache = new EmptyCache();
  cache.run("redis.call('SET', KEYS[1], 1, 'PX', 1000)", ONE);
  cache.nowMs += 999;
  expect(cache.run("return redis.call('PTTL', KEYS[1])", ONE)).toBe(':1\r\n');
  cache.nowMs += 1;
  expect(cache.run("return redis.call('EXISTS', KEYS[1])", ONE)).toBe(':0\r\n');
  expect(cache.run("return redis.call('INCR', KEYS[1])", ONE)).toBe(':1\r\n');
});

test('a value that would take long to copy is not read in one step', () => {
  const cache = new EmptyCache();
  const value = Buffer.alloc(1024 * 1024 + 1);
  const set = {
    type: 'set',
    key: Buffer.from('k'),
    value,
    lifetime: NO_EXPIRY,
    condition: ALWAYS,
    returnOld: false,
  } as const;
  cache.store.apply(set);
  expect(cache.run("return redis.call('STRLEN', KEYS[1])", ONE)).toBe(':1048577\r\n');
  expect(cache.run("return redis.call('GET', KEYS[1])", ONE)).toBe(TOO_LARGE);
});

test('a script that would take long to compile does not run in one step', () => {
  const cache = new EmptyCache();
  expect(cache.run(`return 1 --${' '.repeat(64 * 1024)}`)).toBe(TOO_LARGE);
  // Other cached scripts are evicted for the next one.
  for (let i = 0; i < 20; i++) expect(cache.run(`return ${i} --${' '.repeat(60_000)}`)).toBe(`:${i}\r\n`);
});

test('an internal error in a command aborts the script and is recorded', () => {
  const get = COMMANDS.get('get');
  if (get === undefined) throw new Error('there is GET');
  const handler = (): never => {
    throw new PlantedBug();
  };
  const engine = new ScriptRunner(new Map([...COMMANDS, ['get', { ...get, handler }]]), NULL_LOGGER);
  const { script, requests } = scripted("return redis.pcall('GET', KEYS[1])", ONE);
  engine.begin(() => ({ type: 'get', value: null, version: 0 }), 0, true);
  const { encodedReply, isStopped } = engine.run(script ?? { program: new Uint8Array(), readsOnly: true }, requests);
  expect([Buffer.from(encodedReply).toString(), isStopped]).toEqual([
    `-ERR ${internalFailure(false).message}\r\n`,
    true,
  ]);
  expect(engine.errors.reports).toMatchObject([{ scope: 'request', count: 1 }]);
});

test('scripts share no state', () => {
  const cache = new EmptyCache();
  cache.run("KEYS.extra = 1 ARGV[1] = 'x'", { keys: ['a'], args: ['b'] });
  expect(cache.run('return {KEYS.extra or 0, #ARGV}')).toBe('*2\r\n:0\r\n:0\r\n');
});

test('commands that copy a large value repeatedly are not run in one step', () => {
  const cache = new EmptyCache();
  cache.set('a', 'x'.repeat(1_000_000));
  const outcomeOf = (copies: number): CommandReplies => {
    const copy = ['COPY', 'a', 'b', 'REPLACE'].map((word) => Buffer.from(word));
    const program = encodeCommands({ watched: [], commands: Array.from({ length: copies }, () => copy), protocol: 2 });
    cache.engine.begin((read) => cache.store.read(read, cache.nowMs), cache.nowMs, true);
    const keys = ['a', 'b'].map((key) => ({ type: 'get', key: Buffer.from(key) }) as const);
    return decodeReplies(withoutReports(cache.engine.run({ program, readsOnly: false }, keys).encodedReply));
  };
  expect(outcomeOf(3)).toHaveLength(3);
  expect(outcomeOf(100)).toBe('tooLarge');
});
