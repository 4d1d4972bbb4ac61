/**
 * Tests which scripts may be overtaken by requests for other keys: only those that certainly use no undeclared keys.
 */
import { expect, test } from 'vitest';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { PlainScripts } from '../../../src/redis/scripts/plain-scripts.js';

const isPlain = (text: string): boolean => new PlainScripts(COMMANDS).has(Buffer.from(text));

test.each([
  'return 1',
  "return redis.call('INCRBY', KEYS[1], ARGV[1])",
  'if redis.call("get",KEYS[1]) == ARGV[1] then return redis.pcall( "del" , KEYS[ 1 ] ) end',
  "redis.call('SET', KEYS[1], redis.sha1hex('x')) return redis.status_reply('OK')",
])('%s uses the declared key only', (text) => {
  expect(isPlain(text)).toBe(true);
});

test.each([
  "return redis.call('GET', KEYS[1] .. ':n')",
  "return redis.call('GET', ARGV[1])",
  "return redis.call('MGET', KEYS[1], ARGV[1])",
  "local call = redis.call return call('GET', 'x')",
  "return redis['call']('GET', 'x')",
  "return _G['re' .. 'dis'].call('GET', 'x')",
  'return loadstring(ARGV[1])()',
  "redis.call('SELECT', 3)",
])('%s may use undeclared keys', (text) => {
  expect(isPlain(text)).toBe(false);
});
