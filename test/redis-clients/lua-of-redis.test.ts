/**
 * Compares recorded and randomly generated scripts on a real Redis and on dcache. Without a Redis, the tests are
 * skipped with a notice.
 */
import { spawnSync } from 'node:child_process';
import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startRedisServers, type RedisServers } from '../../src/bench/rivals/redis.js';
import { EmptyCache } from '../redis/scripts/empty-cache.js';
import { RECORDED, SOME_SCRIPTS } from '../redis/scripts/some-scripts.js';
import { StagedCache } from '../redis/scripts/staged-cache.js';
import { RedisSocket } from '../support/redis-socket.js';
import { needs } from '../support/requirements.js';

/** Messages differ between versions. */
const RECORDED_FROM = '7.0.';
const version = / v=(\S+)/.exec(spawnSync('redis-server', ['--version']).stdout?.toString() ?? '')?.[1] ?? '';

const ARGS = ['x', '10', '\xff'];

let servers: RedisServers | undefined;
let socket: RedisSocket;

/** Returns the reply of an empty Redis. */
async function ofRedis(text: string): Promise<string> {
  await socket.ask('FLUSHALL');
  return socket.ask('EVAL', text, '2', 'a', 'b', ...ARGS.map((arg) => Buffer.from(arg, 'latin1')));
}

const ours = (text: string): string => new EmptyCache().run(text, { keys: ['a', 'b'], args: ARGS });

const someNumber = fc.oneof(
  fc.integer({ min: -20, max: 300 }).map(String),
  fc.double({ noNaN: true, noDefaultInfinity: true }).map((value) => value.toExponential()),
  fc.constantFrom('0.5', '2.5', '1e15', '123456789012345', '1234567890123.5', '0.1', '1e100', '2^53', '1/3'),
);
const someText = fc.string({ unit: fc.constantFrom(...'ab1 .%-+'), maxLength: 8 }).map((text) => JSON.stringify(text));
const somePattern = fc
  .array(fc.constantFrom('a', 'b', '.', '%a', '%d', '%s', '%.', '[ab]', '[^a]', '(a)', '()', '%%'), { maxLength: 4 })
  .chain((parts) =>
    fc
      .array(fc.constantFrom('', '', '*', '+', '-', '?'), { minLength: 4, maxLength: 4 })
      .map((signs) => JSON.stringify(parts.map((part, i) => (part.startsWith('(') ? part : part + signs[i])).join(''))),
  );
const someFormat = fc
  .tuple(
    fc.constantFrom('', '-', '0', '+', ' ', '#'),
    fc.constantFrom('', '5', '12'),
    fc.constantFrom('', '.0', '.3', '.14'),
    fc.constantFrom(...'dgfexXs'),
  )
  .map((parts) => JSON.stringify(`%${parts.join('')}`));

/** Numbers as Lua source text. */
const someBytes = fc
  .array(fc.oneof(fc.nat(255), fc.constantFrom(0x81, 0x92, 0xa2, 0xca, 0xcf, 0xd9, 0xdc)), { maxLength: 12 })
  .map((bytes) => `"${bytes.map((byte) => `\\${String(byte).padStart(3, '0')}`).join('')}"`);
const someStruct = fc
  .array(
    fc.constantFrom('b', 'B', 'h', 'H', 'l', 'L', 'i', 'I3', 'i8', 'f', 'd', 'x', 's', 'c0', 'c2', '>', '<', '!', '!2'),
    {
      maxLength: 4,
    },
  )
  .map((letters) => letters.join(''));

/** Generates scripts that return their result as text. */
const someScript = fc.oneof(
  fc
    .tuple(someNumber, fc.constantFrom('+', '-', '*', '/', '%', '^', '..'), someNumber)
    .map(([a, op, b]) => `return tostring((${a}) ${op} (${b}))`),
  fc
    .tuple(someNumber, fc.constantFrom('<', '<=', '==', '~='), someNumber)
    .map(([a, op, b]) => `return tostring((${a}) ${op} (${b}))`),
  fc.tuple(someFormat, someNumber).map(([format, value]) => `return string.format(${format}, ${value})`),
  fc.tuple(someText, somePattern).map(([text, pattern]) => `return {string.find(${text}, ${pattern})}`),
  fc.tuple(someText, somePattern).map(([text, pattern]) => `return {string.gsub(${text}, ${pattern}, '<%0>')}`),
  someText.map((text) => `return tostring(tonumber(${text}))`),
  fc
    .tuple(someText, fc.integer({ min: -9, max: 9 }), fc.integer({ min: -9, max: 9 }))
    .map(([text, from, to]) => `return string.sub(${text}, ${from}, ${to})`),
  someNumber.map((value) => `return cjson.encode({${value}, x = ${value}})`),
  someNumber.map((value) => `redis.call('SET', KEYS[1], ${value}) return redis.call('GET', KEYS[1])`),
  someNumber.map((value) => `return ${value}`),
  someNumber.map((value) => `return cmsgpack.pack(${value}, {x = ${value}})`),
  someBytes.map((bytes) => `return {pcall(cmsgpack.unpack, ${bytes})}`),
  fc
    .tuple(someStruct, someNumber)
    .map(([letters, value]) => `return {pcall(struct.pack, '${letters}', ${value}, ${value}, ${value})}`),
  fc.tuple(someStruct, someBytes).map(([letters, bytes]) => `return {pcall(struct.unpack, '${letters}', ${bytes})}`),
);

describe(
  'compared with a real Redis',
  needs(`redis-server ${RECORDED_FROM}x`, version.startsWith(RECORDED_FROM)),
  () => {
    beforeAll(async () => {
      servers = await startRedisServers(0, AbortSignal.timeout(30_000));
      socket = await RedisSocket.open(`127.0.0.1:${servers.ports[0]}`);
    });
    afterAll(async () => {
      socket.close();
      await servers?.stop();
    });

    test('its recorded replies are accurate', async () => {
      const answers: Record<string, unknown> = {};
      for (const text of SOME_SCRIPTS) answers[text] = await ofRedis(text);
      const recorded = Object.entries(RECORDED).map(([text, reply]) => [
        text,
        typeof reply === 'string' ? reply : reply[0],
      ]);
      expect(answers).toEqual(Object.fromEntries(recorded));
    });

    test('random scripts get identical replies', async () => {
      const property = fc.asyncProperty(someScript, async (text) => {
        const expected = await ofRedis(text);
        const staged = new StagedCache().script(text, { keys: ['a', 'b'], args: ARGS });
        expect([text, ours(text), staged]).toEqual([text, expected, expected]);
      });
      await fc.assert(property, { numRuns: 2_000 });
    });
  },
);
